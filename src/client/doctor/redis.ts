/** Reports Redis clients whose commands were refused. Many libraries swallow these errors, so nobody else would notice. */

import { countOf } from "../../base/index.ts";
import { type Finding, listed } from "./finding.ts";
import type { PolledStatus, RespondingNode } from "./poll.ts";

type Refusal = NonNullable<PolledStatus["redisRefusals"]>[number];

/** A refusal is no longer reported after this many ms without another one of its kind. */
const RECENT_MS = 900_000;

const UNLIMITED =
  "A rate limiter that ignores errors admits every request, and one that falls back to GET and SET loses counts.";

const TEXTS: Readonly<
  Record<Refusal["kind"], { code: string; noun: string; consequence: string; todo: string }>
> = {
  unsupported_command: {
    code: "redis-unsupported-command",
    noun: "unsupported command",
    consequence: UNLIMITED,
    todo: "Sorted sets, lists and sets are not stored. Use POST /v1/limit, or a library that docs/reference/redis.md lists as working.",
  },
  failed_script: {
    code: "redis-failed-script",
    noun: "failed script",
    consequence: UNLIMITED,
    todo: "Run the script with redis-cli to see its error, and check that docs/reference/redis.md lists the library as working.",
  },
  non_integer_value: {
    code: "redis-non-integer",
    noun: "refused value",
    consequence:
      "A value exceeded 4 KiB, or an argument was not an integer. A rate limiter whose state is not stored admits every request.",
    todo: "Keep caches in Redis. If a rate limiter needs larger values, use POST /v1/limit instead.",
  },
  refused_select: {
    code: "redis-refused-select",
    noun: "refused SELECT",
    consequence:
      "Most clients then continue in database 0, where applications can overwrite or delete each other's counters.",
    todo: "Use a database from 0 to 15. In an upgraded cluster, first enable the databases as docs/reference/redis.md describes.",
  },
};

export function redisFindings({ status: { id, redisRefusals = [] } }: RespondingNode): readonly Finding[] {
  const recent = redisRefusals.filter(({ ageMs }) => ageMs < RECENT_MS);
  return Object.entries(TEXTS).flatMap(([kind, { code, noun, consequence, todo }]): readonly Finding[] => {
    const own = recent.filter((refusal) => refusal.kind === kind);
    if (own.length === 0) return [];
    const total = own.reduce((sum, { count }) => sum + count, 0);
    const commands = listed(
      own.map(({ command }) => (command === "other" ? "others" : command.toUpperCase())),
    );
    const clients = [...new Set(own.flatMap(({ client }) => client ?? []))];
    const from = clients.length === 0 ? "" : `, most recently from ${listed(clients)}`;
    const seconds = Math.round(Math.min(...own.map(({ ageMs }) => ageMs)) / 1_000);
    const what =
      `The Redis port of ${id} has had ${countOf(total, noun)} (${commands})${from}. ` +
      `The latest was ${seconds} s ago. ${consequence}`;
    return [{ code, severity: "warning", about: id, what, todo, section: "Run the doctor" }];
  });
}
