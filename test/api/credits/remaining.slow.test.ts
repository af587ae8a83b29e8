/** A check's `remaining`, the subject's page and the usage rows agree. */

import { expect, it, vi } from "vitest";
import { NEWEST_VERSION, Prng } from "../../../src/base/index.ts";
import {
  resolveEventPeriods,
  resolvePeriods,
} from "../../../src/node/service/limiter/legacy/candidate-periods.ts";
import { subjectSchedule } from "../../../src/node/service/limiter/schedule.ts";
import { LIMITS, type Limit, runQuery } from "../../../src/state-machine/index.ts";
import { cases } from "../../support/cases.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import { START } from "../kits/limit-kit.ts";

const DAY_MS = 86_400_000;
const JANUARY = "/v1/counters/tokens:acme:2030-01";

type Amounts = Record<"limit" | "used" | "held" | "included" | "granted" | "overage", number>;
type Row = Amounts & { key: string };
type Page = Pick<Amounts, "limit" | "used"> & {
  key: string;
  held?: number;
  remaining: number;
  grants: { remaining: number }[];
};

const sum = (amounts: readonly unknown[]): number => amounts.map(Number).reduce((a, b) => a + b, 0);
const room = ({ limit, included }: Amounts): number => Math.max(0, limit - included);

/** One subject's random requests. */
class Customer {
  readonly #api: CreditBench;
  readonly #prng: Prng;
  readonly #holds: { id: string; key: unknown; at: unknown; cost: number }[] = [];
  #rule = { max: 100, maxOverage: 0 };
  #ids = 0;

  constructor(api: CreditBench, prng: Prng) {
    this.#api = api;
    this.#prng = prng;
  }

