/** One direction of one connection: forwards bytes from one socket to another, subject to the faults of the link. */

import type { Socket } from "node:net";
import type { Link } from "./link.ts";
import { type Part, Splitter } from "./messages.ts";

/** With more bytes waiting, the sender is paused, as by a full socket buffer. */
const HELD_BYTES_MAX = 512 * 1024;
/**
 * The first messages of a connection are the handshake. They always pass, because without them there would be no link.
 */
const HANDSHAKE_MESSAGES = 2;

interface Due {
  readonly bytes: Buffer;
  readonly atMs: number;
  readonly isMessage: boolean;
}

export interface PipeOptions {
  readonly source: Socket;
  readonly target: Socket;
  readonly link: Link;
  /** Returns a number from 0 to less than 1. */
  readonly random: () => number;
  /** Called with each message before any fault applies to it. */
  readonly onMessage?: (bytes: Buffer, position: number) => void;
}

export class Pipe {
  readonly #options: PipeOptions;
  readonly #splitter: Splitter = new Splitter();
  readonly #queue: Due[] = [];
  readonly #unlisten: () => void;
  #heldBytes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isEnding = false;
  #isFull = false;

  constructor(options: PipeOptions) {
    this.#options = options;
    const { source, target, link } = options;
    source.on("data", (chunk: Buffer) => this.#take(chunk));
    source.on("end", () => this.#end());
    source.on("close", () => this.#end());
    target.on("drain", () => {
      this.#isFull = false;
      this.#pump();
    });
    this.#unlisten = link.onChange(() => this.#pump());
  }

  /** Drops everything that waits, and forwards nothing more. */
  close(): void {
    clearTimeout(this.#timer);
    this.#unlisten();
    this.#queue.length = 0;
  }

  #take(chunk: Buffer): void {
    const { link, source, onMessage } = this.#options;
    for (const part of this.#splitter.push(chunk)) {
      if (part.message !== undefined) onMessage?.(part.bytes, part.message);
      for (const bytes of this.#applyFaults(part)) {
        if (link.linkFault.cut === true) link.traffic.held += bytes.length;
        this.#queue.push({ bytes, atMs: this.#due(bytes.length), isMessage: part.message !== undefined });
        this.#heldBytes += bytes.length;
      }
    }
    if (this.#heldBytes > HELD_BYTES_MAX) source.pause();
    this.#pump();
  }

  /** Applies loss, damage and duplication to a part, and returns what arrives. */
  #applyFaults({ bytes, message }: Part): readonly Buffer[] {
    const { link, random } = this.#options;
    if (message === undefined || message < HANDSHAKE_MESSAGES) return [bytes];
    const { loss = 0, duplication = 0, damage = 0 } = link.linkFault;
    if (loss > 0 && random() < loss) {
      link.traffic.lost++;
      return [];
    }
    if (damage > 0 && random() < damage) {
      link.traffic.damaged++;
      const copy = Buffer.from(bytes);
      const at = 8 + Math.floor(random() * (copy.length - 8));
      copy[at] = (copy[at] ?? 0) ^ (1 << Math.floor(random() * 8));
      return [copy];
    }
    if (duplication > 0 && random() < duplication) {
      link.traffic.doubled++;
      return [bytes, bytes];
    }
    return [bytes];
  }

  /** The arrival time of these bytes. It is never before that of earlier bytes. */
  #due(count: number): number {
    const { link, random } = this.#options;
    const { delayMs = 0, jitterMs = 0, bytesPerSecond } = link.linkFault;
    const nowMs = performance.now();
    let atMs = Math.max(nowMs + delayMs + jitterMs * random(), this.#queue.at(-1)?.atMs ?? 0);
    if (bytesPerSecond !== undefined) {
      atMs = Math.max(atMs, link.freeAtMs + delayMs);
      link.freeAtMs = Math.max(link.freeAtMs, nowMs) + (count / bytesPerSecond) * 1_000;
      atMs = Math.max(atMs, link.freeAtMs + delayMs);
    }
    return atMs;
  }

  /** Forwards everything that is due. */
  #pump(): void {
    const { link, source, target } = this.#options;
    clearTimeout(this.#timer);
    if (link.linkFault.cut === true || this.#isFull) return;
    const nowMs = performance.now();
    for (let [next] = this.#queue; next !== undefined; [next] = this.#queue) {
      if (next.atMs > nowMs) {
        this.#timer = setTimeout(() => this.#pump(), next.atMs - nowMs);
        return;
      }
      this.#queue.shift();
      this.#heldBytes -= next.bytes.length;
      if (target.destroyed) continue;
      link.traffic.bytes += next.bytes.length;
      if (next.isMessage) link.traffic.messages++;
      this.#isFull = !target.write(next.bytes);
      if (this.#isFull) break;
    }
    if (source.isPaused() && this.#heldBytes <= HELD_BYTES_MAX / 2) source.resume();
    if (this.#isEnding && this.#queue.length === 0) target.end();
  }

  /** A cut link does not even pass on the end of a connection. */
  #end(): void {
    this.#isEnding = true;
    this.#pump();
  }
}
