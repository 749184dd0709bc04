/** Names that the client and the gateway agree on. */

/** The parameter that repeats a key or an id with slashes, as a proxy may decode and merge those in a path. */
export const EXACT_KEY = "devts-key";
/** Begins the name of a watch that reads a topic. Its key says where it begins. */
export const TOPIC = "topics/";
/** Begins the name of one that reads a log. The encoded name of the objects, a slash and the key follow. Tabs of any release carry it as a topic. */
export const LOG = `${TOPIC}/`;
/** Begins such a key if a cursor follows. */
export const AFTER = "after:";
