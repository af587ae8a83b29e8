/** `raftally resume`: ends the pause that follows a restore or a recovery. */

import { setTimeout as sleep } from "node:timers/promises";
import { countOf } from "../../base/index.ts";
import { BadResponse, NodeClient, NoResponse, printExact, type StatusReport } from "../../client/index.ts";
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
import { findClosedPolicies } from "./closed-periods.ts";

/** The lost writes are unknown, and even an archived log can end days before its cluster, so every cluster gets the whole list. */
const CHECKLIST: readonly string[] = [
  "Sequences: set each counter of order or invoice numbers above the highest number ever issued.",
  "Writes: send those since then again, in the order of their times, with their original IDs and times.",
  "Access: repeat any revocation of a token, or rotation of a webhook's secret, since then.",
  "Stock: correct the counters for what was sold or received since.",
  "Holds and slots: those that were open then are held again until they expire. raftally holds KEY lists them. " +
    "For a concurrency limit, KEY is POLICY:SUBJECT:slots, and raftally limit POLICY SUBJECT --event ID --release frees one slot.",
  "Billing: send the subscriptions, grants and usage since then again, in the order of their times, with their original IDs and times.",
  "Budgets: set or delete those again that were changed since. Usage that you send again counts in them only with its labels.",
  "Erasures: repeat those since then after the resume, because an erasure waits for undelivered invoices.",
];

type Pause = NonNullable<StatusReport["paused"]>;

/** The state that a resume puts back into use. */
type Review = Pause & {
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
    const closedPolicies = await findClosedPolicies(client, policies, {
      from: Date.parse(status.paused.restoredFrom),
      to: (date ? Date.parse(date) : Date.now()) - (status.clockAheadMs ?? 0),
    });
    const tokens = (await client.tokens()).tokens.map(({ name }) => name);
    const webhooks = (await client.webhooks.list()).map(({ name }) => name);
    const review = { ...status.paused, tokens, webhooks, closedPolicies };
    if (!json || !yes) for (const line of formatReview(review)) terminal.error(line);
    if (!yes && !(await confirm(terminal, "resume", "The cluster is still paused."))) return EXIT.refused;
    await node.resume({ timeoutMs, reason: parsed.values.reason }).catch(explainFailure);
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

function undoneLines({ undone }: Pause): readonly string[] {
  if (undone === undefined) return [];
  const revocations = undone.revocations === 0 ? "" : ` and ${countOf(undone.revocations, "revocation")}`;
  return [`The restore has undone ${countOf(undone.erasures, "erasure")}${revocations}.`];
}

function formatReview(review: Review): readonly string[] {
  const { restoredFrom, tokens, webhooks, closedPolicies } = review;
  const named = (names: readonly string[], title: string, advice: string): readonly string[] =>
    names.length === 0 ? [`${title}: none.`] : wrap(`${title}: ${printable(names.join(", "))}. ${advice}`, 0);
  const findings = [
    ...named(tokens, "API tokens", "Revoke again those that you have revoked since."),
    ...named(webhooks, "Webhooks", "Rotate again the secrets that you have rotated since."),
    ...named(
      closedPolicies,
      "Policies with periods that have closed since",
      "A closed period takes no more usage, so its invoice can be short or missing. Compare your own records with " +
        `raftally usage POLICY --closed-from ${restoredFrom}`,
    ),
  ];
  return [
    `The cluster is paused, and lacks the writes since ${restoredFrom}.`,
    ...undoneLines(review),
    "",
    ...findings,
    "",
    "Checklist:",
    ...CHECKLIST.flatMap((item) => wrap(item, 4).map((line, at) => (at === 0 ? `  - ${line.trim()}` : line))),
    "",
  ];
}
