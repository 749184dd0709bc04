import {
  admitting,
  ended,
  introduction,
  receiving,
  sent,
} from "./_fixtures.ts";
import { accept, dial } from "./handshake.ts";
import { v1 } from "./v1.ts";

const protocol = v1();
const frame = new Uint8Array(64);
protocol.writeHeader("data", frame);

Deno.bench("writeHeader() 1,000 frames", () => {
  for (let i = 0; i < 1000; i++) protocol.writeHeader("data", frame);
});

Deno.bench("readHeader() 1,000 frames", () => {
  let data = 0;
  for (let i = 0; i < 1000; i++) {
    if (protocol.readHeader(frame) === "data") data++;
  }
  if (data !== 1000) throw new Error("Cannot read the frames");
});

Deno.bench("a handshake, both ends", async () => {
  const trust = null;
  const one = receiving(
    await dial({ self: () => introduction({ id: "a" }), random, trust }),
  );
  const other = receiving(
    accept({ self: () => introduction({ id: "b" }), random, trust }),
  );
  const answered = receiving(await other.next(sent(one)));
  const asked = admitting(await one.next(sent(answered)));
  const proven = receiving(await asked.next(null));
  const asks = admitting(await answered.next(sent(proven)));
  const finished = ended(await asks.next(null));
  ended(await proven.next(sent(finished)));
});

function random(length: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(length));
}
