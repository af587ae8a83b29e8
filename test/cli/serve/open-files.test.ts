import { expect, it } from "vitest";
import { planFiles } from "../../../src/cli/serve/open-files.ts";

const USUAL = { threads: 1, hasRedis: true, hasProbes: false };

it.each([
  [256, 139, 122],
  [1_024, 863, 756],
  [65_536, 65_055, 64_031],
])("gives clients the manual's part of %i files", (limit, both, one) => {
  const { pools, warning } = planFiles(USUAL, limit);
  expect([pools.common + 2 * pools.own, pools.common + pools.own, warning]).toEqual([both, one, undefined]);
});

it("gives the HTTP port the whole budget if there is no Redis port", () => {
  expect(planFiles({ ...USUAL, hasRedis: false }, 1_024).pools).toMatchObject({ common: 879, own: 0 });
});

it("reserves files for each thread and for the probe port", () => {
  const { pools, probeConnections } = planFiles({ threads: 4, hasRedis: true, hasProbes: true }, 1_024);
  expect([pools.common + 2 * pools.own, probeConnections]).toEqual([724, 16]);
});

it("warns of a limit that is too low for the reserve, and still takes connections", () => {
  const { pools, warning } = planFiles(USUAL, 128);
  expect(pools.common + 2 * pools.own).toBe(32);
  expect(warning).toContain("128");
});
