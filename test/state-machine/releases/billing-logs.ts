/** Records the log entries of the API's billing tests, once for all releases. */

import { vi } from "vitest";
import { decodePayload, type Item, type Operation, type Payload } from "../../../src/state-machine/index.ts";
import { LATE_RAISE_STORIES, runStory } from "../../api/billing/late-raise-stories.ts";
import { LATE_WEBHOOK_STORIES } from "../../api/billing/late-webhook-stories.ts";
import { runCreditJourneys } from "../../api/journeys/credit-journey.ts";
import { runJourneys } from "../../api/journeys/journey.ts";
import { CreditBench } from "../../api/kits/credit-kit.ts";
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

/**
 * A subject records `events` events, and then gets an upgrade that has begun a new period near its first event.
 * @param others - how many events of other subjects follow each of these events.
 */
export async function recordBusySubject(events: number, others: number): Promise<Payload[]> {
  const api = new CreditBench();
  const payloads: Payload[] = [];
  api.service.onEntry = (data) => payloads.push(decodePayload(data.slice()) as Payload);
  await api.put("tokens", { max: 100, per: "month" });
  for (const [name, max] of Object.entries({ small: 100, large: 10 * events }))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  await api.ok("PATCH", "/v1/subjects/acme", { plan: "small" });
  await api.grant("order", events);
  const asOf = new Date(api.service.time + 2_500).toISOString();
  for (let serial = 0; serial < events * (1 + others);) {
    api.service.time += 1_000;
    const list = Array.from({ length: 170 }, () => {
      const subject = serial % (1 + others) === 0 ? "acme" : `other-${serial % 97}`;
      return { policy: "tokens", subject, by: 1 + (serial % 7), event: `${serial++}`.padStart(36, "0") };
    });
    await api.ok("POST", "/v1/usage", { events: list });
  }
  await api.ok("PATCH", "/v1/subjects/acme", { plan: "large", anchor: asOf, newPeriod: true, asOf });
  return payloads;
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
