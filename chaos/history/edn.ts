/** Writes histories in the format of Jepsen, one EDN map per line, for Knossos, Elle, Porcupine and others. */

import type { HistoryLine, Note, Operation } from "./format.ts";

type ClientLine = Exclude<HistoryLine, Note>;

/**
 * Converts one line of a history to an EDN map.
 *
 *     {:index 0, :time 10, :process 0, :type :invoke, :f :add, :value ["visits" [1 nil]]}
 *     {:index 1, :time 40, :process 0, :type :ok, :f :add, :value ["visits" [1 5]], :revision 9, …}
 *
 * The value of an add is `[by result]`. That of a write or a read is the value itself. `nil` stands for an unknown
 * value. Without `key`, each value is paired with its key, as `jepsen.independent` does. With `key`, values stand
 * alone, and the function returns undefined for lines of other counters.
 */
export function toEdn(line: HistoryLine, key?: string): string | undefined {
  if (line.p === "nemesis")
    return map({ ...positionFields(line), ":process": ":nemesis", ...noteFields(line) });
  if (key !== undefined && line.op.key !== key) return undefined;
  const value = formatValue(line);
  return map({
    ...positionFields(line),
    ":process": String(line.p),
    ":type": `:${line.type}`,
    ":f": functionOf(line.op),
    ":value": key === undefined ? `[${text(line.op.key)} ${value}]` : value,
    ...limitFields(line.op),
    ...resultFields(line),
    ...(line.id === undefined ? {} : { ":id": text(line.id) }),
  });
}

type Fields = Readonly<Record<string, string>>;

function map(fields: Fields): string {
  const pairs = Object.entries(fields).map(([name, value]) => `${name} ${value}`);
  return `{${pairs.join(", ")}}`;
}

function positionFields({ i, t }: HistoryLine): Fields {
  return { ":index": String(i), ":time": String(t) };
}

function functionOf(op: Operation): string {
  if (op.f === "read") return op.stale === true ? ":stale-read" : ":read";
  return op.f === "set" ? ":write" : ":add";
}

function formatValue(line: ClientLine): string {
  const result = line.type === "ok" ? line.value : "nil";
  if (line.op.f === "add") return `[${line.op.by} ${result}]`;
  return line.op.f === "set" ? line.op.value : result;
}

function limitFields(op: Operation): Fields {
  if (op.f !== "add") return {};
  return {
    ...(op.min === undefined ? {} : { ":min": op.min }),
    ...(op.max === undefined ? {} : { ":max": op.max }),
  };
}

function resultFields(line: ClientLine): Fields {
  if (line.type === "invoke") return {};
  if (line.type !== "ok") return { ":error": keyword(line.error) };
  const { revision, index, term, node, replayed, changed } = line;
  return {
    ":revision": String(revision),
    ":log-index": String(index),
    ":term": String(term),
    ...(node === undefined ? {} : { ":node": text(node) }),
    ...(replayed === undefined ? {} : { ":replayed": "true" }),
    ...(changed === undefined ? {} : { ":changed": "false" }),
  };
}

function noteFields({ type, f, phase, nodes, detail }: Note): Fields {
  return {
    ":type": `:${type}`,
    ":f": keyword(f),
    ":value": `[${nodes.map(text).join(" ")}]`,
    ":phase": keyword(phase),
    ...(detail === undefined ? {} : { ":detail": text(detail) }),
  };
}

/** `LIMIT_REACHED` is `:limit-reached`. */
function keyword(name: string): string {
  return `:${name.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-")}`;
}

/** EDN uses the same escapes as JSON. */
function text(value: string): string {
  return JSON.stringify(value);
}
