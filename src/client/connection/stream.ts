/**
 * Event streams that survive node failures: when a connection ends, another node resumes after the last delivered
 * event.
 *
 * Bytes are read from the connection only when the consumer requests an event, so a slow consumer never fills the
 * client's memory. If the node disconnects a slow consumer, the stream reconnects and resumes.
 */

import { checkKey, formatCount, formatQuery } from "../encoding/checks.ts";
import { type Json, parseExact } from "../encoding/json.ts";
import {
  anyObject,
  type JsonObject,
  lenient,
  Malformed,
  object,
  pick,
  withDefault,
} from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import { Refused, Unavailable } from "../errors.ts";
import type {
  ClusterEvent,
  ClusterEventOptions,
  ClusterStreamEvent,
  NodePicture,
  StreamOptions,
  WatchEvent,
  WatchOptions,
} from "../types.ts";
import type { HttpResponse } from "./attempt.ts";
import { type Caller, isAborted } from "./call.ts";
import { sleep } from "./sleep.ts";
import type { HttpRequest } from "./transport.ts";

/** @throws {Refused} INVALID_KEY, INVALID_QUERY. The generator throws the errors of `follow`. */
export function watch(caller: Caller, options: WatchOptions): AsyncGenerator<WatchEvent, void, void> {
  const { key, prefix, after, consistency } = options;
  if (key !== undefined && prefix !== undefined) {
    throw new Refused("INVALID_QUERY", "watch either a key or a prefix, not both", []);
  }
  if (key !== undefined) checkKey(key);
  const path = `/v1/watch${formatQuery({ key, prefix, consistency })}`;
  const lastId = formatCount("after", after);
  return follow(caller, { path, lastId, decode: decodeWatchEvent }, options);
}

const readOpened = object(wire.WatchOpened);
const readChange = object<wire.WatchChange>({
  ...wire.WatchChange,
  deleted: withDefault(wire.WatchChange.deleted, false),
  expired: lenient(wire.WatchChange.expired),
});
const readResync = object<wire.WatchResync>({
  ...wire.WatchResync,
  reason: withDefault(wire.WatchResync.reason, ""),
});

/** Returns undefined for an unknown kind of event. @throws {Malformed} */
export function decodeWatchEvent({ name, data }: ServerSentEvent): WatchEvent | undefined {
  const fields = parseEventData(data);
  switch (name) {
    case "open": {
      const { revision, value, held, exists = true, ...position } = readOpened(fields, "event");
      return {
        kind: "open",
        revision,
        counter: value === undefined ? undefined : { value, ...(held && { held }), exists },
        ...position,
      };
    }
    case "change":
      return { kind: "change", ...readChange(fields, "event") };
    case "resync": {
      const { revision, reason, ...position } = readResync(fields, "event");
      return { kind: "resync", revision, reason, ...position };
    }
    default:
      return undefined;
  }
}

/** @throws {Refused} INVALID_QUERY. The generator throws the errors of `follow`. */
export function clusterEvents(
  caller: Caller,
  options: ClusterEventOptions,
): AsyncGenerator<ClusterStreamEvent, void, void> {
  const pictures = formatCount("pictures", options.pictures);
  const path = `/v1/cluster/events${formatQuery({ pictures, node: options.node })}`;
  return follow(caller, { path, lastId: undefined, decode: decodeClusterEvent }, options);
}

/**
 * These readers only check a few fields. The cluster events and status snapshots themselves are returned unchanged, so
 * that they keep any fields that newer servers add.
 */
const checkEvent = object(pick(wire.ClusterEvent, "node", "kind", "text", "atMs"));
const checkSnapshot = object({ status: object(pick(wire.NodeStatus, "id")) });

/** Returns undefined for an unknown kind of event. @throws {Malformed} */
export function decodeClusterEvent({ name, data }: ServerSentEvent): ClusterStreamEvent | undefined {
  const fields = name === "event" || name === "picture" ? parseEventData(data) : {};
  switch (name) {
    case "event":
      checkEvent(fields, "event");
      return { kind: "event", event: fields as unknown as ClusterEvent };
    case "picture":
      checkSnapshot(fields, "event");
      return { kind: "picture", picture: fields as unknown as NodePicture };
    case "resync":
      return { kind: "resync" };
    default:
      return undefined;
  }
}

function parseEventData(data: string): JsonObject {
  let json: Json;
  try {
    json = parseExact(data);
  } catch {
    throw new Malformed("an event is not JSON");
  }
  return anyObject(json, "event");
}

interface StreamKind<T> {
  /** Path and query. */
  readonly path: string;
  /** The stream resumes after the event with this ID. */
  readonly lastId: string | undefined;
  /** Decodes an event. Returns undefined for an unknown kind of event. @throws {Malformed} */
  readonly decode: (event: ServerSentEvent) => T | undefined;
}

const SILENCE_MS = 40_000;
/** The initial delay before reconnecting, in ms. It doubles with each reconnection until an event arrives. */
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 2_000;

