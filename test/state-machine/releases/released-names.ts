/** Adds the names that the releases have for renamed fields, for tests that pass objects instead of bytes to a release. */

import type { Command, Payload } from "../../../src/state-machine/index.ts";

export function toReleasedCommand(command: Command): Command {
  const { operation } = command;
  if (operation.kind !== "grant") return command;
  return { ...command, operation: Object.assign({ rebills: operation.clawsBack }, operation) };
}

export function toReleasedPayload(payload: Payload): Payload {
  const items = payload.items.map((item) =>
    item.kind === "command" ? { ...item, command: toReleasedCommand(item.command) } : item,
  );
  return Object.assign({ budget: payload.workLimit }, payload, { items });
}
