/**
 * Hashes an operation, to tell a retry from a different request with the same idempotency key. Fingerprints are
 * replicated state, so the string literals in this file must never change.
 */

import { type Hash52, hash52 } from "../base/index.ts";
import { addParts } from "./add.ts";
import { changesOf } from "./codec.ts";
import { expiryParts } from "./expiry.ts";
import type { Change, OpenSession, Operation, PeriodChoice } from "./types.ts";

export function fingerprintOf(operation: Operation): Hash52 {
  if (operation.kind === "openSession") return hash52([operation.kind]);
  return hash52(operationParts(operation));
}

function operationParts(operation: Exclude<Operation, OpenSession>): (number | string)[] {
  if (operation.kind === "read") return ["look", operation.key];
  if (operation.kind === "resetClock") return [operation.kind];
  if (operation.kind === "setting") {
    const { name, value, ifAbsent } = operation;
    return [
      "setting",
      name,
      ...(value === undefined ? ["gone"] : ["text", value]),
      ifAbsent === true ? "new" : "any",
    ];
  }
  if (operation.kind === "batch") return [operation.kind, ...changesOf(operation).flatMap(changeParts)];
  if (operation.kind !== "list") return changeParts(operation);
  const { operations, watched = [] } = operation;
  const revisions = watched.flatMap(({ key, revision }) => [key, revision]);
  const listed = operations.flatMap((one) => {
    const parts = operationParts(one);
    return [parts.length, ...parts];
  });
  return ["list", watched.length, ...revisions, ...listed];
}

/**
 * The values to hash for one change. Each change starts with a word that tells its kind and form, so that different lists of
 * changes never produce the same sequence.
 */
function changeParts(change: Change): (number | string)[] {
  switch (change.kind) {
    case "add":
      return addParts(change);
    case "set": {
      const parts = ["set", change.key, change.value.toString(), change.ifRevision ?? "none"];
      if (change.expiry === undefined && change.keepExpiry !== true) return parts;
      return ["ending", ...parts, ...expiryParts(change.expiry), change.keepExpiry === true ? "kept" : "new"];
    }
    case "expire":
      return [
        "end",
        change.key,
        ...expiryParts(change.expiry),
        change.ifRevision ?? "none",
        ...(change.ifExpiry === undefined ? [] : [change.ifExpiry]),
      ];
    case "resolveHold": {
      const parts = ["settle", change.key, change.id, change.confirms ? "kept" : "given back"];
      if (change.by === undefined && change.per === undefined) return parts;
      return ["extended", ...parts, `${change.by ?? "all"}`, ...periodParts(change)];
    }
    case "resizeHold": {
      const { key, id, by, min = "none", max = "none", expiry } = change;
      return ["resize", key, id, `${by}`, `${min}`, `${max}`, ...expiryParts(expiry), ...periodParts(change)];
    }
    case "delete":
      return ["delete", change.key, change.ifRevision ?? "none"];
  }
}

function periodParts({ per = "", at }: PeriodChoice): (number | string)[] {
  return [per, at ?? "now"];
}
