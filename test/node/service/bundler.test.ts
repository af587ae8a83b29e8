import { describe, expect, it } from "vitest";
import { type BundleResult, Bundler } from "../../../src/node/service/index.ts";
import {
  applyPayload,
  type Bundle,
  type Command,
  decodePayload,
  joinBundles,
  LIMITS,
  outcomeOf,
  packOutcomes,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { until } from "../../support/until.ts";

function add(key: string, by: bigint = 1n): Command {
  return { operation: { kind: "add", key, by } };
}

/** Applies each bundle at once, through the bytes of the log. */
class Machine {
  readonly bundles: Bundle[] = [];
  readonly #table = new MemoryTable();

  readonly take = (bundle: Bundle, answer: (result: BundleResult) => void): void => {
    this.bundles.push(bundle);
    const payload = decodePayload(joinBundles({ elapsed: 1 }, [bundle]));
    const outcomes = packOutcomes(applyPayload(this.#table, payload, LIMITS));
    answer({ kind: "applied", outcomes, index: this.bundles.length, term: 1 });
  };
}

async function valuesOf(results: readonly ReturnType<Bundler["write"]>[]): Promise<readonly unknown[]> {
  return (await Promise.all(results)).map((result) => {
    if (result.kind !== "applied" || result.outcome.kind !== "done") return result;
    return [result.outcome.results[0]?.value, result.index];
  });
}

describe("the writes that arrive in one event loop turn", () => {
  it("are applied even if one of them is invalid, and only that write fails", async () => {
    const bundler = new Bundler(new Machine().take);
    const writes = [add("a"), add("a", 2n ** 63n), add("a")].map((one) => bundler.write(one));
    expect(await valuesOf(writes)).toMatchObject([
      [1n, 1],
      { kind: "failed", code: "INVALID_BODY" },
      [2n, 1],
    ]);
  });

  it("share one batch, and each gets its own result", async () => {
    const machine = new Machine();
    const bundler = new Bundler(machine.take);
    const writes = [add("a"), add("b", 5n), add("a"), add("a", 7n), add("a")].map((one) =>
      bundler.write(one),
    );
    expect(await valuesOf(writes)).toEqual([
      [1n, 1],
      [5n, 1],
      [2n, 1],
      [9n, 1],
      [10n, 1],
    ]);
    expect(machine.bundles.map(({ items, commands }) => [items, commands])).toEqual([[4, 5]]);
    expect(await valuesOf([bundler.write(add("a"))])).toEqual([[11n, 2]]);
  });

  it("are split into batches of at most 2,048 commands", async () => {
    const machine = new Machine();
    const bundler = new Bundler(machine.take);
    const results = await valuesOf(Array.from({ length: 5_000 }, () => bundler.write(add("a"))));
    expect(results).toEqual(
      Array.from({ length: 5_000 }, (_, at) => [BigInt(at + 1), 1 + Math.floor(at / 2_048)]),
    );
    expect(machine.bundles.map(({ commands }) => commands)).toEqual([2_048, 2_048, 904]);
  });

  it("are split into batches of at most 256 KiB", async () => {
    const machine = new Machine();
    const bundler = new Bundler(machine.take);
    const changes = Array.from({ length: 1_000 }, (_, at) => ({
      kind: "add" as const,
      key: `${at}`.padStart(100, "k"),
      by: 1n,
    }));
    await Promise.all(
      Array.from({ length: 10 }, () => bundler.write({ operation: { kind: "batch", changes } })),
    );
    expect(machine.bundles.map(({ commands }) => commands)).toEqual([2, 2, 2, 2, 2]);
  });
});

it("when several multi-command calls share a batch, an invalid command fails only its own call, and the other calls get their own results", async () => {
  const bundler = new Bundler(new Machine().take);
  const [, invalid, second] = await Promise.all([
    bundler.writeAll([add("a"), add("a"), add("a")]),
    bundler.writeAll([add("a"), add("a", 2n ** 63n)]),
    bundler.writeAll([add("b"), add("a")]),
  ]);
  expect(invalid).toMatchObject({ kind: "failed", code: "INVALID_BODY" });
  expect(
    second.kind === "applied" && second.tickets.map((one) => outcomeOf(second.outcomes, one)),
  ).toMatchObject([{ results: [{ key: "b", value: 1n }] }, { results: [{ key: "a", value: 4n }] }]);
});

it("when a batch is refused with NO_LEADER, every write in it gets that error", async () => {
  const refusal = { kind: "failed", code: "NO_LEADER", detail: "nobody leads", retryAfterMs: 500 } as const;
  const bundler = new Bundler((_, answer) => answer(refusal));
  expect(await valuesOf([bundler.write(add("a")), bundler.write(add("b"))])).toEqual([refusal, refusal]);
});

it("while a full batch waits to be accepted, the writes of later event loop turns are collected, and then sent as one batch", async () => {
  const machine = new Machine();
  let taken: () => void = () => undefined;
  const bundler = new Bundler((bundle, answer, isFull) => {
    machine.take(bundle, answer);
    if (!isFull) return undefined;
    return new Promise((resolve) => {
      taken = resolve;
    });
  });
  await Promise.all(Array.from({ length: 2_048 }, () => bundler.write(add("a"))));
  const writes: ReturnType<Bundler["write"]>[] = [];
  for (let turn = 0; turn < 5; turn++) {
    writes.push(bundler.write(add("a")));
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(machine.bundles).toHaveLength(1);
  taken();
  expect(await valuesOf(writes)).toEqual([2_049n, 2_050n, 2_051n, 2_052n, 2_053n].map((value) => [value, 2]));
});

it("while a batch of 32 writes is in flight, new writes wait for its responses, and a group of only 3 is then sent after a short delay", async () => {
  const sent: number[] = [];
  const answers: (() => void)[] = [];
  const bundler = new Bundler(({ commands }, answer) => {
    sent.push(commands);
    answers.push(() => answer({ kind: "failed", code: "OVERLOADED", detail: "", retryAfterMs: 1 }));
  });
  const write = (times: number): Promise<unknown> =>
    Promise.all(Array.from({ length: times }, () => bundler.write(add("a"))));
  const first = write(32);
  await until(() => sent.length === 1, "the first ones leave");
  const second = write(32);
  answers[0]?.();
  await first;
  await until(() => sent.length === 2, "as many leave when the first are answered");
  const third = write(3);
  answers[1]?.();
  await second;
  // Nobody else comes.
  await until(() => sent.length === 3, "few leave after a while");
  expect(sent).toEqual([32, 32, 3]);
  answers[2]?.();
  await third;
});
