/** A module for `--layers`, with layers that commands do not have. Contains no tests. */
import type { Codec } from "@devts/protocol";
import { msgpackr } from "@devts/protocol/msgpackr";
import { memory } from "@devts/transport/memory";
import { beaconRouter } from "../layers/own_router.ts";

const inner = msgpackr();
const codec: Codec = {
  name: "own",
  encode: (value) => inner.encode(value),
  decode: (bytes) => inner.decode(bytes),
};

export default { transport: memory(), router: beaconRouter(), codec };
