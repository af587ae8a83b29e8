/** Most tests of processes run a bundle. This test runs the sources, as `npm start` does. */

import { it } from "vitest";
import { SOURCE_EXECUTABLE } from "../../chaos/index.ts";
import { countThroughLeaderKill } from "./leader-kill.ts";

it("counts each increment once on three nodes that run the sources, while their leader is killed", () =>
  countThroughLeaderKill(SOURCE_EXECUTABLE));
