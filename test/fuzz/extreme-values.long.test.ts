import { expect, it } from "vitest";
import { incrementBody } from "../../src/api/routes/counters/increment.ts";
import { Prng } from "../../src/base/index.ts";
import { COMMANDS } from "../../src/redis/commands.ts";
import { SCRIPT_HASHES } from "../../src/redis/scripts.ts";
import { OPERATIONS } from "../api/kits/operations-list.ts";
import { ownSeed } from "../support/cases.ts";
import { drawLimiterStep, drawStep, type Step } from "./targets/extreme-requests.ts";
import { runSteps } from "./targets/extreme-values.ts";

const SEED = ownSeed(20_261_225);
const CLUSTERS = 100;
const STEPS = 100;
/** The scripts that only read. */
const READING = ["6aeb97ed6086dcdeafdc6fda3999a0d0e38ec96a", "e7a0a27d4101baabb124af209bb0245197a359a1"];

/** What a step has used: its route and fields, or its command and script. */
function partsOf(step: Step): readonly string[] {
  if (!("path" in step)) return step.length === 1 ? (step[0] ?? []) : [];
  return [`${step.method} ${step.route}`, ...(step.body?.match(/\w+(?=":)/g) ?? [])];
}

it("extreme arguments of HTTP routes and Redis commands never create a log entry that cannot be applied", async () => {
  const prng = new Prng(SEED);
  const logged = new Set<string>();
  for (let cluster = 0; cluster < CLUSTERS; cluster++) {
    const steps = await runSteps(Array.from({ length: STEPS }, () => drawStep(prng)));
    for (const part of steps.flatMap(partsOf)) logged.add(part);
  }
  // The property means little unless every way into the log was taken.
  const ways = [
    ...OPERATIONS.filter(({ tag }) => tag === "Counting").map(({ method, path }) => `${method} ${path}`),
    ...Object.keys((incrementBody as unknown as { shape: object }).shape),
    ...Object.values(COMMANDS).flatMap((rows) =>
      rows.flatMap(({ name, flags }) => (flags.includes("write") ? [name] : [])),
    ),
    ...SCRIPT_HASHES.filter((hash) => !READING.includes(hash)),
  ];
  expect(ways.filter((way) => !logged.has(way))).toEqual([]);
});

it("extreme limit checks, policies and overrides never create a log entry that cannot be applied", async () => {
  const prng = new Prng(SEED);
  const logged = new Set<string>();
  for (let cluster = 0; cluster < 1.5 * CLUSTERS; cluster++) {
    const steps = await runSteps(Array.from({ length: STEPS }, () => drawLimiterStep(prng)));
    for (const part of steps.flatMap(partsOf)) logged.add(part);
  }
  const ways = [
    "POST /v1/limit",
    "POST /v1/usage",
    "PUT /v1/plans/:plan",
    "PATCH /v1/subjects/:subject",
    "PUT /v1/policies/:policy/subjects/:subject/grants/:grant",
    "PUT /v1/policies/:policy/subjects/:subject/budgets/:budget",
    ...["PUT", "PATCH"].flatMap((method) =>
      ["", "/subjects/:subject"].map((rest) => `${method} /v1/policies/:policy${rest}`),
    ),
  ];
  const fields = ["policy", "key", "cost", "window", "algorithm", "per", "event", "hold", "lateEvents"];
  expect(
    [...ways, ...fields, "labels", "adopt", "newPeriod", "ifClosed"].filter((way) => !logged.has(way)),
  ).toEqual([]);
});

it.each([
  ["10", "-1", "1"],
  ["10", "0", "1"],
  ["10", "4000000000000", "1"],
  ["10", "9223372036854775807", "1"],
])(
  "the sliding-window script of Python's limits, with a limit of %s and an out-of-range window of %s s, creates no log entry that cannot be applied",
  async (...args) => {
    const script = ["EVALSHA", "e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7", "2", "a", "b", ...args];
    expect(await runSteps([[script]])).toEqual([]);
  },
);
