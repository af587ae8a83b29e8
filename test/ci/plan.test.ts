import { globSync } from "node:fs";
import { expect, it } from "vitest";
import { INSTALLED, LONG, NOT_QUICK, QUICK, SLOW, TEST_FILES } from "../support/projects.ts";
import { ALWAYS_FILES, allCommands, balance, jobsOfPart, PARTS } from "./plan.ts";

it("runs every job in the course of one rotation, except the commands reserved for a full run", () => {
  const jobs = Array.from({ length: PARTS }, (_, at) => jobsOfPart(at + 1)).flat();
  const unsharded = jobs.map((job) => job.replace(/ --shard .*/, ""));
  const rotating = allCommands().filter((command) => command !== "npm run containers");
  expect(new Set(unsharded)).toEqual(
    new Set([...globSync(TEST_FILES, { exclude: [INSTALLED] }), ...rotating]),
  );
  expect(allCommands()).toContain("npm run containers");
  expect(new Set(jobs.filter((job) => job.includes("--shard"))).size).toBe(PARTS);
});

it("balances the parts by duration, whatever the order of the jobs", () => {
  const expected = [
    ["9", "1"],
    ["5", "3", "2"],
  ];
  expect(balance(["1", "2", "3", "5", "9"], Number, 2)).toEqual(expected);
  expect(balance(["3", "9", "2", "1", "5"], Number, 2)).toEqual(expected);
});

it("has no file pattern that a rename has left without a match", () => {
  const patterns = [...ALWAYS_FILES, ...QUICK, ...NOT_QUICK, ...SLOW, ...LONG].flatMap((pattern) => {
    const [before = "", alternatives = "", after = ""] = pattern.split(/[{}]/);
    return alternatives.split(",").map((alternative) => before + alternative + after);
  });
  expect(patterns.filter((pattern) => globSync(pattern).length === 0)).toEqual([]);
});
