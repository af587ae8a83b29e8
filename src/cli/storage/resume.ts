/** `raftally resume`: ends the pause that follows a restore or a recovery. */

import { setTimeout as sleep } from "node:timers/promises";
import { PAGE_MAX } from "../../base/index.ts";
import {
  BadResponse,
  NodeClient,
  NoResponse,
  printExact,
  type RaftallyClient,
  Refused,
} from "../../client/index.ts";
import { PROPAGATION_MS } from "../access/tokens.ts";
import { confirm } from "../confirm.ts";
import type { RESUME_OPTIONS } from "../lazy-options.ts";
import {
  commandFailure,
  createClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  type Terminal,
  wrap,
} from "../shared/index.ts";

/** The writes that were lost are unknown, so the list is the same for every cluster. */
const CHECKLIST: readonly string[] = [
  "Sequences: set each counter of order or invoice numbers above the highest number ever issued.",
  "Stock: correct the counters for what was sold or received since.",
  "Holds and slots: those that were open then are held again until they expire. raftally holds KEY lists them. " +
    "For a concurrency limit, KEY is POLICY:SUBJECT:slots, and raftally limit POLICY SUBJECT --event ID --release frees one slot.",
  "Billing: send the subscriptions and grants since then again, and then the usage, with its original IDs and times.",
  "Erasures: repeat those since then after the resume, because an erasure waits for undelivered invoices.",
];

/** The state that a resume puts back into use. */
type Review = {
  readonly restoredFrom: string;
  readonly tokens: readonly string[];
  readonly webhooks: readonly string[];
  readonly closedPolicies: readonly string[];
};

export function resume(parsed: ParsedBy<typeof RESUME_OPTIONS>, terminal: Terminal): Promise<number> {
  const { token, timeout: timeoutMs, yes, json } = parsed.values;
  return explainingErrors(parsed, terminal, "resume", async () => {
    const client = createClient(parsed.values);
    // This read is linearizable. Before it, a node that is starting or joining may not know of the pause.
    const policies = await client.policies.list();
    const node = new NodeClient((await client.status()).url, { token });
    const { status, date } = await node.status({ timeoutMs }).catch(explainFailure);
    if (status.paused === undefined) {
      terminal.out(json ? printExact({ resumed: false }) : "The cluster is not paused. Nothing was changed.");
      return EXIT.done;
    }
    const { restoredFrom } = status.paused;
    const closedTo = new Date((date ? Date.parse(date) : Date.now()) - (status.clockAheadMs ?? 0));
    const closedPolicies: string[] = [];
    for (const { name, per } of policies)
      if (per !== undefined && (await hasClosedPeriod(client, name, restoredFrom, closedTo)))
        closedPolicies.push(name);
    const tokens = (await client.tokens()).tokens.map(({ name }) => name);
    const webhooks = (await client.webhooks.list()).map(({ name }) => name);
    const review = { restoredFrom, tokens, webhooks, closedPolicies };
    if (!json || !yes) for (const line of formatReview(review)) terminal.error(line);
    if (!yes && !(await confirm(terminal, "resume", "The cluster is still paused."))) return EXIT.refused;
    await node.resume({ timeoutMs }).catch(explainFailure);
    await sleep(PROPAGATION_MS);
    terminal.out(
      json
        ? printExact({ resumed: true, ...review, checklist: CHECKLIST })
        : "The cluster serves its clients and sends webhooks.",
    );
    return EXIT.done;
  });
}

function explainFailure(error: unknown): never {
  if (!(error instanceof BadResponse || error instanceof NoResponse)) throw error;
  throw commandFailure("The cluster may still be paused.", error.message, "the same command again");
}

async function hasClosedPeriod(
  client: RaftallyClient,
  policy: string,
  closedFrom: string,
  closedTo: Date,
): Promise<boolean> {
  let cursor: string | undefined;
  try {
    do {
      const page = await client.usage.page({ policy, closedFrom, closedTo, cursor, limit: PAGE_MAX });
      if (page.usage.length > 0 || page.warnings?.some(({ code }) => code === "PERIODS_EXPIRED")) return true;
      cursor = page.cursor;
    } while (cursor !== undefined);
  } catch (error) {
    // The periods of this policy never close, or the cluster time has not passed `closedFrom`.
    if (!(error instanceof Refused && error.code === "INVALID_QUERY")) throw error;
  }
  return false;
}

function formatReview({ restoredFrom, tokens, webhooks, closedPolicies }: Review): readonly string[] {
  const named = (names: readonly string[], title: string, advice: string): readonly string[] =>
    names.length === 0 ? [`${title}: none.`] : wrap(`${title}: ${printable(names.join(", "))}. ${advice}`, 0);
  return [
    `The cluster is paused, and lacks the writes since ${restoredFrom}.`,
    "",
    ...named(tokens, "API tokens", "Revoke again those that you have revoked since."),
    ...named(webhooks, "Webhooks", "Rotate again the secrets that you have rotated since."),
    ...named(
      closedPolicies,
      "Policies with periods that have closed since",
      "A closed period takes no more usage, so its invoice can be short. Compare your own records with " +
        `raftally usage POLICY --closed-from ${restoredFrom}`,
    ),
    "",
    "Checklist:",
    ...CHECKLIST.flatMap((item) => wrap(item, 4).map((line, at) => (at === 0 ? `  - ${line.trim()}` : line))),
    "",
  ];
}
