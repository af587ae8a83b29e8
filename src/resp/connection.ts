/** One client: its requests in, its replies out in the same order. */

import type { Socket } from "node:net";
import { assert } from "../base/index.ts";
import { ProtocolError, RequestParser } from "./parser.ts";
import { bytesIn, CommandError, type Counting, LIST_BYTES_MAX, type Plan } from "./plan.ts";
import type { Admit } from "./rate-limit.ts";
import { error } from "./replies.ts";
import { isPlainAdd, type Runner } from "./runner.ts";
import type { Session } from "./session.ts";

/** Operations that are carried out together. */
const TOGETHER_MAX = 10_000;
/** Commands with an identity each that are under way at the same time. */
const EACH_MAX = 256;
/** Commands that wait. Then the client waits, too. */
const WAITING_MAX = 20_000;
/** A reply that is known already counts for one more command with each of these. */
const HEAVY_BYTES = 1_024;
/** Refusals that wait. The client is cut off that sends more. */
const REFUSED_MAX = 1_000_000;
/** How often a client that waits is looked at, ms. */
const LOOK_MS = 100;
/** A client that reads no replies is not read either once so many bytes wait for it, and is cut off after a while. */
const UNREAD_BYTES_MAX = 1_048_576;
const UNREAD_MS = 30_000;
/** How long a connection that has ended on this side is kept for what the client still sends, ms. */
const LINGER_MS = 100;

const OVERLOADED = error("OVERLOADED Too many commands wait for a leader. Nothing was changed");
/** A web page can make a browser send these. */
const OF_BROWSERS = /^(?:post|host:)$/i;

export interface ConnectionParts {
  readonly session: Session;
  readonly runner: Runner;
  /** Undefined without a rate limit. */
  readonly admit: Admit | undefined;
  /** Hears the name of each command, and how often it came in a row. */
  readonly count: (name: string, times: number) => void;
  readonly onError: (failure: Error) => void;
}

/** What can be carried out with others, or is a reply already. */
type Together = string | Counting;

export class Connection {
  readonly #socket: Socket;
  readonly #parts: ConnectionParts;
  readonly #parser = new RequestParser();
  /** Requests that were not charged yet. */
  #uncharged: (readonly string[])[] = [];
  #isCharging = false;
  #plans: Plan[] = [];
  /** Commands in them. */
  #waiting = 0;
  #refused = 0;
  #isBusy = false;
  /** Whether no request is read any more. */
  #isEnding = false;
  /** The reply behind all others, if the client has sent what makes no sense. */
  #farewell: string | undefined;
  #out = "";
  /** Whether the client has to read before anything else is done for it. */
  #isUnread = false;
  #whenRead: (() => void) | undefined;
  /** While the client waits for its commands. */
  #look: NodeJS.Timeout | undefined;

