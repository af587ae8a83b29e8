/** Usage events that the bundler joins into a list get the results of events that are applied one by one. */

import { expect, it } from "vitest";
import { Bundler } from "../../../../src/node/service/index.ts";
import {
  applyPayload,
  type Command,
  decodePayload,
  encodePayload,
  type Item,
  joinBundles,
  LIMITS,
  outcomeOf,
  packOutcomes,
  unpackOutcomes,
} from "../../../../src/state-machine/index.ts";
import { slowCases } from "../../../support/cases.ts";
import { ticketAt } from "../../generators/commands.ts";
import { planHistory } from "../../generators/plan-commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

function listEvents(item: Item): Command[] {
  const operation = item.kind === "command" ? item.command.operation : undefined;
  if (operation?.kind !== "limit" || !operation.isUsage) return [];
  return operation.limits.map((limit) => ({ operation: { ...operation, limits: [limit] } }));
}

it("gives usage events that are batched into one command the same results as events applied one by one", async () => {
  const reached = { joined: 0, resent: 0 };
  for (let seed = 1; seed <= slowCases(40); seed++) {
    const [joined, single] = [new MemoryTable(), new MemoryTable()];
    let events: Command[] = [];
    for (const payload of planHistory(seed, 50, undefined)) {
      const others = encodePayload({
        ...payload,
        items: payload.items.filter((item) => listEvents(item).length === 0),
      });
      for (const table of [joined, single]) applyPayload(table, decodePayload(others), LIMITS);
      // Earlier events come again, as duplicates or with calendars that are out of date.
      events = [...events.slice(-2), ...payload.items.flatMap(listEvents)];
      const head = { ...payload, resetTo: undefined, elapsed: 0 };
      let entries = 0;
      const bundler = new Bundler((bundle, onResult) => {
        if (entries++ > 0) reached.resent++;
        else if (bundle.items < bundle.commands) reached.joined++;
        const outcomes = packOutcomes(
          applyPayload(joined, decodePayload(joinBundles(head, [bundle])), LIMITS),
        );
        onResult({ kind: "applied", outcomes, index: 1, term: 1 });
      });
      const results = await Promise.all(events.map((event) => bundler.write(event)));
      const items = events.map((command): Item => ({ kind: "command", command }));
      const applied =
        items.length === 0
          ? []
          : applyPayload(single, decodePayload(encodePayload({ ...head, items })), LIMITS);
      const expected = unpackOutcomes(packOutcomes(applied), items);
      expect(results, `seed ${seed}`).toEqual(
        events.map((_, at) => ({
          kind: "applied",
          outcome: outcomeOf(expected, ticketAt(at)),
          index: 1,
          term: 1,
        })),
      );
    }
    expect(joined.list("", undefined, 1_000), `seed ${seed}`).toEqual(single.list("", undefined, 1_000));
  }
  expect(Math.min(reached.joined, reached.resent)).toBeGreaterThan(10);
});

it("batches usage events into one command only if they belong to the same tenant", async () => {
  const limit = { policy: "tokens", subject: "acme", cost: 1n, event: "e" };
  const event = (tenant: string): Command => ({
    operation: { kind: "limit", isUsage: true, limits: [limit] },
    tenant,
  });
  const lists: unknown[] = [];
  const bundler = new Bundler((bundle, onResult) => {
    for (const item of decodePayload(joinBundles({ format: 6, elapsed: 0, time: 1 }, [bundle])).items)
      lists.push([item.kind === "command" && item.command.tenant, listEvents(item as Item).length]);
    onResult({ kind: "failed", code: "OVERLOADED", detail: "", retryAfterMs: 0 });
  });
  await Promise.all(["a", "b", "a"].map((tenant) => bundler.write(event(tenant))));
  expect(lists).toEqual([
    ["a", 2],
    ["b", 1],
  ]);
});
