import { expect, it } from "vitest";
import { planFiles } from "../../../src/cli/serve/open-files.ts";

const USUAL = { threads: 1, hasRedis: true, hasProbes: false };

it.each([
  [256, 139, 122],
  [1_024, 863, 756],
  [65_536, 65_055, 64_031],
])(
  "an open-file limit of %i allows %i client connections in total, and %i on one port",
  (limit, both, one) => {
    const { pools, warning } = planFiles(USUAL, limit);
    expect([pools.common + 2 * pools.own, pools.common + pools.own, warning]).toEqual([both, one, undefined]);
  },
);

it("gives the HTTP port all client connections if there is no Redis port", () => {
  expect(planFiles({ ...USUAL, hasRedis: false }, 1_024).pools).toMatchObject({ common: 879, own: 0 });
});

it("four HTTP threads and a probe port reserve file descriptors, which leaves 724 of 1,024 for client connections", () => {
  const { pools, probeConnections } = planFiles({ threads: 4, hasRedis: true, hasProbes: true }, 1_024);
  expect([pools.common + 2 * pools.own, probeConnections]).toEqual([724, 16]);
});

it("warns if the open-file limit is too low, and still allows 32 connections", () => {
  const { pools, warning } = planFiles(USUAL, 128);
  expect(pools.common + 2 * pools.own).toBe(32);
  expect(warning).toContain("128");
});
