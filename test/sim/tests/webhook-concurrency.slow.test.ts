import { expect, it } from "vitest";
import { sized } from "../../support/cases.ts";
import { World } from "../engine/world.ts";
import { calm } from "../tool/features.ts";
import { range } from "./batch.ts";

const PROFILE = {
  ...{ nodes: 3, clients: 1, thinkMs: 100, delayMs: 1, diskMs: 1, faultyMs: 6_000 },
  ...{ limiters: 1, billers: 3, webhookAfterMs: 3_000, crashEveryMs: 1_500, transferEveryMs: 400 },
};

it("a webhook with concurrent posts skips no message through crashes and changes of leader", {
  timeout: 300_000,
}, () => {
  let [overlaps, repeats] = [0, 0];
  for (const seed of range(255, sized(259, 266))) {
    const drawn = new World(seed, { length: "short" }).profile;
    const { coverage } = new World(seed, { length: "short", profile: { ...calm(drawn), ...PROFILE } }).run();
    if (coverage.elections < 2) continue;
    overlaps += coverage["periods that a webhook posted concurrently"];
    repeats += coverage["messages that a webhook repeated"];
  }
  expect(Math.min(overlaps, repeats)).toBeGreaterThan(10);
});
