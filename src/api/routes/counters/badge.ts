/**
 * The badge route (`--badges`) counts visitors through an image, without JavaScript. It is the only GET that changes
 * anything.
 */

import { z } from "zod";
import { needsOfOperation } from "../../../node/access/index.ts";
import { keyProblem } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { decodeStrictly, pathOf } from "../../http/target.ts";
import { type BadgeStyle, drawBadge } from "../../pages/badge.ts";
import { IDEMPOTENT, KEY } from "../../request/parameters.ts";
import { query } from "../../request/query.ts";
import { route } from "../../route.ts";
import { type CallerRead, LINEARIZABLE, READ_ERRORS, readOneCounter } from "../../steps/read.ts";
import { onlyResult, performWrite, toCommand, type WriteResponder } from "../../steps/write.ts";

const HIT_PATH = "/hit/";
const ENDING = ".svg";

const LABEL_CHARACTERS_MAX = 64;

/** These colours are all dark enough for white text (a contrast of 4.5:1, WCAG 2.2). */
const COLORS: Readonly<Record<string, string>> = {
  blue: "#0b63b8",
  green: "#2c7a0b",
  grey: "#555555",
  orange: "#a84a00",
  purple: "#7a3fb5",
  red: "#b92d1e",
};

export const hitBadge = route({
  method: "GET",
  path: "/hit/:key.svg",
  permission: "increment",
  shed: "first",
  id: "hitBadge",
  tag: "Counting",
  summary: "Count a visit and show the count as an image",
  description:
    "Returns a badge, which is an image that shows the counter's value. Use it to count visits to a page " +
    "without JavaScript. Each time the image is loaded, the counter increases by 1. HEAD requests and " +
    "browser prefetches are not counted. This is the only GET route that changes data.",
  help: false,
  param: { ...KEY, parse: (call) => parseBadgeKey(pathOf(call.target)) },
  query: query({
    label: z
      .string()
      .superRefine((label, context) => {
        const { length } = Array.from(label);
        if (length <= LABEL_CHARACTERS_MAX && !/\p{C}/u.test(label)) return;
        context.addIssue(
          `must have at most ${LABEL_CHARACTERS_MAX} characters, all of them visible; it has ${length}`,
        );
      })
      .default("visits")
      .meta({ example: "visitors", description: "The text before the number, up to 64 characters." }),
    color: z
      .string()
      .refine(
        (color) => Object.hasOwn(COLORS, color) || /^(?:[0-9a-f]{3}|[0-9a-f]{6})$/i.test(color),
        `must be 3 or 6 hex digits, or one of ${Object.keys(COLORS).join(", ")}`,
      )
      .default("blue")
      .meta({
        example: "green",
        description:
          "The badge's color: either 3 or 6 hex digits, or one of the names blue, green, grey, orange, purple or " +
          "red.",
      }),
  }),
  headers: IDEMPOTENT,
  responses: {
    200: {
      description: "The badge.",
      content: { "image/svg+xml": { schema: z.string().meta({ description: "An SVG image" }) } },
    },
  },
  errors: [
    "WRONG_TYPE",
    ...READ_ERRORS,
    "INVALID_HEADER",
    "NOT_LEADER",
    "DISK_FULL",
    "OUTCOME_UNKNOWN",
    "COUNTER_OVERFLOW",
    "ROUTE_NOT_FOUND",
  ],
  curl: { target: "/hit/visits.svg" },
  needs: "--badges",
  enabled: (node) => node.badges,
  async handle({ call, param: key, query: { label, color }, headers: idempotency }, node) {
    const style = { label, color: COLORS[color] ?? `#${color}` };
    const add = { kind: "add", key, by: 1n } as const;
    if (call.method === "HEAD" || isPrefetch(call)) {
      // HEAD requests and prefetches read the counter without incrementing it. They need only the permission to
      // increment it, because an increment reveals the value anyway.
      const read: CallerRead = { ...LINEARIZABLE, needs: () => needsOfOperation(add) };
      const { answer } = await readOneCounter(call, node.service, { key }, read);
      return badge(call, { value: answer.row?.value ?? 0n, replayed: false }, style);
    }
    const done: WriteResponder["done"] = (_, outcome) =>
      badge(call, { value: onlyResult(outcome).value, replayed: outcome.replayed }, style);
    const command = toCommand(add, idempotency);
    return performWrite({ call, command, responder: { positions: false, done } }, node);
  },
});

/** @throws {ProblemError} ROUTE_NOT_FOUND if the path does not end with .svg; INVALID_KEY. */
function parseBadgeKey(path: string): string {
  const file = path.slice(HIT_PATH.length);
  if (!file.endsWith(ENDING)) {
    throw new ProblemError(
      "ROUTE_NOT_FOUND",
      `there is no ${path.slice(0, 200)}; badges are at ${HIT_PATH}{key}${ENDING}`,
    );
  }
  const key = decodeStrictly(file.slice(0, -ENDING.length));
  if (typeof key === "object") throw new ProblemError("INVALID_KEY", `the key in the path ${key.problem}`);
  const problem = keyProblem(key);
  if (problem !== undefined) throw new ProblemError("INVALID_KEY", `the key ${problem}`);
  return key;
}

/** Browsers mark prefetches with Sec-Purpose, older ones with Purpose. */
function isPrefetch(call: Call): boolean {
  return [call.header("sec-purpose"), call.header("purpose")].some((purpose) =>
    purpose?.startsWith("prefetch"),
  );
}

/**
 * The number to show on the badge. `replayed` is true if the request is a retry whose increment was already applied.
 */
interface BadgeValue {
  readonly value: bigint;
  readonly replayed: boolean;
}

function badge(call: Call, { value, replayed }: BadgeValue, style: BadgeStyle): Response {
  const headers: Record<string, string> = {
    "Content-Type": "image/svg+xml; charset=utf-8",
    // A cached badge would not count the visit. `Expires` is for old image proxies.
    "Cache-Control": "no-store, no-cache, max-age=0, must-revalidate",
    Expires: "0",
    // An SVG that is opened directly is a document that could run scripts. This policy forbids scripts and external
    // resources.
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; sandbox",
    "X-Content-Type-Options": "nosniff",
    "X-Request-Id": call.requestId(),
  };
  if (replayed) headers["Idempotency-Replayed"] = "true";
  return new Response(drawBadge(value.toString(), style), { headers });
}
