/** `raftally webhook`: the URLs to which the leader posts notices and closed periods. */

import { countOf, formatTimeSpan, WEBHOOK_CONCURRENCY_MAX } from "../../base/index.ts";
import { printExact, type Webhook, type WebhookRemoved, type WebhookSecret } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  type CommandGroup,
  command,
  createClient,
  EXIT,
  explainingErrors,
  grouping,
  optional,
  printable,
  SHARED,
  type Terminal,
  table,
  text,
  USUAL_EXITS,
  WRITE_EXITS,
  wholeNumber,
} from "../shared/index.ts";

export const WEBHOOK_GROUP: CommandGroup = {
  name: "webhook",
  summary: "send notices and closed periods to your application",
  about: [
    "The leader posts each notice, and each period that closes, to every webhook, at least once.",
    "These commands need the cluster secret, or a token with the operate permission.",
  ],
};

const OPTIONS = { data: SHARED.data, ...CLIENT_OPTIONS };
const webhookConcurrency = optional("concurrency", {
  placeholder: "N",
  help: "Post up to N closed periods at once. A new webhook has 1. Notices keep their order.",
  read: wholeNumber(1, WEBHOOK_CONCURRENCY_MAX),
});
const webhookGrouping = optional("group-by", {
  placeholder: "WHAT",
  help: "Divide each closed period into parts by label, as a new webhook does, or by labels.NAME.",
  read: grouping("label"),
});
/** Adding or removing a webhook cannot be retried safely, so these commands wait longer for the response. */
const DEFAULTS = { timeout: "30s" } as const;

function printSecret(result: WebhookSecret, json: boolean, note: string, terminal: Terminal): number {
  terminal.out(json ? printExact(result) : result.secret);
  if (json) return EXIT.done;
  terminal.error(`(${note}; the secret is not shown again)`);
  for (const { detail } of result.warnings ?? []) terminal.error(`warning: ${detail}`);
  return EXIT.done;
}

