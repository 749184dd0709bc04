/** Topics in virtual time, with random faults. The tests run a few seeds; `SEEDS=1000` runs many. */
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { segmentsOf } from "../../../node/objects/tests/_owner_parts.ts";
import { define } from "../../define/mod.ts";
import { headClass } from "../owner/head.ts";
import { runCompaction } from "./_compaction_simulation.ts";
import { runLog } from "./_log_simulation.ts";
import { runWindow } from "./_window_simulation.ts";
import { runFaults } from "./_world.ts";

testSeeds(
  "a cluster loses, doubles and reorders nothing, whatever fails",
  2,
  (seed) => runFaults(define, seed),
);

testSeeds(
  "the log survives a crash between any two commits",
  10,
  (seed) => runLog({ headClass, segmentsOf }, seed),
);

testSeeds(
  "passes keep the latest value of each key, and erase all others, through crashes",
  5,
  (seed) => runCompaction({ headClass, segmentsOf }, seed),
);

testSeeds(
  "a small window keeps the order of blocked keys through crashes",
  5,
  (seed) => runWindow({ headClass, segmentsOf }, seed),
);
