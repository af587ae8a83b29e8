/** Runs real scripts on a node in memory, with the engine in the test's own thread. */

import { defined } from "../../../src/base/index.ts";
import { assertCounters, toRows } from "../../../src/node/scripts/keys.ts";
import type { NodeService, ScriptEngine, ScriptJob, ScriptResult } from "../../../src/node/service/index.ts";
import type { Change, CounterRow } from "../../../src/state-machine/index.ts";

type Node = Pick<NodeService, "read" | "writeNow"> & { readonly time: number };

/** The engine runs one round at a time, so all nodes of a test file share one queue. */
let queue: Promise<unknown> = Promise.resolve();
let engine: ScriptEngine | undefined;

export function runInMemory(node: Node, job: ScriptJob): Promise<ScriptResult> {
  const result = queue.then(() => run(node, job));
  queue = result.catch(() => undefined);
  return result;
}

async function run(
  node: Node,
  { keys: declared, request, seed, isReadOnly }: ScriptJob,
): Promise<ScriptResult> {
  engine ??= new (await import("../../../src/redis/scripting/engine.ts")).LuaScriptEngine();
  const keys = new Set(declared);
  for (;;) {
    const { time } = node;
    const counters: CounterRow[] = [];
    for (const key of keys) {
      const read = await node.read({ kind: "getMany", keys: [key], withIds: true }, "stale");
      if (read.kind === "failed") return read;
      assertCounters(read.answer);
      const [row] = toRows([key], read.answer);
      const isLive = row !== undefined && (row.expiresAt ?? time + 1) > time;
      counters.push(isLive ? row : { key, value: 0n, revision: 0 });
    }
    const [group] = await engine.run({ time, groups: [{ counters, requests: [request], seeds: [seed] }] });
    const result = defined(group?.jobs[0], "test: the job has a result");
    if (result.kind === "needsKeys") for (const key of result.keys) keys.add(key);
    if (result.kind !== "ran") continue;
    if (isReadOnly || (await commit(node, group?.changes ?? [], counters))) return result;
  }
}

async function commit(node: Node, operations: readonly Change[], rows: CounterRow[]): Promise<boolean> {
  const watched = rows.map(({ key, revision }) => ({ key, revision }));
  const result = await node.writeNow([{ operation: { kind: "list", operations, watched } }]);
  const outcome = result.kind === "applied" ? result.outcomes[0] : undefined;
  if (outcome?.kind !== "command") throw new Error("test: the effects of a script were not applied");
  return outcome.outcome.kind === "done";
}
