import { fileURLToPath } from "node:url";
import { expect, it } from "vitest";
import { output } from "../../../bench/child.ts";

const PROGRAM = fileURLToPath(new URL("../../../bench/scale/events.ts", import.meta.url));

it("the usage events benchmark reports progress every 1,000 events, and still has every event and total after node failures", {
  timeout: 300_000,
}, async () => {
  const args = "--events 2500 --step 1000 --subjects 50 --connections 1 --batch 10 --faults".split(" ");
  const printed = await output(process.execPath, [PROGRAM, ...args]);
  expect(printed.match(/(?<=^\| +)[\d,]+/gm)).toEqual(["1,000", "2,000", "2,500"]);
  expect(printed).toContain("an empty node has replaced");
  expect(printed.match(/are duplicates/g)).toHaveLength(2);
  expect(printed).toContain("50 totals match");
});
