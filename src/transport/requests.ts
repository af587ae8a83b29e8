/**
 * Request connections carry requests to a peer and its responses back. They are separate from the links, so that a large
 * request never delays a heartbeat.
 *
 * A request connection belongs to the link in the same direction. It is dialled once that link is up, at the same
 * address, and is closed with it, so the link's rules for admitting a peer apply to both. It also uses the link's
 * keepalive timer.
 */

import type { Socket } from "node:net";
import { formatAddress } from "../base/index.ts";
import type { NodeId } from "../raft/index.ts";
import type { Accepted } from "./accept.ts";
import { formatRemote, type HostPort } from "./address.ts";
import type { Context } from "./context.ts";
import { dialPeer, redialDelayMs, type Welcomed } from "./dial.ts";
import { FRAME_HEADER_BYTES, FrameReader } from "./frame.ts";
import { SILENT_INTERVALS_MAX } from "./options.ts";
import {
  ABORT,
  CANCEL,
  decodeRequestMessage,
  END,
  encodeRequestFrame,
  PART,
  PING,
  PONG,
  REQUEST,
  type RequestMessage,
} from "./request-codec.ts";
import { secretsIn } from "./secret.ts";
import type { OnResponse, Responder } from "./types.ts";
import { REQUESTS_PATH } from "./upgrade.ts";

/** Streams may fill only this share of `queueBytesMax`, so that they leave room for the responses to writes. */
const STREAM_QUEUE_SHARE = 1 / 8;

interface ConnectionListener {
  /** Returns false if this side does not expect a message of that kind. */
  onMessage(message: RequestMessage): boolean;
  /** Called once, in a microtask after the connection has closed. */
  onClosed(): void;
}

/** The parts that both sides of a request connection share: framing, the limit on queued bytes, and liveness. */
class Connection {
  readonly #peer: NodeId;
  readonly #socket: Socket;
  readonly #secret: string;
  readonly #newer: boolean;
  readonly #remote: string;
  readonly #context: Context;
  readonly #listener: ConnectionListener;
  #isOpen = true;
  #received = true;
  #silentIntervals = 0;

