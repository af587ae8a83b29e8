import { z } from "zod";
import { isNodeId, type MemberUpdate, nodeId, type TelemetryUpdate } from "../../../node/service/index.ts";
import { Call } from "../../http/call.ts";
import { NODE_ID_FORM } from "../../request/address.ts";
import { header } from "../../request/parameters.ts";
import { query, wholeNumber } from "../../request/query.ts";
import { route } from "../../route.ts";
import { mayReadAll } from "../../steps/access.ts";
import { redactStatus } from "../../steps/response-bodies.ts";
import { followOtherMembers } from "../../streams/member-feeds.ts";
import { eventText, SseStream } from "../../streams/sse.ts";
import { reserveStream } from "../../streams/stream-slots.ts";
import { EVENTS_TEXT } from "../content.ts";
import { fetchReport, NODE_ERRORS } from "./other-member.ts";

const STREAMS_MAX = 256;
/** The allowed range of the query parameter `pictures`, which sets the interval between status snapshots. */
const SNAPSHOT_INTERVAL_MS = { min: 50, max: 5_000 };
const ALL_MEMBERS = "*";

export const watchCluster = route({
  method: "GET",
  path: "/v1/cluster/events",
  permission: "known",
  shed: "never",
  id: "watchCluster",
  tag: "Cluster",
  summary: "Stream events about elections, snapshots, connections and faults",
  description:
    "Streams the events of the node that receives the request, as server-sent events. Each event includes " +
    "a human-readable description. The stream starts with the recent events that the node has in memory. " +
    "To resume, send the last event's ID in `Last-Event-ID`. If the node has restarted since that event, " +
    "the stream starts with a `resync` event instead. If you use the `node` parameter to stream the events " +
    "of another member, the stream closes when the connection to that member breaks.",
  help: "stream this node's elections, link changes and faults; ?pictures=250",
  query: query({
    pictures: wholeNumber(
      SNAPSHOT_INTERVAL_MS.min,
      SNAPSHOT_INTERVAL_MS.max,
      `must be a whole number of ms, from ${SNAPSHOT_INTERVAL_MS.min} to ${SNAPSHOT_INTERVAL_MS.max}`,
    )
      .optional()
      .meta({
        example: 250,
        description:
          "Also send a status snapshot of the node (`event: picture`) at this interval, in ms. A status snapshot " +
          "is also sent immediately when the node's role or leader changes.",
      }),
    after: z.string().optional().meta({
      example: "3f2a-17",
      description:
        "Resume after the event with this ID. Use it if you cannot set the `Last-Event-ID` header.",
    }),
    node: z
      .string()
      .refine((text) => text === ALL_MEMBERS || isNodeId(text), `must be * or ${NODE_ID_FORM}`)
      .optional()
      .meta({
        description:
          "The ID of the member to report on, or `*` for all members in one stream. With `*`, the stream omits " +
          "members that are unreachable. In this combined stream, the events of other " +
          "members have no ID, so they are sent again when you resume the stream.",
      }),
  }),
  headers: header({
    name: "Last-Event-ID",
    example: "3f2a-17",
    description: "Resume after the event with this ID.",
    before: "after",
  }),
  responses: {
    200: {
      description: "A stream of events that stays open.",
      content: {
        "text/event-stream": {
          schema: EVENTS_TEXT,
          events: { event: "ClusterEvent", picture: "NodePicture", resync: "ClusterResync" },
          examples: {
            event:
              'event: event\nid: 3f2a-17\ndata: {"seq":17,"atMs":1763728290000,"node":"n1","kind":"role","term":3,"text":"n1 leads term 3"}\n\n',
          },
        },
      },
    },
  },
  errors: NODE_ERRORS,
  curl: { options: "-N", target: "/v1/cluster/events" },
  noHead: true,
  stream: true,
  async handle(
    { context, query: { pictures: snapshotsMs, after, node }, headers: lastEventId },
    { service, throttling },
  ) {
    // Check that the member responds, because an error can no longer be sent once the stream has begun.
    const member = node === ALL_MEMBERS ? undefined : node;
    if (member !== undefined) await fetchReport(new Call(context), service, member);
    const whenFull = `${STREAMS_MAX} callers watch this node already`;
    const freeSlot = await reserveStream(new Call(context), throttling, {
      kind: "events",
      max: STREAMS_MAX,
      whenFull,
    });
    let stop = (): void => undefined;
    const onEnd = (): void => {
      freeSlot();
      stop();
    };
    const stream = new SseStream(context, { onEnd });
    if (stream.isOver) return stream.response;
    const lastId = lastEventId ?? after;
    // `mayReadAll` decides whether the caller may see the state's checksums. It is evaluated for each message, because
    // a node that is still starting identifies the caller only after the stream has begun.
    const send = (update: MemberUpdate): void => {
      if (update.kind === "failed") stream.end();
      else stream.send(formatUpdate(update, mayReadAll(new Call(context))));
    };
    const relay = (update: TelemetryUpdate): void =>
      void stream.send(formatUpdate(update, mayReadAll(new Call(context)), service.id));
    const isAllowed = (): boolean => isIdentified(new Call(context));
    const stopFirst = service.followMember(nodeId(member ?? service.id), { lastId, snapshotsMs }, send);
    const stopOthers =
      node === ALL_MEMBERS ? followOtherMembers(service, { snapshotsMs, isAllowed }, relay) : undefined;
    stop = () => {
      stopFirst();
      stopOthers?.();
    };
    // `follow` replays past events synchronously. They may have overflowed the buffer and closed the stream before
    // `stop` was assigned, so unsubscribe now.
    if (stream.isOver) stop();
    return stream.response;
  },
});

/** Whether the node knows the access settings, and has therefore checked the caller's token. */
function isIdentified({ caller }: Call): boolean {
  return caller === undefined || !("kind" in caller);
}

/**
 * @param via - this node's ID, if the update is another member's part of a stream of all members. Such an update gets no
 * event ID, because `Last-Event-ID` can resume only one node's events.
 */
function formatUpdate(update: TelemetryUpdate, withDigests: boolean, via?: string): string {
  const id = via === undefined && update.kind !== "picture" ? { id: update.id } : {};
  switch (update.kind) {
    case "event":
      return eventText({ event: "event", ...id, data: JSON.stringify(update.event) });
    case "resync":
      return eventText({ event: "resync", ...id, data: JSON.stringify({ reason: update.reason }) });
    case "picture": {
      const { picture } = update;
      const hidden = withDigests ? {} : { status: redactStatus(picture.status), digests: [] };
      return eventText({ event: "picture", data: JSON.stringify({ ...picture, ...hidden, via }) });
    }
  }
}
