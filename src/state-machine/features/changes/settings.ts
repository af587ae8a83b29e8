/** Records the changes of cluster settings. A record copies only the listed fields, because any other field could be a secret. */

import type { Transaction } from "../../storage/transaction/transaction.ts";
import { recordChange } from "./records.ts";

/** The fields that a record keeps. The settings' owners define them, and times are in ms since 1970. */
export interface RecordedSetting {
  readonly may?: object;
  readonly ends?: number;
  readonly tenant?: string;
  readonly rateLimit?: { readonly requests: number; readonly seconds: number };
  readonly host?: string | undefined;
  /** Only in `after`. Without it, a change of the path alone would not show. */
  readonly urlChanged?: true | undefined;
  readonly concurrency?: number;
  readonly groupBy?: string;
  readonly retries?: number;
  readonly previousSecretUntil?: number;
}

/** By the setting's name, up to and including its first colon. The names repeat here, because they decide replicated state. */
const KINDS = new Map<string, "token" | "webhook" | "access" | "databases" | "resume">([
  ["token:", "token"],
  ["webhook:", "webhook"],
  ["access", "access"],
  ["databases", "databases"],
  ["paused", "resume"],
]);

/** A URL's path and query can be secrets. `URL` cannot extract the host, because it differs between versions of Node.js. */
const HOST = /^https?:\/\/(?:[^/?#\\]*@)?([^/?#\\@]*)(?:[/?#]|$)/i;

/** @param before - differs from `after`. */
export function recordSetting(
  transaction: Transaction,
  setting: string,
  before: string | undefined,
  after: string | undefined,
): void {
  const prefix = setting.slice(0, setting.indexOf(":") + 1);
  const kind = KINDS.get(prefix || setting);
  if (kind === undefined) return;
  const change = {
    kind,
    policies: [],
    name: prefix === "" ? undefined : setting.slice(prefix.length),
    before: before === undefined ? undefined : withoutSecrets(before),
    after: after === undefined ? undefined : withoutSecrets(after, before),
  };
  recordChange(transaction, change, true);
}

function withoutSecrets(text: string, earlier: string = text): string {
  try {
    const { may, ends, tenant, rateLimit, url, concurrency, groupBy, retries, previous } = JSON.parse(text);
    const urlChanged = url !== JSON.parse(earlier).url || undefined;
    const webhook = {
      host: HOST.exec(url)?.[1],
      urlChanged,
      concurrency,
      groupBy,
      retries,
      previousSecretUntil: previous?.until,
    };
    return JSON.stringify({ may, ends, tenant, rateLimit, ...webhook } satisfies RecordedSetting);
  } catch {
    // The value is no JSON object, such as that of `databases`.
    return "{}";
  }
}
