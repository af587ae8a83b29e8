/** `GET /v1/cluster/events`: the events of this node as they happen, and its full state at intervals. */

import type { NodeLimits, NodeService, TelemetrySource, TelemetryUpdate } from "../service/index.ts";
import { mayReadAll } from "./access.ts";
import { type ApiHandler, Call, type Route } from "./call.ts";
import { ProblemError } from "./problem.ts";
import { eventText, refuseHead, SseStream } from "./sse.ts";
import { parametersOf, queryOf } from "./target.ts";

/** Concurrent streams of a node. */
const STREAMS_MAX = 256;
/** Limits for the interval of pictures, ms. */
const PICTURES_MS = { min: 50, max: 5_000 };

interface EventRoutesOptions {
  readonly heartbeatMs?: number;
  readonly streamsMax?: number;
}

export function eventRoutes(
  { telemetry: live }: NodeService,
  limits: NodeLimits,
  options: EventRoutesOptions = {},
): readonly Route[] {
  const handler = eventsHandler(live, limits, options);
  return [{ method: "GET", path: "/v1/cluster/events", handler, noHead: true }];
}

function eventsHandler(
  live: TelemetrySource,
  limits: NodeLimits,
  { heartbeatMs, streamsMax = STREAMS_MAX }: EventRoutesOptions,
): ApiHandler {
  return async function watchCluster(context): Promise<Response> {
    const call = new Call(context);
    const refusal = refuseHead(call);
    if (refusal !== undefined) return refusal;
    const { pictures, after } = parametersOf(queryOf(call.target), ["pictures", "after"]);
    const snapshotsMs = pictures === undefined ? undefined : intervalOf(pictures);
    if (!(await limits.enter("events", streamsMax))) {
      throw new ProblemError("OVERLOADED", `${streamsMax} callers watch this node already`);
    }
    let stop = (): void => undefined;
    const onEnd = (): void => {
      limits.leave("events");
      stop();
    };
    const stream = new SseStream(context, { ...(heartbeatMs === undefined ? {} : { heartbeatMs }), onEnd });
    if (stream.isOver) return stream.response;
    const lastId = call.header("last-event-id") ?? after;
    // Checked for each message, because a starting node identifies the caller only after the stream has begun.
    const send = (news: TelemetryUpdate): void =>
      void stream.send(textOf(news, mayReadAll(new Call(context))));
    stop = live.follow({ lastId, snapshotsMs }, send);
    // Cut off by its first events.
    if (stream.isOver) stop();
    return stream.response;
  };
}

function textOf(news: TelemetryUpdate, withDigests: boolean): string {
  switch (news.kind) {
    case "event":
      return eventText({ event: "event", id: news.id, data: JSON.stringify(news.event) });
    case "resync":
      return eventText({ event: "resync", id: news.id, data: JSON.stringify({ reason: news.reason }) });
    case "picture": {
      const { picture } = news;
      const hidden = withDigests ? {} : { status: { ...picture.status, digest: undefined }, digests: [] };
      return eventText({ event: "picture", data: JSON.stringify({ ...picture, ...hidden }) });
    }
  }
}

/** @throws {ProblemError} INVALID_QUERY. */
function intervalOf(text: string): number {
  const { min, max } = PICTURES_MS;
  const value = /^[0-9]{1,5}$/.test(text) ? Number(text) : 0;
  if (value < min || value > max) {
    throw new ProblemError("INVALID_QUERY", `pictures must be a whole number of ms, from ${min} to ${max}`);
  }
  return value;
}
