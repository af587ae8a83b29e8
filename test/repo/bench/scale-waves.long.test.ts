import { expect, it } from "vitest";
import { playWaves } from "../../../bench/scale/waves.ts";

it("a cluster keeps its leader and serves every request when 4,000 connections send at once", {
  timeout: 180_000,
}, async () => {
  const { statuses, counted, elections } = await playWaves({ connections: 4_000, waves: 3 });
  expect(statuses).toEqual({ 200: 12_000 });
  expect(counted).toBe(12_000);
  expect(elections).toBe(0);
});
