import { describe, expect, it } from "vitest";
import { checkArithmetic, isSumOfSome } from "../../../chaos/checkers/arithmetic.ts";
import { mergeRepeats } from "../../../chaos/checkers/calls.ts";
import { checkCounting } from "../../../chaos/checkers/counting.ts";
import { checkLinearizable } from "../../../chaos/checkers/linearizable.ts";
import { checkReplays } from "../../../chaos/checkers/replays.ts";
import type { Operation } from "../../../chaos/history/format.ts";
import { NEVER } from "../../../chaos/history/reader.ts";
import { Prng } from "../../../src/base/index.ts";
import { IS_QUICK } from "../../support/cases.ts";
import { add, failed, keyed, ok, READ, STALE, set, unknown } from "./call-builders.ts";
import { type Cases, expectVerdict } from "./case.ts";

const NEAR_THE_END: Operation = { f: "set", key: "k", value: String(2n ** 63n - 2n) };

describe("the history checker that compares a counter's final value with the sum of its adds", () => {
  const cases: Cases = {
    "accepts a final value that equals the sum of the acknowledged adds": {
      calls: [ok(add(1), [0, 1], 1), ok(add(5), [2, 3], 6), ok(READ, [4, 5], 6)],
    },
    "accepts a final value that includes only some of the adds with an unknown outcome": {
      calls: [unknown(add(3), 0), ok(add(1), [1, 2], 4), unknown(add(5), 3), ok(READ, [4, 5], 4)],
    },
    "accepts a final value that excludes an add refused at its maximum": {
      calls: [ok(add(1), [0, 1], 1), failed(add(1, { max: "1" }), [2, 3]), ok(READ, [4, 5], 1)],
    },
    "rejects a final value below the sum of the acknowledged adds": {
      calls: [ok(add(1), [0, 1], 1), ok(add(1), [2, 3], 2), ok(READ, [4, 5], 1)],
      detail: /k was 1 in the end, and 2 were acknowledged/,
      offenders: [4],
    },
    "rejects a final value above the sum of all acknowledged and unknown adds": {
      calls: [unknown(add(2), 0), ok(add(1), [1, 2], 1), ok(READ, [4, 5], 4)],
      detail: /some of 1 unknown adds, 2 in all, do not make up for it/,
      offenders: [4],
    },
    "rejects a read that includes an add with an unknown outcome which began after the read": {
      calls: [ok(add(1), [0, 1], 1), ok(READ, [2, 3], 3), unknown(add(2), 4)],
      detail: /some of 0 unknown adds/,
      offenders: [2],
    },
    "rejects a history in which one of several final reads is wrong": {
      calls: [ok(add(1), [0, 1], 1), ok(READ, [2, 3], 1), ok(READ, [4, 5], 0)],
      detail: /k was 0/,
      offenders: [4],
    },
  };
  it.each(Object.entries(cases))("%s", (_, one) => expectVerdict(checkArithmetic, one));

  it('returns "unknown", neither valid nor invalid, if no linearizable read follows the last write', () => {
    const { valid, detail } = checkArithmetic([
      ok(add(1), [0, 2], 1),
      ok(READ, [1, 3], 1),
      ok(STALE, [4, 5], 1),
    ]);
    expect(valid).toBe("unknown");
    expect(detail).toBe("k was not read when all its writes were over");
  });

  it("agrees with brute force on whether a total is the sum of a subset of the amounts", () => {
    const prng = new Prng(1);
    for (let round = 0; round < (IS_QUICK ? 300 : 3_000); round++) {
      const parts = Array.from({ length: prng.between(0, 8) }, () => BigInt(prng.between(-6, 12)));
      const total = BigInt(prng.between(-15, 40));
      let possible = false;
      for (let chosen = 0; chosen < 1 << parts.length; chosen++) {
        const sum = parts.reduce((all, part, at) => ((chosen >> at) & 1 ? all + part : all), 0n);
        possible ||= sum === total;
      }
      expect(isSumOfSome(total, parts), `${total} of ${parts.join(" ")}`).toBe(possible);
    }
  });

  it("accepts a total within the range of the amounts and divisible by their common divisor, and no other, if the subset sums are too many to list", () => {
    const parts = Array.from({ length: 40 }, (_, at) => 6n * (1n << BigInt(at)));
    expect(isSumOfSome(6n * 123_456_789n, parts)).toBe(true);
    expect(isSumOfSome(6n * 123_456_789n + 3n, parts)).toBe(false);
    expect(isSumOfSome(6n * (1n << 40n), parts)).toBe(false);
  });
});

