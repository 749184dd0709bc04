/**
 * For the simulator of `@devts/devts`. Applications must not import it: any release may change it.
 *
 * @module
 */
export { Disk } from "./disk.ts";
export { escaped, framed, type Palette } from "./frame.ts";
