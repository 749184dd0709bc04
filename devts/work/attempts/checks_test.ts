import { assertThrows } from "@std/assert";
import { checkText } from "./checks.ts";

Deno.test("a text that was cut inside an emoji is refused with that cause", () => {
  const cut = "order 🎁".slice(0, -1);
  assertThrows(() => checkText("id", cut, 1), TypeError, "half an emoji");
});
