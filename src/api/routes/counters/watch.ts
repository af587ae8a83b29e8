import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import type { Need } from "../../../node/access/index.ts";
import type { NodeService } from "../../../node/service/index.ts";
import { keyProblem } from "../../../state-machine/index.ts";
import type { Call } from "../../http/call.ts";
import { ProblemError } from "../../http/problem.ts";
import { quote } from "../../http/target.ts";
import { header } from "../../request/parameters.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { perNode, route } from "../../route.ts";
import { confirmCaller, isUnconfirmed, requirePermissions } from "../../steps/access.ts";
import { refuseStarPrefix } from "../../steps/literal-prefix.ts";
import {
  type CallerRead,
  FRESHNESS,
  PREFIX,
  READ_ERRORS,
  readAsCaller,
  type StateRead,
} from "../../steps/read.ts";
import { heldField } from "../../steps/response-bodies.ts";
import { eventText, SseStream } from "../../streams/sse.ts";
import { reserveStream } from "../../streams/stream-slots.ts";
import { WATCH_LIMITS, type WatchFilter, WatchHub } from "../../streams/watch.ts";
import { EVENTS_TEXT } from "../content.ts";

const CONFIRM_RETRY_MS = 250;

const watchHub = perNode(
  ({ service, watchLimits }) => new WatchHub(service, { ...WATCH_LIMITS, ...watchLimits }),
);

export const watchCounters = route({
  method: "GET",
  path: "/v1/watch",
  permission: "read",
  shed: "never",
  id: "watchCounters",
  tag: "Watching",
  summary: "Stream changes to counters",
  description:
    "Streams changes in order, as server-sent events. The first event is `open`, which contains the " +
    "current `revision`. After that, the node sends a `change` event for each counter that changes, at " +
    "most once every 50 ms per counter. If a counter changes several times within 50 ms, you get one event " +
    "with the latest value. Each event covers a range of revisions, which its `from` and `to` fields give. " +
    "On one connection, these ranges have no gaps and do not overlap.\n\n" +
    "To resume on any node, send the `id` of the last event in the `Last-Event-ID` header or in the " +
    "`after` parameter. A browser's `EventSource` sends the header automatically. If the node no longer " +
    "has the changes since that event, it sends a `resync` event. In that case, read the counters again, " +
    "and continue from the revision in the `resync` event.\n\n" +
    "To get the current values as well as the changes, open the stream first. Then list the counters, and " +
    "pass the `index` of the `open` event as `minIndex`.\n\n" +
    "The node disconnects a client that reads too slowly. The client can then reconnect and resume the " +
    "stream. On an idle stream, the node sends a comment line every 10 s.",
  help: "stream changes; ?key=|prefix=&after=",
  query: query({
    key: z.string().optional().meta({
      example: "visits",
      description: "Watch only this counter. If a key contains a plus sign, write it as `%2B`.",
    }),
    prefix: PREFIX.meta({
      example: "items:",
      description:
        "Watch only counters whose keys start with this prefix. If you send neither `key` nor `prefix`, all " +
        "counters are watched. If a key contains a plus sign, write it as `%2B`.",
    }),
    // `after` is declared as a string, because it is parsed as a number only if there is no Last-Event-ID header.
    after: z.string().optional().meta({
      type: "integer",
      minimum: 0,
      example: 12,
      description:
        "Resume after this revision. This parameter has the same effect as the `Last-Event-ID` header.",
    }),
    consistency: FRESHNESS.consistency,
  }),
  headers: header({
    name: "Last-Event-ID",
    example: "12",
    description: "Resume after this revision.",
    before: "consistency",
  }),
  responses: {
    200: {
      description: "A stream of events that stays open.",
      content: {
        "text/event-stream": {
          schema: EVENTS_TEXT,
          events: { open: "WatchOpened", change: "WatchChange", resync: "WatchResync" },
          examples: {
            watch:
              'retry: 1000\n\nevent: open\nid: 12\ndata: {"revision":12,"index":7,"term":2,"value":5,"exists":true}\n\n' +
              'event: change\nid: 13\ndata: {"key":"visits","value":6,"revision":13,"from":13,"to":13,"deleted":false}\n\n',
          },
        },
      },
    },
  },
  errors: [...READ_ERRORS, "INVALID_KEY", "INVALID_HEADER"],
  curl: { options: "-N", target: "/v1/watch?key=visits" },
  noHead: true,
  stream: true,
  async handle({ context, call, query: given, headers: lastEventId }, node) {
    const { service, throttling } = node;
    const hub = watchHub(node);
    const filter = parseFilter(given);
    const needs = (): readonly Need[] => [
      { permission: "read", start: filter.kind === "key" ? filter.key : filter.prefix },
    ];
    requirePermissions(call, needs);
    const after = parseResumeRevision(lastEventId, given.after);
    if (after === undefined) await refuseStarPrefix(call, service, given);
    const mayResume =
      after === undefined || given.consistency === "stale" || (await confirmResume(call, needs));
    const { heartbeatMs, bufferBytesMax, watchersMax } = hub.limits;
    const whenFull = `this node has ${watchersMax} watchers, and takes no more; ask another node`;
    const freeSlot = await reserveStream(call, throttling, { kind: "watch", max: watchersMax, whenFull });
    let forget = (): void => undefined;
    const leave = (): void => {
      forget();
      freeSlot();
    };
    const begin =
      after === undefined ? openEvent({ call, service, how: { ...given, needs } }, filter) : undefined;
    const first = await begin?.catch((error: unknown) => {
      leave();
      throw error;
    });
    const stream = new SseStream(context, { heartbeatMs, bufferBytesMax, onEnd: leave });
    if (first !== undefined) stream.send(first.text);
    const follow = (): void => {
      const start = first?.revision ?? after ?? 0;
      // The client may have disconnected during a read.
      if (!stream.isOver) forget = hub.add(stream, { filter, after: start, isResumed: first === undefined });
    };
    if (mayResume) follow();
    else void confirmLater(call, needs, stream).then(follow, () => stream.end());
    return stream.response;
  },
});

