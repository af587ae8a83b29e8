/** Runs each random history twice, with a mistaken `max` and without it, and compares the bills after a rebill. */

import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { slowCases } from "../../support/cases.ts";
import { UsageBench } from "../kits/usage-kit.ts";

const SUBJECTS = ["a", "b", "c", "d"];
const MONTHS = ["2030-01-15T00:00:00Z", "2030-02-15T00:00:00Z"];
const PLANS = { small: 60, large: 150 } as const;
const POLICY_MAX = 40;
const STEPS = 70;

type Request = readonly [method: string, path: string, body?: object];

interface Step {
  readonly time: number;
  readonly request: Request;
  /** Set for the typo and for its correction. */
  readonly isTypo?: true;
}

interface Division {
  readonly included: number;
  readonly granted: number;
  readonly overage: number;
}

interface RebilledRow {
  readonly subject: string;
  readonly key: string;
  readonly before: Division;
  readonly after: Division;
  readonly leftOut?: { readonly reason: string; readonly amount: number };
}

function setMax(target: keyof typeof PLANS | "policy", max: number): Request {
  if (target === "policy") return ["PATCH", "/v1/policies/tokens", { max }];
  return ["PUT", `/v1/plans/${target}`, { limits: { tokens: { max } } }];
}

class HistoryDrawer {
  readonly #prng: Prng;
  readonly #events: { readonly subject: string; readonly by: number; readonly at: Date }[] = [];
  readonly #grants: string[] = [];
  readonly #reset = new Set<string>();

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  draw(time: number, id: string): Request {
    const prng = this.#prng;
    const dice = prng.real();
    const subject = prng.pick(SUBJECTS);
    const path = `/v1/policies/tokens/subjects/${subject}`;
    const by = prng.between(1, 30);
    if (dice < 0.08) {
      this.#grants.push(`${path}/grants/${id}`);
      return [
        "PUT",
        `${path}/grants/${id}`,
        { amount: 2 * by, expires: prng.pick([undefined, undefined, "2d", "90d"]) },
      ];
    }
    if (dice < 0.09 && this.#grants.length > 0) return ["DELETE", prng.pick(this.#grants)];
    if (dice < 0.12) {
      const asOf = prng.chance(0.3) ? new Date(time - DAY_MS) : undefined;
      return ["PATCH", `/v1/subjects/${subject}`, { plan: prng.pick(["small", "large"]), asOf }];
    }
    // The amount of a subject that is left out assumes one reset.
    if (dice < 0.13 && !this.#reset.has(subject) && this.#reset.add(subject))
      return ["POST", `${path}/reset`];
    const refunded = dice < 0.2 ? this.#events.pop() : undefined;
    if (refunded)
      return ["POST", "/v1/usage", { policy: "tokens", ...refunded, by: -refunded.by, event: id }];
    if (dice < 0.3) return ["POST", `/v1/counters/tokens:${subject}/increment`, { by, per: "month" }];
    if (dice < 0.4) return ["POST", "/v1/limit", { policy: "tokens", subject, cost: by }];
    const event = { subject, by, at: new Date(time - prng.pick([0, 0, 0, DAY_MS])) };
    this.#events.push(event);
    return ["POST", "/v1/usage", { policy: "tokens", ...event, event: id }];
  }
}

/** Most histories lie in January, and some continue in February. */
function drawHistory(seed: number): Step[] {
  const prng = new Prng(seed);
  const drawer = new HistoryDrawer(prng);
  const target = prng.pick(["policy", "small", "small", "large"] as const);
  const max = target === "policy" ? POLICY_MAX : PLANS[target];
  const typoAt = prng.between(0, STEPS - 2);
  const edits = new Map([
    [typoAt, prng.pick([0, max / 10, max + 20, max * 10])],
    [Math.min(STEPS - 1, typoAt + prng.between(1, 25)), max],
  ]);
  const stepMs = prng.pick([DAY_MS / 8, DAY_MS / 8, DAY_MS / 3]);
  return Array.from({ length: STEPS }, (_, at): Step => {
    const time = Date.parse(MONTHS[0] ?? "") + at * stepMs;
    const edited = edits.get(at);
    return edited === undefined
      ? { time, request: drawer.draw(time, `id-${at}`) }
      : { time, request: setMax(target, edited), isTypo: true };
  });
}

/** The limits are not enforced, so both runs record the same usage. */
async function run(history: readonly Step[], hasTypo: boolean): Promise<UsageBench> {
  const api = new UsageBench();
  api.goTo("2030-01-01T00:00:00Z");
  await api.put("tokens", { max: POLICY_MAX, per: "month", lateEvents: "20d", enforce: false });
  for (const plan of ["small", "large"] as const) await api.ok(...setMax(plan, PLANS[plan]));
  for (const [subject, plan] of Object.entries({ a: "small", b: "small", c: "large" }))
    await api.ok("PATCH", `/v1/subjects/${subject}`, { plan });
  for (const { time, request, isTypo } of history) {
    await api.passTo(new Date(time).toISOString());
    if (hasTypo || !isTypo) await api.ok(...request);
  }
  return api;
}

async function readBills(api: UsageBench, subject: string) {
  const rows = await api.usage(`&subject=${subject}&since=2030-01-01T00:00:00Z`);
  const { grants } = (await api.get(`/v1/policies/tokens/subjects/${subject}/grants`)) as {
    grants: { state: string; remaining: number }[];
  };
  return {
    invoices: new Map(
      rows.map(({ key, included, granted, overage }) => [key, { included, granted, overage } as Division]),
    ),
    credit: grants.reduce((sum, { state, remaining }) => sum + (state === "live" ? remaining : 0), 0),
  };
}

async function rebill(api: UsageBench): Promise<RebilledRow[]> {
  const rows: RebilledRow[] = [];
  for (const at of MONTHS)
    rows.push(...((await api.ok("POST", `/v1/policies/tokens/rebill?at=${at}`))["rows"] as RebilledRow[]));
  return rows;
}

const billed = ({ granted, overage }: Division): number => granted + overage;

it("after a typo in max, a rebill gives the invoices and the credit of the history without it, or leaves the subject out, and never charges more", {
  timeout: 600_000,
}, async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= Math.max(120, slowCases(1_500)); seed++) {
    const history = drawHistory(seed);
    const [ideal, mistaken] = [await run(history, false), await run(history, true)];
    const rows = await rebill(mistaken);
    for (const subject of SUBJECTS) {
      const where = `seed ${seed}, subject ${subject}`;
      const own = rows.filter((row) => row.subject === subject);
      const [expected, found] = [await readBills(ideal, subject), await readBills(mistaken, subject)];
      if (own.every(({ leftOut }) => leftOut === undefined)) expect(found, where).toEqual(expected);
      for (const { key, before, after, leftOut } of own) {
        const due = expected.invoices.get(key) as Division;
        seen.add(leftOut?.reason ?? (billed(after) > billed(before) ? "billed" : "credited"));
        expect(found.invoices.get(key), where).toEqual(leftOut ? before : after);
        expect(billed(after) + (leftOut?.amount ?? 0), where).toBeLessThanOrEqual(
          Math.max(billed(due), billed(before)),
        );
        expect(after.overage, where).toBeLessThanOrEqual(Math.max(due.overage, before.overage));
      }
    }
    const repeated = (await rebill(mistaken)).filter(({ leftOut }) => leftOut === undefined);
    expect(repeated, `seed ${seed}`).toEqual([]);
    for (const api of [ideal, mistaken]) api.service.telemetry.close();
  }
  const wanted = [
    "billed",
    "credited",
    "editedAfterEnd",
    "reset",
    "ownChange",
    "expiredGrant",
    "voidedGrant",
  ];
  expect(
    wanted.filter((name) => !seen.has(name)),
    "never happened",
  ).toEqual([]);
});
