import { describe, expect, it, vi } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { fingerprintOf } from "../../../../src/state-machine/entries/operations/all.ts";
import {
  type Command,
  INCREMENT_TENANT,
  LIMIT_TENANT,
  type Limits,
  type Operation,
  withTenant,
} from "../../../../src/state-machine/index.ts";
import { add, asRetry, batch, command, keyed, OPEN, SMALL, set, WIDE } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";
import { applyBoth } from "../../model/apply-both.ts";
import { bareOutcomes, NaiveModel } from "../../model/naive-model.ts";

const DEFAULTS = [undefined, INCREMENT_TENANT, LIMIT_TENANT];
const MOVES = DEFAULTS.flatMap((from) =>
  DEFAULTS.filter((to) => to !== from).map(
    (to) => [from ?? "default", to ?? "default", { from, to }] as const,
  ),
);
const FIRST = command(add("a"), keyed("k"));
const CAPPED = add("a", 1n, { max: 1n });
const LIST: Operation = { kind: "list", operations: [CAPPED] };

/** Returns a function that applies a command, and compares its outcome with the naive model's. */
function start(limits: Limits = WIDE, table = new MemoryTable()) {
  const model = new NaiveModel(limits);
  return (tenant: string | undefined, request: Command, format: 6 | 7 = 7, elapsed = 0) => {
    const items = [{ kind: "command", command: withTenant(request, tenant) }] as const;
    const { outcomes, expected } = applyBoth(table, model, { format, elapsed, items }, limits);
    expect(bareOutcomes(items, outcomes)).toEqual(expected);
    return expected[0];
  };
}

describe.for(MOVES)(
  "a retry after a permission change moved its client from the %s to the %s namespace of idempotency keys (tenant)",
  ([, , { from, to }]) => {
    it("gets the first attempt's stored outcome, even if that attempt was applied before the cluster upgrade that added this lookup", () => {
      const send = start();
      const outcome = send(from, FIRST, 6);
      expect(send(to, asRetry(FIRST))).toEqual({ ...outcome, replayed: true });
    });

    it("increments a second time if it lacks the retry flag, or if its log entry has a format from before lookups across namespaces", () => {
      for (const [retry, format] of [
        [FIRST, 7],
        [asRetry(FIRST), 6],
      ] as const) {
        const send = start();
        send(from, FIRST, format);
        expect(send(to, retry, format)).toMatchObject({ results: [{ value: 2n }] });
      }
    });

    it.for([CAPPED, LIST])(
      "is executed, and not answered with the stored refusal, if the first attempt of its $kind operation was refused in the former namespace",
      (operation) => {
        const [send, retry] = [start(), asRetry(command(operation, keyed("k")))];
        send(from, command(set("a", 1n)));
        send(from, retry);
        send(from, command(set("a", 0n)));
        expect(send(to, retry)).toMatchObject({ kind: "done", replayed: false });
        expect(send(from, retry)).toMatchObject({ kind: "done", replayed: true });
      },
    );

    it("is executed as a new request if the former namespace holds the same idempotency key for a different request", () => {
      const send = start();
      send(from, command(add("b"), keyed("k")));
      expect(send(to, asRetry(FIRST))).toMatchObject({ kind: "done", replayed: false });
    });
  },
);

it.for([INCREMENT_TENANT, LIMIT_TENANT])(
  "a retry is executed, not replayed, if the %s namespace of idempotency keys holds its key for another request with a colliding hash",
  (tenant) => {
    const [table, fingerprint] = [new MemoryTable(), fingerprintOf(FIRST.operation)];
    const send = start(WIDE, table);
    const addRow = table.outcomeRows.add.bind(table.outcomeRows);
    vi.spyOn(table.outcomeRows, "add").mockImplementationOnce((row) => addRow({ ...row, fingerprint }));
    send(tenant, command(add("b"), keyed("k")));
    expect(table.outcome(`${tenant}\nk`)).toMatchObject({ fingerprint });
    expect(send(undefined, asRetry(FIRST))).toMatchObject({ kind: "done", replayed: false });
  },
);

it("random requests and retries with one idempotency key, sent by different tenants, get the same outcomes as in the reference model", () => {
  const prng = new Prng(1);
  const operations = [add("a"), CAPPED, LIST, set("a", 0n), batch(add("a"), add("b")), OPEN];
  for (const operation of operations) {
    const send = start(SMALL);
    for (let step = 0; step < 150; step++) {
      const first = command(prng.chance(0.8) ? operation : prng.pick(operations), keyed("k"));
      send(
        prng.pick([...DEFAULTS, "acme"]),
        prng.chance(0.7) ? asRetry(first) : first,
        7,
        prng.between(0, 50),
      );
    }
  }
});
