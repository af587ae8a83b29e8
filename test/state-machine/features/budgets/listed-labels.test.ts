import { describe, expect, it } from "vitest";
import type { CheckLimits, Limit } from "../../../../src/state-machine/index.ts";
import { add } from "../../generators/commands.ts";
import { check, HOUR_MS, putPolicy, resetSubject } from "../../generators/limiter-commands.ts";
import { BudgetNode, call, HOLD, JANUARY, SETTINGS, type Values, WEB } from "./node.ts";

const REFUSED = { code: "POLICY_CONFLICT", detail: expect.stringContaining("key") };

function usage(
  event: string,
  cost: bigint,
  values: Values = {},
  fields: Pick<Limit, "at"> = {},
): CheckLimits {
  return { ...call(cost, values, { event, ...fields }), isUsage: true };
}

function list(node: BudgetNode, labels: readonly string[] | null): void {
  node.apply({ ...putPolicy("p", undefined), patch: { labels } });
}

describe("a name that the policy lists", () => {
  it("is needed by a new check with a positive cost, and null is enough", () => {
    const node = new BudgetNode();
    const outcome = node.run(call(1n, { key: "k1", project_id: "web" }));
    expect(outcome).toMatchObject({ code: "POLICY_CONFLICT", detail: expect.stringContaining("project") });
    expect(node.spend(1n, { key: "k1", project: null, model: "large" }).used).toBe(1n);
    expect(node.sum("model=large")).toEqual([1n, 0n]);
    expect(node.sum("project=")).toEqual([0n, 0n]);
  });

  describe.each([
    ["usage", usage("b", 3n)],
    ["a settlement by usage", usage("a", 3n)],
    ["a settlement by a check", call(3n, {}, { event: "a" })],
    ["a refund by usage", usage("b", -1n)],
    ["a refund by a check", call(-1n, {})],
    ["a hold of 0", { ...call(0n, {}, { event: "b" }), hold: HOLD }],
  ])("in %s", (_, operation) => {
    const start = (): BudgetNode => {
      const node = new BudgetNode();
      node.time += 1_000;
      node.spend(2n);
      node.reserve("a", 5n);
      return node;
    };

    it("is needed", () => {
      const node = start();
      expect(node.run(operation)).toMatchObject(REFUSED);
      expect(node.sum("total")).toEqual([2n, 5n]);
    });

    it("is not needed in cluster version 13", () => {
      const node = start();
      node.format = 12;
      expect(node.run(operation).kind).toBe("done");
    });
  });

  it("is not needed by a repeat, a renewal, a reset, a cost of 0 or a write to the counter", () => {
    const node = new BudgetNode();
    node.time += 1_000;
    node.use("done", 3n, WEB);
    for (const id of ["a", "b"]) node.reserve(id, 5n);
    const outcomes = [
      node.run(usage("done", 3n)),
      node.run(check(...usage("done", 3n).limits)),
      node.run({ ...call(5n, {}, { event: "a" }), hold: HOLD }),
      node.run({ ...call(0n, {}, { event: "a" }), hold: HOLD, change: "renew" }),
      node.run(resetSubject("p", "acme")),
      node.run(call(0n, {})),
      node.run(usage("a", 0n)),
      node.resize("b", 6n),
      node.apply({ kind: "resolveHold", key: JANUARY, id: "b", confirms: true }),
      node.apply(add(JANUARY, 1n)),
    ];
    expect(outcomes.map(({ kind }) => kind)).toEqual(outcomes.map(() => "done"));
    expect(node.sum("total")).toEqual([10n, 0n]);
  });

  it("refuses a whole list of usage for one new event that lacks it, but not for a repeat", () => {
    const node = new BudgetNode();
    node.use("done", 3n, WEB);
    const send = (...events: CheckLimits[]) =>
      node.run({ ...check(...events.flatMap(({ limits }) => limits)), isUsage: true });
    expect(send(usage("a", 1n, WEB), usage("b", 1n))).toMatchObject({ ...REFUSED, position: 1 });
    expect(node.sum("total")).toEqual([3n, 0n]);
    expect(send(usage("a", 1n, WEB), usage("done", 3n)).kind).toBe("done");
    expect(node.sum("total")).toEqual([4n, 0n]);
  });
});

