/** `raftally webhook`: the URLs to which the leader posts notices and closed periods. */

import { formatTimeSpan } from "../../base/index.ts";
import { printExact, type WebhookSecret } from "../../client/index.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  type CommandGroup,
  command,
  createClient,
  EXIT,
  explainingErrors,
  optional,
  printable,
  SHARED,
  type Terminal,
  table,
  text,
  USUAL_EXITS,
  WRITE_EXITS,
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
/** A change of a webhook cannot be retried safely, so these commands wait longer for the response. */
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
      help: "Name the webhook. The default is default.",
      read: text,
    }),
    webhookFrom: optional("from", {
      placeholder: "TIMESTAMP",
      help: "Send the notices from this time on, and the periods that end after it. The default is now.",
      read: text,
    }),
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
    const { webhookName: name, webhookFrom: from, json } = parsed.values;
    return explainingErrors(parsed, terminal, "add the webhook", async () => {
      const added = await createClient(parsed.values).webhooks.add(url, { name, from });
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
  about: ["The lag is the age of the oldest message that is being sent or is parked for a later retry."],
  positionals: [],
  unflagged: ["url"],
  options: OPTIONS,
  examples: [{ description: "check that invoices arrive", line: "raftally webhook list" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "list the webhooks", async () => {
      const webhooks = await createClient(parsed.values).webhooks.list();
      const columns = ["name", "state", "lag", "parked", "last error", "URL"].map((title) => ({ title }));
      const rows = webhooks.map(({ name, state, lagMs, parked, lastError, lastErrorAt, url }) => [
        name,
        state,
        lagMs === 0 ? "none" : formatTimeSpan(lagMs),
        `${parked}`,
        lastError === undefined ? "" : `${lastError} at ${lastErrorAt}`,
        printable(url),
      ]);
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
  about: ["The previous secret also signs for 24 hours. If it has leaked, rotate twice."],
  positionals: ["NAME"],
  options: OPTIONS,
  defaults: DEFAULTS,
  examples: [{ description: "replace the secret", line: "raftally webhook rotate default" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `rotate the secret of ${name}`, async () => {
      const rotated = await createClient(parsed.values).webhooks.rotate(name);
      return printSecret(
        rotated,
        parsed.values.json,
        "the previous secret also signs for 24 hours",
        terminal,
      );
    });
  },
});

const remove = command({
  name: "webhook remove",
  aliases: ["webhook rm", "webhook delete"],
  summary: "remove a webhook",
  about: ["Its pending and parked messages are not delivered."],
  positionals: ["NAME"],
  options: OPTIONS,
  defaults: DEFAULTS,
  examples: [{ description: "stop sending", line: "raftally webhook remove default" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `remove the webhook ${name}`, async () => {
      await createClient(parsed.values).webhooks.remove(name);
      terminal.out(parsed.values.json ? printExact({ removed: name }) : `${name} was removed.`);
      return EXIT.done;
    });
  },
});

export const WEBHOOK_COMMANDS: readonly Command[] = [add, list, rotate, remove];
