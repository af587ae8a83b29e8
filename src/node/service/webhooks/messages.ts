/** Reads the messages of webhooks, with the reads that the polling routes use. */

import { type Notice, type Policy, readPast } from "../../../state-machine/index.ts";
import { type UsagePage, type UsageRequest, type UsageRow, usagePage } from "../limiter/usage-report.ts";
import { Interrupted, type Reads, readAnswer } from "../read-steps.ts";
import type { MessageKey } from "./settings.ts";

export type Message =
  | (Extract<MessageKey, { readonly kind: "notice" }> & { readonly notice: Notice })
  | (Extract<MessageKey, { readonly kind: "period" }> & {
      readonly row: UsageRow;
      /** The serial of the latest clock reset that can have reopened the period. */
      readonly reset: number | undefined;
    })
  | Extract<MessageKey, { readonly kind: "gap" }>;

/** As in a page of `GET /v1/usage` with labels. */
const PAGE_ROWS = 50;
export const PAGE_NOTICES = 100;

/**
 * Reads the policies that close periods or have closed any, with the latest policy of each name, even if it is deleted.
 * @throws {Interrupted}
 */
export function* readClosingPolicies(): Reads<Policy[]> {
  const { policies } = yield* readAnswer({ kind: "policies", withDeleted: true });
  const closing = policies.filter(({ closings }) => closings.some(({ lateMs }) => lateMs !== undefined));
  return [...new Map(closing.sort((a, b) => a.id - b.id).map((policy) => [policy.name, policy])).values()];
}

/**
 * Reads a page of the periods that close from `from` on, and before `to`.
 * @throws {Interrupted}
 */
export function* readClosed(
  policy: Policy,
  [from, to]: readonly [number, number],
  part: Pick<UsageRequest, "after" | "prefix">,
): Reads<UsagePage> {
  const { unit = "month" } = policy.settings;
  const selection = { kind: "closed", from, to } as const;
  const page = yield* usagePage({
    policy,
    unit,
    appliedTime: to,
    selection,
    groupBy: "label",
    limit: PAGE_ROWS,
    ...part,
  });
  if ("kind" in page) throw new Interrupted(page.detail);
  return page;
}

export function noticeMessage(notice: Notice & { readonly serial: number }): Message {
  return { kind: "notice", time: notice.time, serial: notice.serial, notice };
}

export function periodMessage(policy: Policy, row: UsageRow): Message {
  const reset = readPast(policy).resets.findLast(({ time }) => time < row.closesAt)?.serial;
  return { kind: "period", time: row.closesAt, key: row.key, row, reset };
}

export function toKey(message: Message): MessageKey {
  const { kind, time } = message;
  if (kind === "notice") return { kind, time, serial: message.serial };
  return kind === "period" ? { kind, time, key: message.key } : message;
}

/**
 * Returns a gap if the content has expired.
 * @throws {Interrupted}
 */
export function* readAgain(key: MessageKey): Reads<Message> {
  const { time } = key;
  if (key.kind === "gap") return key;
  if (key.kind === "notice") {
    const [notice] = (yield* readAnswer({ kind: "notices", after: key.serial - 1, limit: 1 })).notices;
    return notice?.serial === key.serial ? noticeMessage(notice) : { kind: "gap", time };
  }
  const [name = "", subject] = key.key.split(":");
  const policy = (yield* readClosingPolicies()).find((one) => one.name === name);
  let after: string | undefined;
  do {
    const page =
      policy && (yield* readClosed(policy, [time, time + 1], { after, prefix: `${name}:${subject}:` }));
    const row = page?.rows.find((one) => one.key === key.key);
    if (policy && row) return periodMessage(policy, row);
    after = page?.next;
  } while (after !== undefined);
  return { kind: "gap", time, policy: name, key: key.key };
}