describe("an event from before a name was listed", () => {
  /** Reserves `ticket` without labels, and lists `key` in the same ms. */
  function listAfterReserving(): { node: BudgetNode; at: number } {
    const node = new BudgetNode({}, { labels: undefined });
    const at = node.time;
    node.reserve("ticket", 5n, {});
    list(node, ["key"]);
    node.time += 1_000;
    return { node, at };
  }

  it("counts without the name, even after its hold has expired", () => {
    const { node, at } = listAfterReserving();
    node.pass(2 * HOUR_MS);
    expect(node.use("ticket", 4n, {}, { at }).used).toBe(4n);
    expect(node.run(usage("later", 1n, {}, { at: at + 1 }))).toMatchObject(REFUSED);
  });

  it("settles its hold without a timestamp", () => {
    expect(listAfterReserving().node.use("ticket", 4n).used).toBe(4n);
  });

  it("still needs the name as a new check", () => {
    const { node, at } = listAfterReserving();
    expect(node.run(call(1n, {}, { at }))).toMatchObject(REFUSED);
  });

  it("needs the names that were listed earlier, whose times outlast other edits", () => {
    const { node, at } = listAfterReserving();
    list(node, ["project", "key"]);
    node.time += 1_000;
    node.apply(putPolicy("p", { ...SETTINGS, max: 5n }));
    expect(node.run(usage("a", 1n, {}, { at: at + 500 }))).toMatchObject(REFUSED);
    expect(node.use("a", 1n, { key: "k1" }, { at: at + 500 }).event).toMatchObject({ by: 1n });
  });

  it("counts if the name had left the list at its timestamp", () => {
    const { node } = listAfterReserving();
    list(node, null);
    const at = node.time + 500;
    node.time += 1_000;
    list(node, ["key"]);
    expect(node.use("a", 1n, {}, { at }).event).toMatchObject({ by: 1n });
  });

  it("counts if it precedes cluster version 14, in which an older list gets its times", () => {
    const node = new BudgetNode({}, { labels: undefined });
    node.format = 12;
    list(node, ["key"]);
    node.time += 1_000;
    const at = node.time;
    node.reserve("ticket", 0n, {});
    node.format = 13;
    node.time += 1_000;
    expect(node.run(usage("later", 1n, {}, { at: at + 1 }))).toMatchObject(REFUSED);
    expect(node.use("ticket", 4n, {}, { at }).used).toBe(4n);
  });

  it("is dated by the corrected clock after a clock reset", () => {
    const node = new BudgetNode({}, { labels: undefined });
    const now = node.time;
    node.time += 100 * HOUR_MS;
    list(node, ["key"]);
    node.apply({ kind: "resetClock" }, undefined, now);
    node.time = now + 1_000;
    expect(node.run(usage("a", 1n, {}, { at: node.time }))).toMatchObject(REFUSED);
  });
});

describe("a repeat of a usage event", () => {
  function repeat(values: Values, format: 12 | 13 = 13) {
    const node = new BudgetNode();
    node.format = format;
    node.use("a", 3n, WEB);
    const outcome = node.run(usage("a", 3n, values));
    expect(node.sum("total")).toEqual([3n, 0n]);
    return outcome.kind === "done" ? outcome.parts?.[0] : outcome;
  }
  const DUPLICATE = { verdicts: [{ event: { isDuplicate: true } }] };

  it("is a conflict if it gives a label another value", () => {
    expect(repeat({ ...WEB, key: "k2" })).toMatchObject({
      code: "EVENT_CONFLICT",
      detail: expect.stringContaining("key=k1"),
    });
  });

  it.each([{ ...WEB, key: null }, { ...WEB, region: "eu" }, WEB])("is a duplicate with %j", (values) => {
    expect(repeat(values)).toMatchObject(DUPLICATE);
  });

  it("is a duplicate with another value in cluster version 13", () => {
    expect(repeat({ ...WEB, key: "k2" }, 12)).toMatchObject(DUPLICATE);
  });
});