/** Yields events until the signal aborts. @throws {Refused} | {Unavailable}. */
async function* follow<T>(
  caller: Caller,
  kind: StreamKind<T>,
  options: StreamOptions,
): AsyncGenerator<T, void, void> {
  const { signal, giveUpMs, onConnection, silenceMs = SILENCE_MS } = options;
  let lastId = kind.lastId;
  let pauseMs = PAUSE_MS_MIN;
  let everConnected = false;
  let lostAt = performance.now();
  while (!isAborted(signal)) {
    const connection = new StreamConnection(signal);
    try {
      const { stream, base } = await connect(caller, { path: kind.path, lastId }, connection, giveUpMs);
      everConnected = true;
      onConnection?.({ kind: "connected", url: base });
      try {
        for await (const event of connection.events(stream, silenceMs)) {
          const value = kind.decode(event);
          lastId = event.id ?? lastId;
          pauseMs = PAUSE_MS_MIN;
          if (value !== undefined) yield value;
          if (isAborted(signal)) return;
        }
        throw new Error("the node closed the stream");
      } catch (error) {
        if (isAborted(signal)) return;
        caller.streamFailed(base);
        lostAt = performance.now();
        onConnection?.({ kind: "lost", url: base, reason: describeError(error) });
      }
    } catch (error) {
      if (isAborted(signal)) return;
      const retryForMs = giveUpMs ?? (everConnected ? Number.POSITIVE_INFINITY : 0);
      if (!(error instanceof Unavailable) || performance.now() - lostAt >= retryForMs) throw error;
    } finally {
      connection.close();
    }
    // Add jitter, so that clients that were disconnected together do not reconnect together.
    await sleep(pauseMs * (0.5 + Math.random() / 2), signal);
    pauseMs = Math.min(pauseMs * 2, PAUSE_MS_MAX);
  }
}

interface Connected {
  readonly stream: ReadableStream<Uint8Array>;
  readonly base: string;
}

async function connect(
  caller: Caller,
  { path, lastId }: { readonly path: string; readonly lastId: string | undefined },
  connection: StreamConnection,
  timeoutMs: number | undefined,
): Promise<Connected> {
  const headers: Record<string, string> = { accept: "text/event-stream" };
  if (lastId !== undefined) headers["last-event-id"] = lastId;
  const request: HttpRequest = { method: "GET", path, headers, streamed: true };
  return caller.run({
    request,
    effect: { kind: "none" },
    decode: decodeConnection,
    signal: connection.signal,
    timeoutMs,
  });
}

function decodeConnection({ stream, headers, base }: HttpResponse): Connected {
  const type = headers.get("content-type") ?? "";
  if (stream === undefined || !type.startsWith("text/event-stream")) {
    throw new Malformed("the response is not an event stream");
  }
  return { stream, base };
}

class StreamConnection {
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  readonly #stop = (): void => this.#controller.abort(this.#outer?.reason);
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;

  constructor(outer: AbortSignal | undefined) {
    this.#outer = outer;
    outer?.addEventListener("abort", this.#stop);
    if (isAborted(outer)) this.#stop();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /**
   * Yields events until the server ends the stream.
   * @throws {Error} if the connection breaks or is silent for `silenceMs`.
   */
  async *events(stream: ReadableStream<Uint8Array>, silenceMs: number): AsyncGenerator<ServerSentEvent> {
    const reader = stream.getReader();
    this.#reader = reader;
    const decoder = new TextDecoder();
    const parser = new EventParser();
    // Cancel the reader explicitly, because a custom `fetch` may ignore its signal.
    this.signal.addEventListener("abort", () => void reader.cancel().catch(() => undefined));
    while (!isAborted(this.signal)) {
      const { done, value } = await withTimeout(reader.read(), silenceMs);
      if (done) return;
      yield* parser.push(decoder.decode(value, { stream: true }));
    }
  }

  close(): void {
    this.#outer?.removeEventListener("abort", this.#stop);
    this.#controller.abort();
    void this.#reader?.cancel().catch(() => undefined);
  }
}

/** @throws {Error} if `read` takes longer than `ms`. */
function withTimeout<T>(read: Promise<T>, ms: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`nothing arrived for ${ms} ms`)), ms);
    void read.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function describeError(error: unknown): string {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
  return cause instanceof Error ? cause.message : String(cause);
}

/** A server-sent event, before its data is decoded. */
export interface ServerSentEvent {
  /** Defaults to `message` if the server sent no name. */
  readonly name: string;
  readonly data: string;
  /** The most recent ID that the server sent, with this event or an earlier one. */
  readonly id: string | undefined;
}

/**
 * The maximum size of an event, far above any that a node sends. It keeps a misbehaving server from filling the memory.
 */
const EVENT_CHARACTERS_MAX = 4 * 1024 * 1024;

export class EventParser {
  #rest = "";
  #name = "";
  #data: string[] = [];
  #characters = 0;
  #id: string | undefined;

  /** @throws {RangeError} for an event that is larger than any node sends. */
  push(text: string): readonly ServerSentEvent[] {
    const events: ServerSentEvent[] = [];
    const lines = (this.#rest + text).split(/\r\n|\n|\r(?!$)/);
    // Keep the incomplete last line. It includes a trailing CR, because the next chunk may start with the LF.
    this.#rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "") events.push(...this.#dispatch());
      else this.#field(line);
    }
    if (this.#characters + this.#rest.length > EVENT_CHARACTERS_MAX) {
      throw new RangeError("an event is larger than any node sends");
    }
    return events;
  }

  #dispatch(): readonly ServerSentEvent[] {
    const event = { name: this.#name || "message", data: this.#data.join("\n"), id: this.#id };
    const isEmpty = this.#data.length === 0;
    this.#name = "";
    this.#data = [];
    this.#characters = 0;
    return isEmpty ? [] : [event];
  }

  #field(line: string): void {
    const colon = line.indexOf(":");
    const name = colon < 0 ? line : line.slice(0, colon);
    const value = colon < 0 ? "" : line.slice(colon + 1).replace(/^ /, "");
    this.#characters += value.length;
    if (name === "data") this.#data.push(value);
    else if (name === "event") this.#name = value;
    else if (name === "id" && !value.includes("\0")) this.#id = value;
  }
}
