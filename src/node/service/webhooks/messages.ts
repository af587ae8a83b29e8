/** Reads the messages of webhooks, with the reads that the polling routes use. */

import {
  closingTime,
  compareKeys,
  type Notice,
  type Policy,
  readPast,
} from "../../../state-machine/index.ts";
import { type UsagePage, type UsageRequest, type UsageRow, usagePage } from "../limiter/usage-report.ts";
import { Interrupted, type Reads, readAnswer } from "../read-steps.ts";
import type { MessageKey } from "./settings.ts";

export type Message =
  | (Extract<MessageKey, { readonly kind: "notice" }> & { readonly notice: Notice })
  | (Extract<MessageKey, { readonly kind: "period" }> & {
      readonly row: UsageRow;
      /** The serial of the latest clock reset that can have reopened the period. */
      readonly reset: number | undefined;
      /** The name of the label that divides the row, if it is not divided by `label`. */
      readonly groupName: string | undefined;
    })
  | Extract<MessageKey, { readonly kind: "gap" }>;

export type PeriodMessage = Extract<Message, { readonly kind: "period" }>;

/** As in a page of `GET /v1/usage` with labels. */
const PAGE_ROWS = 50;
export const PAGE_NOTICES = 100;

/**
 * Reads the policies that close periods or have closed any, even if they are deleted. A name has at most one for each unit.
 * @throws {Interrupted}
 */
export function* readClosingPolicies(): Reads<Policy[]> {
  const { policies } = yield* readAnswer({ kind: "policies", withDeleted: true });
  return policies.filter(({ closings }) => closings.some(({ lateMs }) => lateMs !== undefined));
}

/**
 * Reads a page of the periods that close from `from` on, and before `to`. A position has only a key, so the page merges the
 * periods of all `policies` with this name.
 * @throws {Interrupted}
 */
export function* readClosed(
  policies: readonly Policy[],
  name: string,
  [from, to]: readonly [number, number],
  {
    groupName,
    ...part
  }: Pick<UsageRequest, "after" | "prefix"> & { readonly groupName?: string | undefined },
): Reads<Pick<UsagePage, "next" | "mayHaveExpired"> & { readonly messages: PeriodMessage[] }> {
  const request = {
    appliedTime: to,
    selection: { kind: "closed", from, to },
    groupBy: groupName === undefined ? "label" : { name: groupName },
    limit: PAGE_ROWS,
  } as const;
  const found: PeriodMessage[] = [];
  const pages: UsagePage[] = [];
  for (const policy of policies.filter((one) => one.name === name)) {
    const page = yield* usagePage({ policy, unit: policy.settings.unit ?? "month", ...request, ...part });
    if ("kind" in page) throw new Interrupted(page.detail);
    pages.push(page);
    for (const row of page.rows)
      found.push({
        kind: "period",
        time: row.closesAt,
        key: row.key,
        row,
        reset: findReset(policy, row),
        groupName,
      });
  }
  const [next] = pages.flatMap((page) => page.next ?? []).sort(compareKeys);
  const messages = found.filter(({ key }) => compareKeys(key, next ?? key) <= 0);
  messages.sort((a, b) => compareKeys(a.key, b.key));
  return { messages, next, mayHaveExpired: pages.some((page) => page.mayHaveExpired) };
}

export function noticeMessage(notice: Notice & { readonly serial: number }): Message {
  return { kind: "notice", time: notice.time, serial: notice.serial, notice };
}

/** Returns the `reset` of a period's message. It follows from the stored closing time, which a listing may backdate. */
export function findReset(policy: Policy, { nominalUntil }: UsageRow): number | undefined {
  return readPast(policy).resets.findLast(({ time }) => time < closingTime(policy.closings, nominalUntil))
    ?.serial;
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
export function* readAgain(key: MessageKey, groupName: string | undefined): Reads<Message> {
  const { time } = key;
  if (key.kind === "gap") return key;
  if (key.kind === "notice") {
    const [notice] = (yield* readAnswer({ kind: "notices", after: key.serial - 1, limit: 1 })).notices;
    return notice?.serial === key.serial ? noticeMessage(notice) : { kind: "gap", time };
  }
  const [name = "", subject] = key.key.split(":");
  const policies = yield* readClosingPolicies();
  let after: string | undefined;
  do {
    const page = yield* readClosed(policies, name, [time, time + 1], {
      after,
      prefix: `${name}:${subject}:`,
      groupName,
    });
    const message = page.messages.find((one) => one.key === key.key);
    if (message !== undefined) return message;
    after = page.next;
  } while (after !== undefined);
  return { kind: "gap", time, policy: name, key: key.key };
}
