/** The smoke test of `npm test`. */

import { it } from "vitest";
import { EXECUTABLE } from "../../chaos/index.ts";
import { countThroughLeaderKill } from "./leader-kill.ts";

it("counts each increment once on three nodes while their leader is killed", () =>
  countThroughLeaderKill(EXECUTABLE));