  async step(): Promise<void> {
    const [api, prng, id] = [this.#api, this.#prng, `id${this.#ids++}`];
    const [dice, cost] = [prng.real(), prng.pick([10, 30, 60, 120])];
    if (dice < 0.1) await api.check(cost);
    else if (dice < 0.25) {
      const at = new Date(Math.max(START, api.service.time - prng.pick([0, 0, 15]) * DAY_MS));
      await api.tryRecord(id, prng.pick([cost, cost, -cost]), { at });
    } else if (dice < 0.45) {
      const { allowed, key, at } = await api.reserve(id, cost, { hold: "400d" });
      if (allowed) this.#holds.push({ id, key, at, cost });
    } else if (dice < 0.6) await this.#changeHold();
    else if (dice < 0.75) await this.#grant(id, cost);
    else if (dice < 0.85) {
      // A hold keeps the limit of its reservation, which no response shows.
      const max = Math.max(prng.pick([0, 50, 100, 200]), this.#holds.length > 0 ? this.#rule.max : 0);
      this.#rule = { max, maxOverage: prng.pick([0, 0, 40, 200]) };
      await api.patch("tokens", this.#rule);
    } else await api.passTo(new Date(api.service.time + 9 * DAY_MS).toISOString());
    api.service.time += 1_000;
  }

  async expectAgreement(where: string): Promise<void> {
    const [page, rows, running] = await this.#read();
    const claimed = rows.filter((row) => row !== running).map((row) => Math.max(0, row.held - room(row)));
    const { limit, used, held, granted, overage } = running;
    const live = sum(page.grants.map((grant) => grant.remaining));
    const credit = live + granted > 0 ? live - sum(claimed) : 0;
    const overageLeft = Math.max(0, this.#rule.maxOverage - overage + Math.min(0, credit));
    const remaining = Math.max(0, room(running) + Math.max(0, credit) + overageLeft - held);
    expect({ held: 0, ...page }, where).toMatchObject({ limit, used, held, remaining });
    const tryCost = (cost: number) =>
      this.#api.limit({ policy: "tokens", subject: "acme", cost, dryRun: true });
    expect(await tryCost(remaining + 1), where).toMatchObject({ allowed: false, remaining });
    if (remaining > 0) expect(await tryCost(remaining), where).toMatchObject({ allowed: true, remaining: 0 });
    const paid = sum((await this.#api.grants()).map((grant) => grant["used"]));
    expect(sum(rows.map((row) => row.granted)), where).toBe(paid);
  }

  async #read(): Promise<[Page, Row[], running: Amounts]> {
    const [page] = (await this.#api.get("/v1/subjects/acme"))["limits"] as [Page];
    const rows = (await this.#api.usage("&subject=acme&since=2030-01-01T00:00:00Z")) as Row[];
    const unused = { limit: this.#rule.max, used: 0, held: 0, included: 0, granted: 0, overage: 0 };
    return [page, rows, rows.find(({ key }) => key === page.key) ?? unused];
  }

  async #grant(id: string, amount: number): Promise<void> {
    const [, , { overage }] = await this.#read();
    const grant = await this.#api.grant(id, amount, this.#prng.pick([undefined, "12d"]));
    expect(grant).toMatchObject({ used: Math.min(amount, overage) });
  }

  async #changeHold(): Promise<void> {
    const [api, prng, hold] = [this.#api, this.#prng, this.#holds.shift()];
    if (hold === undefined) return;
    const { id, key, at, cost } = hold;
    const route = prng.pick(["usage", "confirm", "increment", "release", "resize"]);
    if (route === "usage") return void (await api.record(id, cost, { at }));
    const body = route === "increment" ? { event: id, by: cost + 5 } : { once: id };
    const path = `/v1/counters/${key}/${route}`;
    if (route !== "resize") return void (await api.ok("POST", path, body));
    const response = await api.send("POST", path, { ...body, by: 2 * cost });
    if (!response.ok)
      expect(await response.json()).toMatchObject({
        code: "LIMIT_REACHED",
        remaining: expect.toSatisfy((left: number) => left < cost),
      });
    this.#holds.push(hold);
  }
}

/** Writes the entries of release 0.4.0, whose checks carry candidate periods. The subject has no calendar of its own. */
async function underRelease04({ service }: CreditBench, run: () => Promise<unknown>): Promise<void> {
  const toReleased = ({ proposal, ...limit }: Limit): Limit => {
    const answer = runQuery(service.table, { kind: "rules", subjects: [{ policy: "tokens" }] });
    const policy = answer.kind === "rules" ? answer.rules[0]?.policy : undefined;
    const schedule = proposal && policy && subjectSchedule(policy, undefined);
    const resolve = limit.event === undefined ? resolvePeriods : resolveEventPeriods;
    return { ...limit, periods: schedule && resolve(schedule, service.time, false) };
  };
  const write = service.write.bind(service);
  const spy = vi.spyOn(service, "write").mockImplementation((command) => {
    const { operation } = command;
    if (operation.kind !== "limit") return write(command);
    return write({ ...command, operation: { ...operation, limits: operation.limits.map(toReleased) } });
  });
  service.logVersion = 5;
  await run();
  service.logVersion = NEWEST_VERSION;
  spy.mockRestore();
}

/** Leaves a counter without a stored period. From cluster version 13 on, such a set is refused. */
async function importUnderVersion12(api: CreditBench, value: number): Promise<void> {
  api.service.logVersion = 12;
  await api.ok("PUT", JANUARY, { value });
  api.service.logVersion = NEWEST_VERSION;
}

const ORIGINS: [string, (api: CreditBench, used: number) => Promise<unknown>][] = [
  ["events", (api, used) => api.record("first", used)],
  ["an import", importUnderVersion12],
  ["release 0.4.0", (api, used) => underRelease04(api, () => api.record("first", used))],
];

it.each(ORIGINS)(
  "after random requests, limit checks, the subject's status and usage reports agree on the remaining amount, if the first usage came from %s",
  async (origin, begin) => {
    for (let seed = 1; seed <= 1 + cases(7); seed++) {
      const [api, prng] = [await CreditBench.start(), new Prng(1_000 * origin.length + seed)];
      await begin(api, prng.pick([40, 130, 130]));
      const customer = new Customer(api, prng);
      for (let step = 0; step < 30; step++) {
        await customer.step();
        await customer.expectAgreement(`seed ${seed}, step ${step}`);
      }
    }
  },
);

it.each(ORIGINS)(
  "a new credit grant pays for existing usage beyond the quota, if that usage came from %s",
  async (_, begin) => {
    const api = await CreditBench.start();
    await begin(api, 130);
    expect(await api.grant("g", 50)).toMatchObject({ used: 30, remaining: 20 });
    expect(await api.usage()).toMatchObject([{ included: 100, granted: 30, overage: 0 }]);
    expect(await api.get(ACME)).toMatchObject({ remaining: 20 });
  },
);

it.each([0, 20])(
  "bills no overage if usage was reset under release 0.4.0, and %i more units are used after the upgrade",
  async (cost) => {
    const api = new CreditBench();
    await underRelease04(api, async () => {
      await api.put("tokens", { max: 100, per: "month" });
      await api.check(100);
      await api.ok("POST", `${ACME}/reset`);
      await api.check(30);
    });
    await api.passTo("2030-01-11T00:00:00Z");
    expect(await api.usage()).toMatchObject([{ used: 130, overage: 0 }]);
    if (cost > 0) expect(await api.check(cost)).toMatchObject({ remaining: 50 });
    for (const pass of [api.goTo, api.passTo]) {
      await pass.call(api, "2030-02-01T00:00:00Z");
      expect(await api.usage("&period=previous")).toMatchObject([{ used: 130 + cost, overage: 0 }]);
    }
    await api.record("late", 80 - cost, { at: "2030-01-31T00:00:00Z" });
    expect(await api.usage("&period=previous")).toMatchObject([{ used: 210, overage: 10 }]);
  },
);

it("bills no overage for usage that was reset under release 0.4.0, even while the cleanup of expired rows is behind", async () => {
  const api = new CreditBench();
  await underRelease04(api, async () => {
    await api.put("tokens", { max: 100, per: "month" });
    await api.check(100);
    await api.ok("POST", `${ACME}/reset`);
  });
  await api.put("rate", { max: 1, window: "1h", algorithm: "bucket" });
  for (let subject = 0; subject < 2 * LIMITS.expiredRemoved; subject += 10)
    await api.ok("POST", "/v1/limit", {
      limits: Array.from({ length: 10 }, (_, at) => ({ policy: "rate", subject: `s${subject + at}` })),
    });
  api.goTo("2030-02-01T00:00:00Z");
  await api.record("late", 80, { at: "2030-01-31T00:00:00Z" });
  expect(await api.usage("&period=previous")).toMatchObject([{ used: 180, overage: 0 }]);
});

it.each<[string, (api: CreditBench) => Promise<unknown>, remaining: number]>([
  ["reserves 50 of a credit grant that is added later", (api) => api.grant("g", 80), 130],
  [
    "reserves 70 of a credit grant once it is resized to 170",
    async (api) => {
      await api.grant("g", 80);
      await api.ok("POST", `${JANUARY}/resize`, { once: "e", by: 170 });
    },
    110,
  ],
  [
    "reserves no credit once the quota is raised to 200",
    async (api) => {
      await api.grant("g", 80);
      await api.patch("tokens", { max: 200 });
    },
    280,
  ],
  [
    "reserves no credit once January is closed",
    async (api) => {
      await api.grant("g", 80);
      await api.patch("tokens", { lateEvents: "1h", force: true });
    },
    180,
  ],
])(
  "an open January hold of 150 on a quota of 100 %s, as February's remaining amount shows",
  async (_, change, remaining) => {
    const api = await CreditBench.start({ enforce: false });
    await api.reserve("e", 150, { hold: "30d" });
    await change(api);
    await api.passTo("2030-02-02T00:00:00Z");
    expect(await api.get(ACME)).toMatchObject({ remaining });
  },
);