const add = command({
  name: "webhook add",
  aliases: ["webhook create"],
  summary: "register a URL and print its signing secret",
  about: ["Prints only the secret on standard output, so that a script can capture it."],
  positionals: ["RECEIVER_URL"],
  options: {
    webhookName: optional("name", {
      placeholder: "NAME",
      help: `The webhook's name. Without this option, the name is "default".`,
      read: text,
    }),
    webhookFrom: optional("from", {
      placeholder: "TIMESTAMP",
      help: "Send the notices from this time on, and the periods that end after it. The default is now. Required while an ended period is still open.",
      read: text,
    }),
    webhookConcurrency,
    groupBy: webhookGrouping,
    reason: SHARED.reason,
    ...OPTIONS,
  },
  defaults: DEFAULTS,
  examples: [
    {
      description: "send invoices to an application",
      line: "raftally webhook add http://127.0.0.1:8080/raftally",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [url = ""] = parsed.positionals;
    const { webhookName: name, webhookFrom: from, webhookConcurrency: concurrency, json } = parsed.values;
    return explainingErrors(parsed, terminal, "add the webhook", async () => {
      const added = await createClient(parsed.values).webhooks.add(url, {
        name,
        from,
        concurrency,
        groupBy: parsed.values.groupBy,
        reason: parsed.values.reason,
      });
      return printSecret(
        added,
        json,
        `${added.name} gets the periods that end after ${added.from}`,
        terminal,
      );
    });
  },
});

const list = command({
  name: "webhook list",
  aliases: ["webhook ls"],
  summary: "list the webhooks with their lag and last error",
  about: [
    "The lag is the age of the oldest message that is being sent or is parked, or of the last complete search for closed periods.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: OPTIONS,
  examples: [{ description: "check that invoices arrive", line: "raftally webhook list" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "list the webhooks", async () => {
      const webhooks = await createClient(parsed.values).webhooks.list();
      const parts = webhooks.some(({ groupBy = "label" }) => groupBy !== "label") ? ["parts"] : [];
      const titles = ["name", "state", "lag", "parked", "concurrency", ...parts, "last error", "URL"];
      const columns = titles.map((title) => ({ title }));
      const rows = webhooks.map(
        ({ name, state, lagMs, parked, concurrency = 1, groupBy = "label", lastError, lastErrorAt, url }) => [
          name,
          state,
          lagMs === 0 ? "none" : formatTimeSpan(lagMs),
          `${parked}`,
          `${concurrency}`,
          ...parts.map(() => groupBy),
          lastError === undefined ? "" : `${lastError} at ${lastErrorAt}`,
          printable(url),
        ],
      );
      if (parsed.values.json) for (const webhook of webhooks) terminal.out(printExact(webhook));
      else if (rows.length === 0) terminal.error("There are no webhooks. Add one with raftally webhook add.");
      else for (const line of table(columns, rows)) terminal.out(line);
      return EXIT.done;
    });
  },
});

const rotate = command({
  name: "webhook rotate",
  summary: "give a webhook a new signing secret and print it",
  about: [
    "For 24 hours, messages are also signed with the previous secret. If that secret has leaked, rotate twice.",
  ],
  positionals: ["NAME"],
  options: { reason: SHARED.reason, ...OPTIONS },
  defaults: DEFAULTS,
  examples: [{ description: "replace the secret", line: "raftally webhook rotate default" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `rotate the secret of ${name}`, async () => {
      const rotated = await createClient(parsed.values).webhooks.rotate(name, {
        reason: parsed.values.reason,
      });
      return printSecret(
        rotated,
        parsed.values.json,
        "the previous secret also signs for 24 hours",
        terminal,
      );
    });
  },
});

function formatRetry({ name, url, parked }: Webhook): string {
  return `${name} now sends ${parked > 0 ? `${countOf(parked, "parked message")} ` : ""}to ${printable(url)}`;
}

const update = command({
  name: "webhook update",
  summary: "change the URL, the concurrency or the parts of a webhook",
  about: ["The webhook keeps its position and its secret, and sends its parked messages at once."],
  positionals: ["NAME", "[RECEIVER_URL]"],
  options: { webhookConcurrency, groupBy: webhookGrouping, reason: SHARED.reason, ...OPTIONS },
  defaults: DEFAULTS,
  examples: [
    {
      description: "correct the URL",
      line: "raftally webhook update default http://127.0.0.1:8081/raftally",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = "", url] = parsed.positionals;
    const { webhookConcurrency: concurrency, groupBy } = parsed.values;
    return explainingErrors(parsed, terminal, `update the webhook ${name}`, async () => {
      const webhook = await createClient(parsed.values).webhooks.update(
        name,
        { url, concurrency, groupBy },
        { reason: parsed.values.reason },
      );
      terminal.out(parsed.values.json ? printExact(webhook) : formatRetry(webhook));
      return EXIT.done;
    });
  },
});

const retry = command({
  name: "webhook retry",
  summary: "send the parked messages of a webhook now",
  about: ["Does not wait for the receiver. raftally webhook list shows the result."],
  positionals: ["NAME"],
  options: { reason: SHARED.reason, ...OPTIONS },
  defaults: DEFAULTS,
  examples: [
    { description: "continue after you have fixed the receiver", line: "raftally webhook retry default" },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `retry the webhook ${name}`, async () => {
      const webhook = await createClient(parsed.values).webhooks.retry(name, {
        reason: parsed.values.reason,
      });
      terminal.out(parsed.values.json ? printExact(webhook) : formatRetry(webhook));
      return EXIT.done;
    });
  },
});

function printRemoval({ removed, undelivered }: WebhookRemoved, terminal: Terminal): void {
  terminal.out(`${removed} was removed.`);
  if (undelivered === undefined) return;
  const { notices, periods, complete, from } = undelivered;
  terminal.error(
    `Undelivered: ${complete ? "" : "at least "}${countOf(notices, "notice")} and ${countOf(periods, "closed period")}.`,
  );
  terminal.error(
    `To continue without a loss: raftally webhook add RECEIVER_URL --name ${removed} --from ${from}`,
  );
}

const remove = command({
  name: "webhook remove",
  aliases: ["webhook rm", "webhook delete"],
  summary: "remove a webhook",
  about: [
    "Prints how many messages were undelivered, and the --from with which a new webhook gets them.",
    "To change only the URL, use raftally webhook update.",
  ],
  positionals: ["NAME"],
  options: { reason: SHARED.reason, ...OPTIONS },
  defaults: DEFAULTS,
  examples: [{ description: "stop sending", line: "raftally webhook remove default" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `remove the webhook ${name}`, async () => {
      const result = await createClient(parsed.values).webhooks.removeWithReport(name, {
        reason: parsed.values.reason,
      });
      if (parsed.values.json) terminal.out(printExact(result));
      else printRemoval(result, terminal);
      return EXIT.done;
    });
  },
});

export const WEBHOOK_COMMANDS: readonly Command[] = [add, list, update, retry, rotate, remove];
