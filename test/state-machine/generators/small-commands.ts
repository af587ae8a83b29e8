/** Random changes that turn a few keys from counters into strings and hashes, and back. */

import { INT64_MAX, type Prng } from "../../../src/base/index.ts";
import type { Change, Operation } from "../../../src/state-machine/index.ts";
import { toSmall } from "../model/naive-small.ts";

export const SMALL_KEYS = ["v1", "v2", "v3"] as const;

const TEXTS = ["", "text", "007", "1.5", "-0.25", "\xff\0", "x".repeat(2_500)];
const FLOATS = ["0.25", "0.5", "-0.75", "1", "-1.5", "none"];
const NAMES = ["a", "b", "\xfe"];

function smallChange(prng: Prng): Change {
  const key = prng.pick(SMALL_KEYS);
  const name = prng.pick(NAMES);
  const text = prng.pick(TEXTS);
  const accepts = prng.chance(0.8) ? { accepts: prng.pick(["strings", "all", "all"] as const) } : {};
  const expiry = { afterMs: prng.between(1, 600) };
  const options = {
    ...accepts,
    ...prng.pick([{}, {}, { expiry }, { keepExpiry: true as const }]),
    ...(prng.chance(0.2) && { ifRevision: prng.pick([0, "any"] as const) }),
  };
  return prng.pick<Change>([
    { kind: "setSmall", key, small: toSmall(prng.chance(0.7) ? text : [[name, text]]), ...options },
    { kind: "set", key, value: BigInt(prng.between(0, 2)), ...options },
    { kind: "addFloat", key, by: prng.pick(FLOATS) },
    { kind: "setFields", key, pairs: [name, text, prng.pick(NAMES), prng.pick(["3", ...TEXTS])] },
    { kind: "setFields", key, pairs: [name, `${INT64_MAX}`], ifAbsent: true },
    { kind: "deleteFields", key, names: [name, prng.pick(NAMES)] },
    { kind: "addToField", key, name, by: BigInt(prng.between(-2, 2)) },
    { kind: "addToField", key, name, by: prng.pick(FLOATS) },
    { kind: "add", key, by: 1n },
    { kind: "add", key, by: 1n, once: name, ...(prng.chance(0.5) && { expiry: { ...expiry, holds: true } }) },
    { kind: "resolveHold", key, id: name, confirms: false },
    { kind: "expire", key, expiry: prng.chance(0.7) ? expiry : undefined, ...accepts },
    { kind: "delete", key, ...accepts },
  ]);
}

export function smallOperation(prng: Prng): Operation {
  if (prng.chance(0.9)) return smallChange(prng);
  return { kind: "batch", changes: [smallChange(prng), smallChange(prng)] };
}
