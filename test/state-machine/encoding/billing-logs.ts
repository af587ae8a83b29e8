/** Records the log entries of the API's billing tests, once for all releases. */

import { vi } from "vitest";
import { decodePayload, type Item, type Operation, type Payload } from "../../../src/state-machine/index.ts";
import { LATE_RAISE_STORIES, runStory } from "../../api/billing/late-raise-stories.ts";
import { LATE_WEBHOOK_STORIES } from "../../api/billing/late-webhook-stories.ts";
import { runCreditJourneys } from "../../api/journeys/credit-journey.ts";
import { runJourneys } from "../../api/journeys/journey.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";

/** The entries of one node, from its empty state on. */
export interface Log {
  readonly name: string;
  readonly payloads: readonly Payload[];
}

type Source = readonly [name: string, run: () => Promise<unknown>];

async function record(sources: readonly Source[]): Promise<Log[]> {
  const logs: Log[] = [];
  const { applyEntry } = MemoryService.prototype;
  for (const [name, run] of sources) {
    const nodes = new Map<MemoryService, Payload[]>();
    const spy = vi.spyOn(MemoryService.prototype, "applyEntry").mockImplementation(function (
      this: MemoryService,
      data,
    ) {
      const payloads = nodes.get(this) ?? [];
      nodes.set(this, payloads);
      payloads.push(decodePayload(data.slice()) as Payload);
      return applyEntry.call(this, data);
    });
    // A source's own test reports its failure. Ignoring it here shows whether the comparison alone notices a bug.
    await run().catch(() => undefined);
    spy.mockRestore();
    for (const payloads of nodes.values()) logs.push({ name, payloads });
  }
  return logs;
}

const seeds = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

let journeys: Promise<Log[]> | undefined;
let lateWebhooks: Promise<Log[]> | undefined;

export function recordJourneys(): Promise<Log[]> {
  journeys ??= record([
    ...seeds(2).map((seed): Source => [`journey ${seed}`, () => runJourneys([seed])]),
    ...seeds(16).map((seed): Source => {
      const delivery = seed % 4 === 2 ? "prompt" : "late";
      return [`${delivery} credit journey ${seed}`, () => runCreditJourneys([seed], delivery)];
    }),
  ]);
  return journeys;
}

export function recordLateWebhooks(): Promise<Log[]> {
  lateWebhooks ??= record([
    ...LATE_WEBHOOK_STORIES,
    ...LATE_RAISE_STORIES.map(([, story]): Source => [story, () => runStory(story, "late")]),
  ]);
  return lateWebhooks;
}

/** Drops the options that came with subscriptions, so that an earlier release gets the rest of the command. */
export function withoutSubscriptions(item: Item): Item {
  if (item.kind === "run") return item;
  return { ...item, command: { ...item.command, operation: dropOptions(item.command.operation) } };
}

function dropOptions(operation: Operation): Operation {
  if (operation.kind === "assignment") {
    const { kind, policies, subject, newPeriod, patch } = operation;
    const next = patch.next && { plan: patch.next.plan, from: patch.next.from };
    return { kind, policies, subject, newPeriod, patch: { ...patch, next } };
  }
  if (operation.kind === "plan" && operation.limits !== undefined) {
    const limits = [...operation.limits].map(
      ([name, limit]) => [name, { ...limit, maxOverage: undefined }] as const,
    );
    return { ...operation, limits: new Map(limits) };
  }
  if (operation.kind === "policy" && operation.settings !== undefined)
    return { ...operation, settings: { ...operation.settings, maxOverage: undefined } };
  return operation;
}