describe("the linearizability checker for increment-only counters", () => {
  const cases: Cases = {
    "ignores a counter whose history has a set or an add with a maximum, and so accepts its wrong values": {
      calls: [ok(set(5), [0, 1], 7), ok(add(1, { max: "9" }), [2, 3], 1)],
    },
    "accepts an add and its replayed retry as one write, even if a failed set used their idempotency key first":
      {
        calls: [
          keyed(failed(set(9), [0, 1], "NO_LEADER"), "id"),
          keyed(unknown(add(1), 2), "id"),
          ok(READ, [3, 4], 1),
          keyed(ok(add(1), [5, 6], 1, { replayed: true }), "id"),
        ],
      },
    "accepts a stale read of any earlier value": {
      calls: [ok(add(1), [0, 1], 1), ok(add(1), [2, 3], 2), ok(STALE, [4, 5], 0), ok(READ, [6, 7], 2)],
    },
    "rejects a stale read that shows an add which began after the read ended": {
      calls: [ok(STALE, [0, 1], 1), ok(add(1), [2, 3], 1)],
      detail: /the read on k that answered 1 was over before the add of 1 on k that answered 1 began/,
      offenders: [0, 2],
    },
    "rejects two adds that return the same value": {
      calls: [ok(add(1), [0, 1], 1), ok(add(1), [2, 3], 1)],
      detail: /two adds on k both made it 1/,
      offenders: [0, 2],
    },
    "rejects a read of a value that an atomic add skipped over": {
      calls: [ok(add(1), [0, 9], 1), ok(add(5), [1, 8], 6), ok(READ, [2, 7], 3)],
      detail: /the add of 5 that made k 6 leapt over 3, which it was/,
      offenders: [2, 1],
    },
    "rejects an add that returns less than its own amount": {
      calls: [ok(add(5), [0, 1], 3)],
      detail: /an add of 5 is said to have made k 3, and it only counts up from 0/,
      offenders: [0],
    },
    "rejects an unexplained rise of the counter by 1 if the only add with an unknown outcome adds 2": {
      calls: [unknown(add(2), 0), ok(add(1), [1, 2], 2), ok(READ, [3, 4], 2)],
      detail:
        /k went from 0 to 1, but nobody was told of adding that 1; .* 1 adds of unknown outcome had begun/,
      offenders: [1],
    },
    "rejects an unexplained rise of the counter if the only add with an unknown outcome began after it": {
      calls: [ok(add(1), [0, 1], 2), unknown(add(1), 2), ok(READ, [3, 4], 2)],
      detail: /k went from 0 to 1.* 0 adds of unknown outcome had begun/,
      offenders: [0],
    },
    "rejects two unexplained rises of the counter if there is only one add with an unknown outcome to cause them":
      {
        calls: [unknown(add(1), 0), ok(add(1), [1, 2], 2), ok(add(1), [3, 4], 4)],
        detail: /k went from 2 to 3/,
        offenders: [3],
      },
    "accepts unexplained rises of the counter by 5 and 4, given adds of 3, 2 and 4 with unknown outcomes": {
      calls: [
        ...[3, 2, 4].map((by, at) => unknown(add(by), at)),
        ok(add(10), [5, 6], 15),
        ok(add(10), [7, 8], 29),
      ],
    },
    "accepts unexplained rises of the counter by 5 and 3, given adds of 3, 2 and 5 with unknown outcomes": {
      calls: [
        ...[3, 2, 5].map((by, at) => unknown(add(by), at)),
        ok(add(10), [5, 6], 15),
        ok(add(10), [7, 8], 28),
      ],
    },
  };
  it.each(Object.entries(cases))("%s", (_, one) => expectVerdict(checkCounting, one));

  it("reports the number of operations that it checked, without those of skipped counters", () => {
    const calls = [
      ok(add(1), [0, 1], 1),
      ok(READ, [2, 3], 1),
      ok({ f: "set", key: "other", value: "1" }, [4, 5], 1),
    ];
    expect(checkCounting(calls)).toMatchObject({ checker: "counting", valid: true, operations: 2 });
  });
});

