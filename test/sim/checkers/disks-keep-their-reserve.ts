/**
 * No leader proposes a write that adds data into its reserve, and no node fills its disk with commands, however long ago
 * it measured the disk. Once all disks have room again, no node still takes its disk for full.
 */

import { decodePayload, type Operation } from "../../../src/state-machine/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

const INVARIANT = "disks keep their reserve";

/** A leader leaves this much space free, and a follower half of it. */
export const FLOOR_BYTES = 1_048_576;
/** Entries without commands are always stored, and may be written together with commands. */
const SLACK_BYTES = 2_000;

interface Disks {
  readonly reserveBytes: number;
  /** The real free space, after the node's latest write. */
  readonly freeBytes: (node: SimNode) => number;
}

export function disksKeepTheirReserve({ reserveBytes, freeBytes }: Disks): Partial<Observer> {
  function expectFree(node: SimNode, bytes: number, what: string): void {
    if (freeBytes(node) + SLACK_BYTES >= bytes) return;
    throw new Violation(INVARIANT, `${node.id} ${what}, which leaves ${freeBytes(node)} of ${bytes} bytes`);
  }

  return {
    acted(node, { write, trace }) {
      const last = write?.append.findLast((entry) => entry.kind === "command");
      if (last === undefined) return;
      if (!trace.some(({ kind }) => kind === "entry")) {
        const hasOnlyCommands = write?.append.every(({ kind }) => kind === "command");
        return expectFree(node, hasOnlyCommands ? FLOOR_BYTES / 2 : 0, "stores commands");
      }
      expectFree(node, FLOOR_BYTES, "proposes an entry");
      const { items } = decodePayload(last.data);
      if (
        items.some(
          (item) => item.kind === "run" || (item.kind === "command" && grows(item.command.operation)),
        )
      )
        expectFree(node, reserveBytes, "proposes a write that adds data");
    },
    ended(nodes) {
      for (const { id, reducer } of nodes) {
        const level = reducer?.diskSpace?.level ?? "ok";
        if (level !== "ok") throw new Violation(INVARIANT, `${id} has room, but takes its disk for ${level}`);
      }
    },
  };
}

function grows(operation: Operation): boolean {
  if (operation.kind === "list") return operation.operations.some(grows);
  if (operation.kind === "batch") return operation.changes.some(grows);
  return operation.kind === "add" || operation.kind === "set";
}
