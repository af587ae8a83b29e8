/** `raftally grant`: the prepaid credit of a policy's subjects. */

import { type GrantChange, printExact, type RaftallyClient, type SubjectUsage } from "../../client/index.ts";
import { confirmDeletion } from "../confirm.ts";
import {
  CLIENT_OPTIONS,
  type Command,
  type CommandGroup,
  command,
  createClient,
  displayKey,
  EXIT,
  explainingErrors,
  int64,
  optional,
  printable,
  SHARED,
  table,
  text,
  toggle,
  USUAL_EXITS,
  UsageError,
  WRITE_EXITS,
} from "../shared/index.ts";

export const GRANT_GROUP: CommandGroup = {
  name: "grant",
  summary: "give, list and void prepaid credit",
  about: [
    "A grant gives a subject credit, which pays for usage beyond the limit of a quota, starting with the running period's overage.",
    "Changes need a token with the customers permission, or the cluster secret.",
  ],
};

function formatChange({ changed, id, state, amount, used, rebilled }: GrantChange): string {
  const billed = rebilled ? `; ${rebilled.amount} billed again, ${rebilled.overage} of them as overage` : "";
  return printable(`${changed ? "~" : "="} grant "${id}": ${state}, ${used} of ${amount} spent${billed}`);
}

/** Runs a change, and returns its line of output. */
async function describeChange(
  { policies }: RaftallyClient,
  [policy = "", subject = ""]: readonly string[],
  change: () => Promise<GrantChange>,
  json: boolean,
): Promise<string> {
  if (json) return printExact({ ...(await change()) });
  const before = await policies.subject(policy, subject);
  const line = formatChange(await change());
  // The change is made, so a failed read must not fail the command.
  const after = await policies.subject(policy, subject).catch(() => undefined);
  if (after === undefined) return line;
  const inQuota = ({ quotaRemaining, remaining }: SubjectUsage): bigint => quotaRemaining ?? remaining;
  const cap = after.quotaRemaining === undefined ? "" : `, but only ${after.remaining} in the budget total`;
  return line + printable(`; ${subject} had ${inQuota(before)} left, and now has ${inQuota(after)}${cap}`);
}

const add = command({
  name: "grant add",
  aliases: ["grant create", "grant put"],
  summary: "give a subject credit, once for each ID",
  about: [
    "ID is any text, such as the number of an order or a ticket. Repeating the command changes nothing.",
  ],
  positionals: ["POLICY", "SUBJECT", "ID"],
  unflagged: ["amount"],
  options: {
    amount: optional("amount", { placeholder: "AMOUNT", help: "The amount of credit.", read: int64 }),
    expires: optional("expires", {
      placeholder: "WHEN",
      help: "Forfeit the unspent part after a duration such as 90d, or at a timestamp.",
      read: text,
    }),
    asOf: optional("as-of", {
      placeholder: "TIMESTAMP",
      help: "When the credit was bought. It pays the overage of the open periods since then, up to its expiry.",
      read: text,
    }),
    reason: SHARED.reason,
    ...CLIENT_OPTIONS,
  },
  examples: [{ description: "give acme 5,000 tokens", line: "raftally grant add tokens acme order-7 5000" }],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    const [policy = "", subject = "", id = ""] = parsed.positionals;
    const { amount, expires, asOf, reason, json } = parsed.values;
    if (amount === undefined) throw new UsageError("specify the AMOUNT after the ID", "grant add");
    return explainingErrors(parsed, terminal, "grant the credit", async () => {
      const client = createClient(parsed.values);
      const put = () => client.grants.put(policy, subject, id, { amount, expires, asOf }, { reason });
      terminal.out(await describeChange(client, parsed.positionals, put, json));
      return EXIT.done;
    });
  },
});

const list = command({
  name: "grant list",
  aliases: ["grant ls"],
  summary: "list the grants of a subject",
  about: ["Includes the grants that are spent, expired or voided."],
  positionals: ["POLICY", "SUBJECT"],
  options: CLIENT_OPTIONS,
  examples: [{ description: "list the grants of acme", line: "raftally grant list tokens acme" }],
  exits: USUAL_EXITS,
  run: (parsed, terminal) =>
    explainingErrors(parsed, terminal, "list the grants", async () => {
      const [policy = "", subject = ""] = parsed.positionals;
      const grants = await createClient(parsed.values).grants.list(policy, subject);
      const columns = ["id", "state", "amount", "spent", "left", "expires"].map((title) => ({ title }));
      const rows = grants.map(({ id, state, amount, used, remaining, expiresAt = "never" }) =>
        [displayKey(terminal, id), state, amount, used, remaining, expiresAt].map(String),
      );
      if (parsed.values.json) for (const grant of grants) terminal.out(printExact({ ...grant }));
      else if (rows.length === 0) terminal.error("The subject has no grants.");
      else for (const line of table(columns, rows)) terminal.out(line);
      return EXIT.done;
    }),
});

const voidGrant = command({
  name: "grant void",
  aliases: ["grant rm", "grant delete"],
  summary: "forfeit the unspent part of a grant",
  about: [
    "Shows how much of the grant is spent, and asks for confirmation. The spent part stays spent, unless you specify --rebill.",
  ],
  positionals: ["POLICY", "SUBJECT", "ID"],
  options: {
    rebill: toggle("rebill", "Bill the usage again that the grant has paid for in the running period."),
    dryRun: SHARED.dryRun,
    yes: SHARED.yes,
    reason: SHARED.reason,
    ...CLIENT_OPTIONS,
  },
  examples: [{ description: "undo a wrong grant", line: "raftally grant void tokens acme order-7" }],
  exits: WRITE_EXITS,
  run: (parsed, terminal) =>
    explainingErrors(parsed, terminal, "void the grant", async () => {
      const [policy = "", subject = "", id = ""] = parsed.positionals;
      const client = createClient(parsed.values);
      const { rebill, dryRun, reason, yes, json } = parsed.values;
      const forfeit = (dryRun: boolean = false) =>
        client.grants.void(policy, subject, id, { rebill, dryRun, reason });
      if (dryRun) {
        const preview = await forfeit(true);
        terminal.out(json ? printExact({ ...preview }) : formatChange(preview));
        if (!json) terminal.error("(dry run: nothing was changed)");
        return EXIT.done;
      }
      const preview = rebill && !yes ? await forfeit(true) : undefined;
      if (preview?.changed) {
        terminal.error(`The result would be: ${formatChange(preview)}`);
        if (!(await confirmDeletion(terminal, "this credit", "Nothing was changed."))) return EXIT.refused;
      }
      const grants = yes || rebill ? [] : await client.grants.list(policy, subject);
      const grant = grants.find((one) => one.id === id && one.state !== "voided");
      if (grant !== undefined) {
        terminal.error(`${grant.used} of ${grant.amount} are spent, and stay spent.`);
        if (!(await confirmDeletion(terminal, `the ${grant.remaining} that are left`, "Nothing was voided.")))
          return EXIT.refused;
      }
      terminal.out(await describeChange(client, parsed.positionals, forfeit, json));
      return EXIT.done;
    }),
});

export const GRANT_COMMANDS: readonly Command[] = [add, list, voidGrant];