describe("the general linearizability checker", () => {
  const cases: Cases = {
    "accepts a refused add when the counter was at the add's maximum": {
      calls: [ok(set(5), [0, 1], 5), failed(add(1, { max: "5" }), [2, 3]), ok(READ, [4, 5], 5)],
    },
    "rejects a refused add when the counter was below the add's maximum": {
      calls: [ok(set(5), [0, 1], 5), failed(add(1, { max: "6" }), [2, 3])],
      detail: /"add 1 to k within ..6" was refused, which cannot have taken effect .* the counter was 5/,
      offenders: [0, 2],
    },
    "accepts a stale read that returns the value of an earlier set whose outcome is unknown": {
      calls: [unknown(set(7), 0), ok(set(5), [1, 2], 5), ok(add(1), [3, 4], 6), ok(STALE, [5, 6], 7)],
    },
    "rejects a stale read of a value that the counter never had": {
      calls: [ok(set(5), [1, 2], 5), ok(STALE, [5, 6], 7)],
      detail: /"stale read of k" answered 7, which is of no time before it/,
      offenders: [1, 5],
    },
    "rejects two reads that need one add with an unknown outcome to have taken effect at two different times":
      {
        // The add of 3 either made 8 of 5, and then nothing makes 9 of 6, or it made 9, and then the counter never was 8.
        calls: [
          unknown(add(3), 0),
          ok(set(5), [1, 2], 5),
          ok(set(6), [3, 4], 6),
          ok(READ, [5, 6], 9),
          ok(STALE, [7, 8], 8),
        ],
        detail: /"stale read of k" answered 8, which is of no time before it/,
        offenders: [5, 7],
      },
    "rejects a stale read that returns the value of a set which, as later reads show, had not taken effect yet":
      {
        calls: [
          ok(set(6), [0, 2], 6),
          ok(set(8), [1, 20], 8),
          ok(STALE, [3, 4], 8),
          ok(READ, [5, 6], 6),
          ok(READ, [7, 8], 8),
        ],
        detail: /"read of k" answered 8, which cannot have taken effect/,
        offenders: [5, 1, 7],
      },
    "rejects a value that is possible only if an add with an unknown outcome overflowed 64 bits": {
      calls: [
        ok(NEAR_THE_END, [0, 1], String(2n ** 63n - 2n)),
        unknown(add(2), 2),
        ok(add(-1), [3, 4], String(2n ** 63n - 1n)),
      ],
      detail: /after "set k to 9223372036854775806" ended the counter was 9223372036854775806/,
      offenders: [0, 3],
    },
    "rejects an add that returns a value above its maximum": {
      calls: [ok(add(2, { max: "1" }), [0, 1], 2)],
      detail: /at the beginning the counter was 0/,
      offenders: [0],
    },
  };
  it.each(Object.entries(cases))("%s", (_, one) => expectVerdict(checkLinearizable, one));

  it('returns "unknown", neither valid nor invalid, when its search exceeds the maximum number of states to explore', () => {
    // Any of 40 sets of unknown outcome and as many adds, in any order, and a value that none of them leads to.
    const unknowns = Array.from({ length: 40 }, (_, at) => [
      unknown(set(3 * 2 ** at), 2 * at),
      unknown(add(2 ** at), 2 * at + 1),
    ]);
    const calls = [...unknowns.flat(), ok(READ, [100, 101], -1)];
    const verdict = checkLinearizable(calls, { budget: 2_000 });
    expect(verdict.valid).toBe("unknown");
    expect(verdict.detail).toContain("more configurations than a budget of 2000 allows");
  });
});

describe("the checker of retries with an idempotency key", () => {
  const first = keyed(ok(add(1), [0, 1], 1, { revision: 1, index: 5, term: 1 }), "id");
  const cases: Cases = {
    "accepts a retry that replays the original response": {
      calls: [first, keyed(ok(add(1), [2, 3], 1, { revision: 1, index: 9, term: 1, replayed: true }), "id")],
    },
    "accepts the refusal of a different operation that reuses the key": {
      calls: [first, keyed(failed(add(2), [2, 3], "IDEMPOTENCY_KEY_REUSED"), "id")],
    },
    "rejects a retry that returns another value than the original": {
      calls: [first, keyed(ok(add(1), [2, 3], 2, { revision: 2, index: 9, term: 1 }), "id")],
      detail: /with the idempotency key id was answered differently/,
      offenders: [0, 2],
    },
    "rejects two responses for one key of which neither is marked as a replay": {
      calls: [first, keyed(ok(add(1), [2, 3], 1, { revision: 1, index: 9, term: 1 }), "id")],
      detail: /was twice answered as if for the first time/,
      offenders: [0, 2],
    },
    "rejects a retry that is refused at a limit after the original succeeded": {
      calls: [first, keyed(failed(add(1), [2, 3]), "id")],
      detail: /was answered, and refused by the counter/,
      offenders: [0, 2],
    },
    "rejects a replay at a lower log index than the original": {
      calls: [first, keyed(ok(add(1), [2, 3], 1, { revision: 1, index: 4, term: 1, replayed: true }), "id")],
      detail: /was repeated at an index before that of the original/,
      offenders: [0, 2],
    },
  };
  it.each(Object.entries(cases))("%s", (_, one) => expectVerdict(checkReplays, one));

  it("merges all attempts with one key into a single operation for the other checkers", () => {
    const lost = keyed(unknown(add(1), 0), "a");
    const found = keyed(ok(add(1), [4, 5], 1, { replayed: true }), "a");
    expect(mergeRepeats([lost, ok(READ, [2, 3], 1), found])).toMatchObject([
      { invoked: 0, ended: 5, outcome: { type: "ok", value: "1" } },
      { invoked: 2 },
    ]);
    const refused = [keyed(unknown(add(1), 0), "a"), keyed(failed(add(1), [1, 2]), "a")];
    expect(mergeRepeats(refused)).toMatchObject([
      { invoked: 0, ended: 2, outcome: { error: "LIMIT_REACHED" } },
    ]);
    const open = [keyed(failed(add(1), [0, 1], "NO_LEADER"), "a"), keyed(unknown(add(1), 2), "a")];
    expect(mergeRepeats(open)).toMatchObject([{ invoked: 0, ended: NEVER, outcome: { type: "info" } }]);
    const never = [0, 2].map((from) => keyed(failed(add(1), [from, from + 1], "NO_LEADER"), "a"));
    expect(mergeRepeats(never)).toMatchObject([{ invoked: 0, ended: 3, outcome: { type: "fail" } }]);
  });
});