  constructor(socket: Socket, parts: ConnectionParts) {
    this.#socket = socket;
    this.#parts = parts;
    socket.on("data", (chunk: Buffer) => this.#take(chunk));
    socket.on("drain", () => {
      socket.setTimeout(0);
      this.#isUnread = false;
      this.#whenRead?.();
      this.#readOn();
    });
    // Node.js does not count the time while the client still takes something of a write.
    socket.on("timeout", () => socket.destroy());
    // It may still read.
    socket.on("end", () => this.end());
    socket.on("close", () => {
      this.#whenRead?.();
      clearInterval(this.#look);
    });
    // What it says is told by `close`.
    socket.on("error", () => undefined);
  }

  /** Ends it as soon as no reply is due. */
  end(): void {
    this.#isEnding = true;
    if (!this.#isBusy && !this.#isCharging) this.#finish();
  }

  #take(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#parser.feed(chunk);
    try {
      for (let request = this.#parser.next(); request !== undefined; request = this.#parser.next()) {
        if (OF_BROWSERS.test(request[0] ?? "")) return void this.#socket.destroy();
        if (this.#parts.admit === undefined) this.#plan(request);
        else this.#uncharged.push(request);
        if (this.#isEnding) break;
      }
    } catch (failure) {
      if (!(failure instanceof ProtocolError)) return this.#fail(failure);
      this.#farewell = error(`ERR Protocol error: ${failure.message}`);
      this.#isEnding = true;
    }
    if (this.#waiting + this.#uncharged.length >= WAITING_MAX) this.#wait();
    if (this.#parts.admit === undefined) this.#begin();
    else this.#charge(this.#parts.admit).catch((failure: unknown) => this.#fail(failure));
  }

  async #charge(admit: NonNullable<ConnectionParts["admit"]>): Promise<void> {
    if (this.#isCharging) return;
    this.#isCharging = true;
    while (this.#uncharged.length > 0) {
      const requests = this.#uncharged;
      this.#uncharged = [];
      const refusals = await admit(requests);
      for (const [at, request] of requests.entries()) {
        // What is behind a QUIT is not carried out.
        if (this.#parts.session.isOver) break;
        const refusal = refusals[at];
        if (refusal === undefined) this.#plan(request);
        else this.#push(this.#parts.session.refuse(request, refusal));
      }
    }
    this.#isCharging = false;
    this.#begin();
  }

  /** Nobody could tell which reply belongs to which command from here on. */
  #fail(failure: unknown): void {
    this.#parts.onError(failure as Error);
    this.#socket.destroy();
  }

  #plan(request: readonly string[]): void {
    const { session, runner } = this.#parts;
    // Only without a leader: the socket is read on then, so that its end is noticed.
    if (this.#waiting >= WAITING_MAX && runner.waitsForLeader) {
      this.#push(session.refuse(request, OVERLOADED));
      this.#refused += 1;
      if (this.#refused > REFUSED_MAX) this.#socket.destroy();
      return;
    }
    const { name, plan } = session.plan(request);
    // One add for all that are equal.
    const times = isPlainAdd(plan) && this.#parts.admit === undefined ? 1 + this.#parser.repeats() : 1;
    this.#parts.count(name, times);
    this.#push(times === 1 ? plan : { ...(plan as Counting), times });
    if (session.isOver) this.#isEnding = true;
  }

  #push(plan: Plan): void {
    this.#waiting += weightOf(plan);
    this.#plans.push(plan);
  }

  /** Lets the client wait until most of its commands are carried out, or no leader is known. */
  #wait(): void {
    if (this.#look !== undefined || this.#parts.runner.waitsForLeader) return;
    this.#socket.pause();
    this.#look = setInterval(() => {
      if (this.#waiting < WAITING_MAX / 2 || this.#parts.runner.waitsForLeader) this.#readOn();
    }, LOOK_MS);
  }

  #readOn(): void {
    if (this.#waiting < WAITING_MAX || this.#parts.runner.waitsForLeader) {
      clearInterval(this.#look);
      this.#look = undefined;
    }
    if (this.#look === undefined && !this.#isUnread) this.#socket.resume();
  }

  #begin(): void {
    if (!this.#isBusy) void this.#work();
  }

  async #work(): Promise<void> {
    this.#isBusy = true;
    try {
      while (this.#plans.length > 0 && !this.#socket.destroyed) {
        const group = this.#together();
        const once = group.length === 0 ? this.#withIdentity() : [];
        if (group.length > 0) this.#out += await this.#carryOut(group);
        else if (once.length > 0) this.#out += (await this.#parts.runner.runEach(once)).join("");
        else this.#out += await this.#carryOutNext();
        this.#flush();
        if (this.#isUnread && !this.#socket.destroyed)
          await new Promise<void>((resolve) => {
            this.#whenRead = resolve;
          });
        if (this.#look !== undefined && this.#waiting < WAITING_MAX / 2) this.#readOn();
      }
    } catch (failure) {
      this.#fail(failure);
    }
    this.#refused = 0;
    this.#flush();
    this.#isBusy = false;
    if (this.#isEnding && !this.#isCharging) this.#finish();
  }

  /** The first of the waiting plans that can be carried out together; none if the next one has to be alone. */
  #together(): readonly Together[] {
    const group: Together[] = [];
    let [size, bytes] = [0, 0];
    for (const plan of this.#plans) {
      if (!isShared(plan)) break;
      const times = timesOf(plan);
      if (typeof plan === "object") {
        size += plan.operations.length * times;
        bytes += bytesIn(plan.operations) * times;
      }
      // A single command may have more.
      if (group.length > 0 && (size > TOGETHER_MAX || bytes > LIST_BYTES_MAX)) break;
      group.push(plan);
      this.#waiting -= weightOf(plan);
    }
    this.#plans = this.#plans.slice(group.length);
    return group;
  }

  /** The first of the waiting plans that each have an identity of their own. */
  #withIdentity(): readonly Counting[] {
    const group: Counting[] = [];
    for (const plan of this.#plans) {
      if (typeof plan === "string" || plan.kind !== "count" || plan.once === undefined) break;
      if (group.length === EACH_MAX) break;
      group.push(plan);
      this.#waiting -= weightOf(plan);
    }
    this.#plans = this.#plans.slice(group.length);
    return group;
  }

  async #carryOut(group: readonly Together[]): Promise<string> {
    const counting = group.filter((plan) => typeof plan === "object");
    const replies = counting.length === 0 ? [] : await this.#parts.runner.run(counting);
    let [text, at] = ["", 0];
    for (const plan of group) text += typeof plan === "string" ? plan : (replies[at++] ?? "");
    return text;
  }

  async #carryOutNext(): Promise<string> {
    const plan = this.#plans.shift() ?? "";
    this.#waiting -= weightOf(plan);
    assert(typeof plan === "object" && plan.kind === "ask", "resp: all others are carried out together");
    try {
      return await plan.ask();
    } catch (refusal) {
      if (!(refusal instanceof CommandError)) throw refusal;
      return error(refusal.message);
    }
  }

  #flush(): void {
    if (this.#out === "") return;
    const text = this.#out;
    this.#out = "";
    if (this.#socket.destroyed) return;
    this.#socket.write(text, "latin1");
    if (this.#socket.writableLength < UNREAD_BYTES_MAX || this.#isUnread) return;
    this.#isUnread = true;
    this.#socket.pause();
    this.#socket.setTimeout(UNREAD_MS);
  }

  #finish(): void {
    this.#out += this.#farewell ?? "";
    this.#farewell = undefined;
    this.#flush();
    // Clients in a pool do not notice that it ends, and would keep the server from stopping.
    if (!this.#socket.destroyed)
      this.#socket.end(() => setTimeout(() => this.#socket.destroy(), LINGER_MS).unref());
  }
}

function timesOf(plan: Plan): number {
  return typeof plan === "object" && plan.kind === "count" ? (plan.times ?? 1) : 1;
}

/** In commands; large ones count for several. */
function weightOf(plan: Plan): number {
  if (typeof plan === "string") return 1 + Math.floor(plan.length / HEAVY_BYTES);
  return plan.kind === "count" ? Math.max(1, plan.operations.length) * timesOf(plan) : 1;
}

function isShared(plan: Plan): plan is Together {
  return typeof plan === "string" || (plan.kind === "count" && plan.once === undefined);
}
