/** The data of commands, and the bytes of remembered outcomes, as the log and the state contain them. */

import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import type { Prng } from "../../../src/base/index.ts";
import { decodeOutcome, encodeOutcome } from "../../../src/state-machine/entries/retries/outcome-codec.ts";
import {
  applyPayload,
  decodePayload,
  encodePayload,
  LIMITS,
  MalformedBytes,
  type Operation,
} from "../../../src/state-machine/index.ts";
import { anyHistoryOfAnyFormat } from "../../state-machine/generators/billing-commands.ts";
import {
  add,
  batch,
  decodeValid,
  OPEN,
  remove,
  set,
  setting,
} from "../../state-machine/generators/commands.ts";
import { eraseStep } from "../../state-machine/generators/erasure-commands.ts";
import { erasureHistory } from "../../state-machine/generators/erasure-history.ts";
import { putOverride, putPolicy } from "../../state-machine/generators/limiter-commands.ts";
import { assign, putGrant, putPlan } from "../../state-machine/generators/plan-commands.ts";
import { MemoryTable } from "../../state-machine/kits/memory-table.ts";
import { msgpack, Pool } from "../pool.ts";
import { accepted, demand, refused, type Subject, type Target, type Verdict } from "../target.ts";

const OPERATIONS: readonly Operation[] = [
  add("a"),
  add("\ufeffbom", 2n ** 62n, { min: -1n, max: 2n ** 63n - 1n, once: "m" }),
  set("b", -(2n ** 63n), 3),
  remove("c", 0),
  batch(add("a"), set("b", 1n), remove("c")),
  OPEN,
  setting("s", "1"),
  putPolicy("p", undefined),
  putOverride("p", "s"),
  putPlan("pro"),
  assign("s", {}),
  putGrant("p", "s", "g"),
  eraseStep("s", "p"),
  { kind: "applyExpiry", policy: "p", periods: [] },
  { kind: "rebill", policy: "p", periods: [{ subject: "s", name: "2026-01" }], isForced: true },
  { kind: "budget", policy: "p", subject: "s", name: "key=k", settings: { max: 5n, notifyAt: [80] } },
  { kind: "limit", limits: [{ policy: "p", subject: "s", cost: 1n, labels: ["key=k", "project="] }] },
];

export const payloads: Target = {
  name: "payloads",
  about:
    "data of commands and remembered outcomes: a value that comes back the same and can be applied, or MalformedBytes",
  inputs: 150_000,
  sample: 1_500,
  msMax: 250,
  open: async (seed): Promise<Subject> => {
    const erasing = [0, 1, 2].map((at) =>
      erasureHistory(Math.abs(seed % 1_000_000) + at, 20, () => undefined),
    );
    const histories = [...(await fc.sample(anyHistoryOfAnyFormat, { numRuns: 60, seed })), ...erasing];
    const real = histories.flat().map((payload) => encodePayload(payload));
    const commands = new Pool(real, msgpack);
    const outcomes = new Pool(outcomesOf(histories), msgpack);
    return { draw: (prng) => draw(prng, commands, outcomes), feed, close: async () => undefined };
  },
};

/** The outcomes of applying random histories. */
function outcomesOf(histories: readonly (readonly Parameters<typeof applyPayload>[1][])[]): Uint8Array[] {
  const bytes: Uint8Array[] = [];
  for (const history of histories) {
    const table = new MemoryTable();
    for (const payload of history) {
      for (const [at, outcome] of applyPayload(table, payload, LIMITS).entries()) {
        const item = payload.items[at];
        if (outcome.kind === "command" && item?.kind === "command")
          bytes.push(encodeOutcome(outcome.outcome, item.command.operation));
      }
    }
  }
  return bytes;
}

/** The input begins with 0 and a payload, or with the number of an operation from 1 on and its outcome. */
function draw(prng: Prng, commands: Pool, outcomes: Pool): Buffer {
  if (prng.chance(0.75)) return Buffer.concat([Buffer.from([0]), commands.draw(prng)]);
  return Buffer.concat([Buffer.from([prng.between(1, OPERATIONS.length)]), outcomes.draw(prng)]);
}

function feed(input: Buffer): Verdict {
  const bytes = new Uint8Array(input.subarray(1));
  const operation = OPERATIONS[(input[0] ?? 0) - 1];
  try {
    return operation === undefined ? feedPayload(bytes) : feedOutcome(bytes, operation);
  } catch (error) {
    if (error instanceof MalformedBytes) return refused(error.message);
    throw error;
  }
}

function feedPayload(bytes: Uint8Array): Verdict {
  const decoded = decodePayload(bytes);
  const invalid = decoded.items.find((item) => item.kind === "invalid");
  if (invalid !== undefined) {
    applyPayload(new MemoryTable(), decoded, LIMITS);
    return refused(invalid.reason);
  }
  const payload = decodeValid(bytes);
  const encoded = encodePayload(payload);
  const again = decodePayload(encoded);
  demand(
    isDeepStrictEqual(again, payload),
    "round trip: a payload is another one after encoding and decoding",
  );
  // The node that decoded the payload and one that received it re-encoded must reach the same state.
  const states = [payload, again].map((one) => {
    const table = new MemoryTable();
    applyPayload(table, one, LIMITS);
    return table.totals();
  });
  demand(
    isDeepStrictEqual(states[0], states[1]),
    "apply: two nodes come to another state by the same payload",
  );
  return accepted(`payload of ${payload.items[0]?.kind ?? "nothing"}`);
}

function feedOutcome(bytes: Uint8Array, operation: Operation): Verdict {
  const outcome = decodeOutcome(bytes, operation);
  const again = decodeOutcome(encodeOutcome(outcome, operation), operation);
  demand(
    isDeepStrictEqual(again, outcome),
    "round trip: an outcome is another one after encoding and decoding",
  );
  return accepted(`outcome ${outcome.kind}`);
}
