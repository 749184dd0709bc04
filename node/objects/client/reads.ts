/** The calls that the `read` of a handler makes. Their owner refuses each change. */

/** The options of `get` for a handle whose calls are reads. Only this very object has that meaning. */
export const READ_ONLY: object = Object.freeze({});
