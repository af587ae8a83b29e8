/** Records a batch of imported events. */

import { defined } from "../../../base/index.ts";
import { NotBilled, type RaftallyClient } from "../../../client/index.ts";
import { toParts } from "../records/batches.ts";
import { finishAll } from "../records/concurrency.ts";
import type { Written } from "../records/import.ts";
import type { ImportedEvent } from "./events.ts";
import { withListedLabels } from "./labels.ts";
import { hasEqualEvent, type Target } from "./probe.ts";

/**
 * The checks of other callers wait while a node applies a request, and each subject that is not cached takes several reads from SQLite.
 * Further events of a subject cost little, so they cause no further request, which would count under `--rate-limit`.
 */
const REQUEST_SUBJECTS = 125;

/**
 * Sends the batch as concurrent requests, so that it takes one round trip. The node's bulk queue lets checks pass between
 * them. All events of a subject are in one request, so they keep their order.
 */
export async function recordBatch(
  client: RaftallyClient,
  target: Target,
  batch: readonly ImportedEvent[],
  onImported: (rows: number) => void,
): Promise<readonly Written[]> {
  const written = new Map<ImportedEvent, Written | undefined>();
  const requests = toParts(batch, ({ subject }) => subject, REQUEST_SUBJECTS).map(async (part) => {
    const results = await record(client, target, part);
    onImported(results.filter((result) => result === "imported").length);
    for (const [index, item] of part.entries()) written.set(item, results[index]);
    const doubtful = part.filter(
      ({ labels }, index) => labels !== undefined && typeof results[index] === "object",
    );
    await finishAll(
      doubtful.map(async (item) => {
        if (await hasEqualEvent(client, target, item)) written.set(item, "existing");
      }),
    );
  });
  await finishAll(requests);
  return batch.map((item) => defined(written.get(item), "import: each event has a result"));
}

async function record(
  client: RaftallyClient,
  { policy, listedLabels }: Target,
  batch: readonly ImportedEvent[],
): Promise<readonly Written[]> {
  const events = batch.map(({ subject, event, by, at, label, labels }) => ({
    policy,
    subject,
    event,
    by,
    at: new Date(at),
    label,
    labels: withListedLabels(listedLabels, labels),
  }));
  const results = await client.usage.record(events).catch((error: unknown) => {
    if (error instanceof NotBilled) return error.results;
    throw error;
  });
  return results.map(({ status, detail = status }) =>
    status === "counted" ? "imported" : status === "duplicate" ? "existing" : { refusal: detail },
  );
}
