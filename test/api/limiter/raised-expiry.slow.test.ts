/** A raise of `expires` shortly before January's periods expire. There are more of them than the entries of the raise visit. */

import { beforeEach, describe, expect, it, vi } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";

const SUBJECTS = 1_500;
const PATH = "/v1/policies/tokens";
const RAISE = { expires: "400d" };
const NO_LEADER = { kind: "failed", code: "NO_LEADER", detail: "", retryAfterMs: 100 } as const;

let api: CreditBench;

/** The clock jumps as it does for a cluster that has been down, and no background work has run in the meantime. */
async function countAfterOutage(): Promise<unknown> {
  await api.passTo("2030-03-13T22:00:00Z");
  return (await api.get("/v1/sum?prefix=tokens:"))["counters"];
}

async function recordAll(): Promise<void> {
  for (let first = 0; first < SUBJECTS; first += 100) {
    const events = Array.from({ length: 100 }, (_, at) => ({
      policy: "tokens",
      subject: `s${first + at}`,
      event: "a",
      by: 1,
    }));
    await api.ok("POST", "/v1/usage", { events });
  }
}

beforeEach(async () => {
  api = await CreditBench.start({ expires: "40d" });
  await recordAll();
  await api.passTo("2030-03-12T23:00:00Z");
  return () => api.service.telemetry.close();
});

describe("an acknowledged raise of expires", () => {
  it.for([
    ["PATCH", RAISE],
    ["PUT", { max: 100, per: "month" }],
  ] as const)("keeps all periods that were due within a day, if it is a %s", async ([method, body]) => {
    await api.ok(method, PATH, body);
    expect(await countAfterOutage()).toBe(SUBJECTS);
  });

  it("needs no write permission", async () => {
    const [token] = await api.tokens({ policies: ["tokens:"] });
    const forward = vi.spyOn(api.service, "forward");
    await api.ok("PATCH", PATH, RAISE, token);
    expect(forward).toHaveBeenCalled();
  });
});

it("an interrupted raise has an unknown outcome, and its repeat keeps the periods", async () => {
  vi.spyOn(api.service, "forward").mockResolvedValueOnce(NO_LEADER);
  expect(await api.refusal("PATCH", PATH, RAISE)).toBe("OUTCOME_UNKNOWN");
  expect(await api.ok("PATCH", PATH, RAISE)).toMatchObject({ changed: false });
  expect(await countAfterOutage()).toBe(SUBJECTS);
});

it("a lower expires shortens no period, even during the sweep of a raise", async () => {
  const forward = vi.spyOn(api.service, "forward").mockResolvedValue(NO_LEADER);
  await api.refusal("PATCH", PATH, RAISE);
  forward.mockRestore();
  await api.ok("PATCH", PATH, { expires: "35d" });
  expect((await api.get("/v1/sum?prefix=tokens:"))["counters"]).toBe(SUBJECTS);
});