/**
 * Checks the caller of a resumed stream, which starts without a read that would carry the access version. Returns false
 * if the node cannot reach a majority.
 * @throws {ProblemError} TOKEN_REQUIRED, NOT_ALLOWED.
 */
async function confirmResume(call: Call, needs: () => readonly Need[]): Promise<boolean> {
  if (!isUnconfirmed(call)) return true;
  const caller = await confirmCaller(call);
  if ("kind" in caller) return false;
  requirePermissions({ caller }, needs);
  return true;
}

/**
 * Repeats {@link confirmResume} until it succeeds or the stream ends. The stream is open meanwhile, because an
 * EventSource never reconnects after an error response.
 */
async function confirmLater(call: Call, needs: () => readonly Need[], stream: SseStream): Promise<void> {
  do await sleep(CONFIRM_RETRY_MS, undefined, { ref: false });
  while (!stream.isOver && !(await confirmResume(call, needs)));
}

interface Reader {
  readonly call: Call;
  readonly service: NodeService;
  readonly how: CallerRead;
}

/**
 * Builds the `open` event, which contains the starting revision. If a single counter is watched, the event also has
 * that counter's value.
 */
async function openEvent(
  reader: Reader,
  filter: WatchFilter,
): Promise<{ readonly revision: number; readonly text: string }> {
  const { read, row } = await readStart(reader, filter);
  const { revision } = read.answer;
  const counter =
    filter.kind === "key"
      ? `,"value":${row?.value ?? 0n}${heldField(row?.held)},"exists":${row !== undefined}`
      : "";
  const data = `{"revision":${revision},"index":${read.index},"term":${read.term}${counter}}`;
  return { revision, text: eventText({ event: "open", id: String(revision), data }) };
}

/**
 * The maximum number of attempts to get a counter's value and the latest revision from two reads at the same log index.
 */
const ATTEMPTS_MAX = 5;

interface WatchedCounter {
  readonly read: StateRead<"changes">;
  readonly row: StateRead<"get">["answer"]["row"];
}

async function readStart({ call, service, how }: Reader, filter: WatchFilter): Promise<WatchedCounter> {
  // Asking for the changes after an impossibly high revision returns only the current revision.
  const latest = { kind: "changes", after: Number.MAX_SAFE_INTEGER, limit: 1 } as const;
  if (filter.kind === "prefix")
    return { read: await readAsCaller(call, service, latest, how), row: undefined };
  const get = { kind: "get", key: filter.key } as const;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // Two reads that are issued together see the same state, unless the leader changes between them. Comparing their
    // log indexes detects that case.
    const both = await Promise.all([
      readAsCaller(call, service, latest, how),
      readAsCaller(call, service, get, how),
    ]);
    const [read, { index, answer }] = both;
    if (index === read.index) return { read, row: answer.row };
  }
  throw new ProblemError("OVERLOADED", "the counter changed too quickly to start the watch; retry");
}

/** @throws {ProblemError} INVALID_QUERY, INVALID_KEY. */
function parseFilter({
  key,
  prefix,
}: {
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
}): WatchFilter {
  if (key === undefined) return { kind: "prefix", prefix: prefix ?? "" };
  if (prefix !== undefined) throw new ProblemError("INVALID_QUERY", "specify either key or prefix, not both");
  const problem = keyProblem(key);
  if (problem !== undefined) throw new ProblemError("INVALID_KEY", `the key ${problem}`);
  return { kind: "key", key };
}

/**
 * Returns the revision after which to resume. `Last-Event-ID` overrides `after`, because a reconnecting browser sends
 * the header together with its original URL.
 */
function parseResumeRevision(lastEventId: string | undefined, after: string | undefined): number | undefined {
  const id = lastEventId?.trim() ?? "";
  if (/^[0-9]{1,16}$/.test(id) && Number(id) < Number.MAX_SAFE_INTEGER) return Number(id);
  if (id !== "")
    throw new ProblemError("INVALID_HEADER", `Last-Event-ID must be the id of an event; got ${quote(id)}`);
  const { data, error } = REVISION.safeParse(after);
  if (error !== undefined) throw new ProblemError("INVALID_QUERY", `after ${error.issues[0]?.message}`);
  return data;
}

const REVISION = wholeNumber(0, Number.MAX_SAFE_INTEGER - 1).optional();