  constructor(
    peer: NodeId,
    { socket, secret, newer }: Accepted | Welcomed,
    context: Context,
    listener: ConnectionListener,
  ) {
    this.#peer = peer;
    this.#socket = socket;
    this.#secret = secret;
    this.#newer = newer;
    this.#remote = formatRemote(socket);
    this.#context = context;
    this.#listener = listener;
    const reader = new FrameReader(context.settings.frameBytesMax);
    socket.on("data", (chunk: Buffer) => {
      this.#received = true;
      const fault = reader.push(chunk, this.#onPayload);
      if (fault !== undefined) this.abort("badFrame", fault);
    });
    // A "close" event follows every error. This listener only keeps the error from crashing the process.
    socket.on("error", () => undefined);
    socket.on("end", () => this.close());
    socket.on("close", () => this.close());
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Whether any data has arrived in the current keepalive interval. */
  get hasReceived(): boolean {
    return this.#received;
  }

  get queuedBytes(): number {
    return this.#socket.writableLength;
  }

  /**
   * Queues a message. All messages of the current task go out in one write. A message that exceeds a limit closes the
   * connection, because dropping it would let later messages overtake it.
   * @returns false if the message was not queued.
   */
  send(message: RequestMessage): boolean {
    if (!this.#isOpen) return false;
    const { queueBytesMax, frameBytesMax } = this.#context.settings;
    const socket = this.#socket;
    const frame = encodeRequestFrame(message);
    if (frame.length - FRAME_HEADER_BYTES > frameBytesMax) {
      this.abort("packetTooLong", `a message has ${frame.length} bytes, and the limit is ${frameBytesMax}`);
    } else if (socket.writableLength >= queueBytesMax) {
      this.abort("requestQueueFull", `${socket.writableLength} bytes are waiting to be sent`);
    } else {
      if (socket.writableCorked === 0) {
        socket.cork();
        queueMicrotask(this.#flush);
      }
      socket.write(frame);
    }
    return this.#isOpen;
  }

  /** Runs once per keepalive interval. Closes the connection if the peer is silent or the secret has been retired. */
  checkLiveness(): void {
    if (!secretsIn(this.#context.secret).includes(this.#secret)) this.close();
    this.#silentIntervals = this.#received ? 0 : this.#silentIntervals + 1;
    this.#received = false;
    if (this.#silentIntervals < SILENT_INTERVALS_MAX) return;
    this.abort("linkSilent", `nothing arrived for ${SILENT_INTERVALS_MAX} keepalive intervals`);
  }

  abort(event: string, why: string): void {
    if (!this.#isOpen) return;
    this.close();
    const detail = `The request connection with ${this.#peer} was closed: ${why}.`;
    this.#context.handlers.onNotice({ event, remote: this.#remote, detail });
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#socket.destroy();
    queueMicrotask(() => this.#listener.onClosed());
  }

  readonly #flush = (): void => this.#socket.uncork();

  readonly #onPayload = (payload: Uint8Array): boolean => {
    if (!this.#isOpen) return false;
    const message = decodeRequestMessage(payload);
    if (typeof message === "string") this.abort("badFrame", message);
    // A newer version may have added kinds of messages.
    else if (!this.#listener.onMessage(message) && !this.#newer)
      this.abort("badFrame", `an unexpected message of kind ${message[0]}`);
    return this.#isOpen;
  };
}

interface PendingRequest {
  readonly onResponse: OnResponse;
  readonly onLost: () => void;
}

/** The request connection that this node dials. It reconnects until it is closed. */
export class OutboundRequests {
  readonly #peer: NodeId;
  readonly #address: HostPort;
  readonly #context: Context;
  readonly #closing = new AbortController();
  readonly #pending = new Map<number, PendingRequest>();
  #connection: Connection | undefined;
  #retry: NodeJS.Timeout | undefined;
  /** The number of dials since a connection last survived a keepalive check. It sets the backoff. */
  #attempts = 0;
  #lastId = 0;

  constructor(peer: NodeId, address: HostPort, context: Context) {
    this.#peer = peer;
    this.#address = address;
    this.#context = context;
    void this.#dial();
  }

  request(body: unknown, onResponse: OnResponse, onLost: () => void): (() => void) | undefined {
    const id = ++this.#lastId;
    if (this.#connection?.send([REQUEST, id, body]) !== true) return undefined;
    this.#pending.set(id, { onResponse, onLost });
    return () => {
      if (this.#pending.delete(id)) this.#connection?.send([CANCEL, id]);
    };
  }

  /** Called once per keepalive interval. */
  keepAlive(): void {
    const connection = this.#connection;
    connection?.checkLiveness();
    if (connection?.isOpen !== true) return;
    this.#attempts = 0;
    if (connection.queuedBytes === 0) connection.send([PING, 0]);
  }

  close(): void {
    this.#closing.abort();
    clearTimeout(this.#retry);
    this.#connection?.close();
  }

  async #dial(): Promise<void> {
    const { signal } = this.#closing;
    const { handlers } = this.#context;
    const target = { id: this.#peer, ...this.#address, path: REQUESTS_PATH } as const;
    const outcome = await dialPeer(target, this.#context, signal);
    if (signal.aborted) {
      if (outcome.kind === "up") outcome.socket.destroy();
    } else if (outcome.kind === "up") {
      this.#connection = new Connection(this.#peer, outcome, this.#context, {
        onMessage: (message) => this.#onMessage(message),
        onClosed: () => this.#onClosed(),
      });
      handlers.onRequestConnection?.(this.#peer, true);
    } else {
      // If the peer is down, its link closes before the third attempt and reports the failure.
      if (this.#attempts === 2) {
        const detail = `No request connection to ${this.#peer}: ${outcome.detail}.`;
        handlers.onNotice({ event: "dialFailed", remote: formatAddress(this.#address), detail });
      }
      this.#scheduleRedial();
    }
  }

  #scheduleRedial(): void {
    if (this.#closing.signal.aborted) return;
    const delayMs = redialDelayMs(this.#attempts++, this.#context.settings);
    this.#retry = setTimeout(() => void this.#dial(), delayMs);
  }

  #onMessage([code, id, body]: RequestMessage): boolean {
    if (code !== PART && code !== END && code !== ABORT) return code === PONG;
    // A response to a cancelled request may still arrive, and is ignored.
    const pending = this.#pending.get(id);
    if (code !== PART) this.#pending.delete(id);
    if (code === ABORT) pending?.onLost();
    else pending?.onResponse(body, code === END);
    return true;
  }

  #onClosed(): void {
    this.#connection = undefined;
    this.#scheduleRedial();
    this.#context.handlers.onRequestConnection?.(this.#peer, false);
    for (const [id, { onLost }] of this.#pending) {
      this.#pending.delete(id);
      onLost();
    }
  }
}

/** A request connection that a peer dialled. */
export class InboundRequests {
  readonly #peer: NodeId;
  readonly #context: Context;
  readonly #connection: Connection;
  /** The requests that have not ended, each with its listener for cancellation. */
  readonly #open = new Map<number, (() => void) | undefined>();
  #lastId = 0;
  #isPongSent = false;
  #isRefusing = false;

  constructor(accepted: Accepted, context: Context) {
    this.#peer = accepted.peer;
    this.#context = context;
    this.#connection = new Connection(accepted.peer, accepted, context, {
      onMessage: (message) => this.#onMessage(message),
      onClosed: () => {
        for (const id of this.#open.keys()) this.#cancel(id);
      },
    });
  }

  /** Called once per keepalive interval. */
  keepAlive(): void {
    // On a slow network the peer's ping may be stuck behind a large request, so send a pong unasked.
    if (this.#connection.hasReceived && !this.#isPongSent) this.#connection.send([PONG, 0]);
    this.#isPongSent = false;
    this.#connection.checkLiveness();
  }

  /** Ignores all further requests. Responses to earlier requests are still sent. */
  refuseRequests(): void {
    this.#isRefusing = true;
  }

  close(): void {
    this.#connection.close();
  }

  #onMessage([code, id, body]: RequestMessage): boolean {
    if (code === REQUEST) {
      if (id > this.#lastId) this.#onRequest(id, body);
      else this.#connection.abort("badFrame", `request ${id} came after request ${this.#lastId}`);
    } else if (code === CANCEL) {
      this.#cancel(id);
    } else if (code === PING) {
      this.#isPongSent = true;
      this.#connection.send([PONG, 0]);
    } else {
      return false;
    }
    return true;
  }

  #onRequest(id: number, request: unknown): void {
    if (this.#isRefusing) return;
    this.#lastId = id;
    this.#open.set(id, undefined);
    const responder: Responder = {
      send: (body) => this.#sendPart(id, body),
      end: (body) => {
        if (this.#open.delete(id)) this.#connection.send([END, id, body]);
      },
      onCancel: (listener) => {
        if (this.#open.has(id)) this.#open.set(id, listener);
        else listener();
      },
    };
    this.#context.handlers.onRequest?.(this.#peer, request, responder);
  }

  #sendPart(id: number, body: unknown): void {
    if (!this.#open.has(id)) return;
    if (this.#connection.queuedBytes < this.#context.settings.queueBytesMax * STREAM_QUEUE_SHARE) {
      this.#connection.send([PART, id, body]);
    } else {
      this.#connection.send([ABORT, id]);
      this.#cancel(id);
    }
  }

  #cancel(id: number): void {
    const listener = this.#open.get(id);
    this.#open.delete(id);
    listener?.();
  }
}
