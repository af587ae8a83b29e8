/** Warns customers whose plan, credits or budgets are running out. */

import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Notice, RaftallyClient } from "../../src/client/index.ts";
import { writeDurably } from "./files.ts";

export interface NoticeJob {
  readonly client: RaftallyClient;
  readonly directory: string;
  readonly signal: AbortSignal;
  send(customer: string, text: string): Promise<void> | void;
}

/** Runs until `signal` aborts. The cursor is saved after each message, so a crash repeats at most one message. */
export async function sendNotices({ client, directory, signal, send }: NoticeJob): Promise<void> {
  await mkdir(directory, { recursive: true });
  const file = join(directory, "notice-cursor");
  const start = existsSync(file) ? { cursor: await readFile(file, "utf8") } : {};
  for await (const notice of client.notices.follow({ ...start, signal })) {
    const text = notice.policy === "llm-spend" ? formatMessage(notice) : undefined;
    if (text !== undefined) await send(notice.subject, text);
    await writeDurably(file, notice.cursor);
  }
}

/** Other kinds get no message, because a later release may add kinds. */
function formatMessage({ kind, budget, percent }: Notice): string | undefined {
  if (kind === "threshold") return `You have used ${percent}% of your plan.`;
  if (kind === "exhausted") return "Your credits are used up.";
  if (kind !== "budget") return undefined;
  return percent === undefined
    ? `Your budget ${budget} has begun to refuse calls.`
    : `You have used ${percent}% of your budget ${budget}.`;
}
