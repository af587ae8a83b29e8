/** `raftally delete --prefix` and `--match`: many counters, after a look at how many they are. */

import { type Operation, RaftallyError } from "../client/index.ts";
import { asking, clientFor, given } from "./ask.ts";
import { failed } from "./backup.ts";
import type { ParsedBy } from "./command.ts";
import { EXIT, UsageError } from "./command.ts";
import type { deleteCommand } from "./commands/counters.ts";
import { keyFor, type Terminal } from "./output.ts";

/** Of a batch, and of a page. */
const TOGETHER = 1_000;
const SHOWN = 5;

export async function removeMany(
  parsed: ParsedBy<typeof deleteCommand>,
  terminal: Terminal,
): Promise<number> {
  const { prefix, match, dryRun, yes, json, ifRevision, ifExists, idempotencyKey } = parsed.values;
  if (prefix === "" && match === undefined)
    throw new UsageError("a KEY is needed, or --prefix or --match for many", "delete");
  if (ifRevision !== undefined || ifExists || idempotencyKey !== undefined)
    throw new UsageError("--if-revision, --if-exists and --idempotency-key are for one KEY", "delete");
  return asking(parsed, terminal, "delete these counters", async () => {
    const client = clientFor(parsed.values);
    const wanted = { ...(prefix === "" ? {} : { prefix }), ...given({ match }), limit: TOGETHER };
    const keys: string[] = [];
    for await (const { key } of client.counters(wanted)) keys.push(key);
    const count = `${keys.length.toLocaleString("en")} counter${keys.length === 1 ? "" : "s"}`;
    const some = keys.slice(0, SHOWN).map((key) => keyFor(terminal, key));
    const more = keys.length > SHOWN ? ", …" : "";
    if (!json) terminal.error(keys.length === 0 ? "There is none." : `${count}: ${some.join(", ")}${more}`);
    if (dryRun || keys.length === 0) {
      const none = dryRun ? `${count} would be deleted` : "0 counters deleted";
      terminal.out(json ? JSON.stringify({ matching: keys.length, deleted: 0 }) : none);
      return EXIT.done;
    }
    const answer = yes
      ? "yes"
      : await terminal.ask?.(`Type "yes" to delete ${keys.length === 1 ? "it" : "them"}: `);
    if (answer?.trim() !== "yes") {
      terminal.error(answer === undefined ? "Nothing was deleted: say --yes." : "Nothing was deleted.");
      return EXIT.refused;
    }
    for (let at = 0; at < keys.length; at += TOGETHER) {
      const operations = keys.slice(at, at + TOGETHER).map((key): Operation => ({ op: "delete", key }));
      await client.batch(operations).catch((error: unknown) => {
        if (at === 0 || !(error instanceof RaftallyError)) throw error;
        throw failed(
          `Only ${at.toLocaleString("en")} of ${count} were deleted.`,
          error.message,
          "the same command again",
        );
      });
    }
    terminal.out(json ? JSON.stringify({ matching: keys.length, deleted: keys.length }) : `${count} deleted`);
    return EXIT.done;
  });
}
