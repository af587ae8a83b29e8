/** Tells customers that their tokens are running out. Notices of other kinds are ignored, because a later release may add kinds. */

import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { RaftallyClient } from "../../src/client/index.ts";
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
  for await (const { kind, policy, subject, percent, cursor } of client.notices.follow({
    ...start,
    signal,
  })) {
    if (policy === "llm-tokens" && kind === "exhausted") await send(subject, "Your credits are used up.");
    if (policy === "llm-tokens" && kind === "threshold")
      await send(subject, `You have used ${percent}% of your plan.`);
    await writeDurably(file, cursor);
  }
}
