/**
 * Calls between two threads, in both directions. Those that are made within one turn of the event loop cross as one
 * message, because a message costs more than a call.
 */

import { inspect } from "node:util";
import type { MessagePort, Worker } from "node:worker_threads";
import { defined } from "../base/index.ts";

/** What a thread does for the other one, by name. Arguments and results are copied. */
export type Calls<Names extends PropertyKey> = {
  readonly [Name in Names]: (...args: never[]) => unknown;
};

/**
 * Everything that one side says in a turn, three places for each: small flat arrays cross in half of the time of
 * objects.
 *
 *     id, name, args            a call; without a reply if the id is 0
 *     -id, result, undefined    its reply
 *     -id, undefined, error     it failed
 */
type Message = readonly unknown[];

type Remote<Theirs extends Calls<keyof Theirs>, Names extends keyof Theirs> = {
  readonly [Name in Names]: (...args: Parameters<Theirs[Name]>) => Promise<Awaited<ReturnType<Theirs[Name]>>>;
};

export type Handlers = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;
type Dispatch = (name: string, args: readonly unknown[]) => unknown;
type OnError = (name: string, thrown: unknown) => void;

const NO_BUFFERS: readonly ArrayBuffer[] = [];

interface Caller {
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
}

export class Link<Theirs extends Calls<keyof Theirs>> {
  readonly #port: MessagePort | Worker;
  readonly #later: (send: () => void) => void;
  readonly #callers: Map<number, Caller> = new Map();
  #made = 0;
  #said: unknown[] = [];
  /** Called before the next message leaves. */
  #joining: (() => void)[] = [];
  #isPlanned = false;
  /** Buffers that the next message moves to the other thread instead of copying them. */
  #transfer: ArrayBuffer[] = [];
  #hasFailed = false;

  /**
   * @param later calls its argument when everything of this turn has been said.
   */
  constructor(port: MessagePort | Worker, later: (send: () => void) => void) {
    this.#port = port;
    this.#later = later;
  }

  /** Answers the calls of the other thread from now on. */
  answer<Ours extends Calls<keyof Ours>>(ours: Ours): void {
    const calls = ours as unknown as Handlers;
    this.listen((name, args) => calls[name]?.(...args));
  }

  /**
   * Passes the calls of the other thread to `dispatch`, and starts to receive replies.
   * @param onError receives whatever a call throws or rejects with, and that call gets no reply. Without it, a rejection is sent to
   *   the caller and an exception is uncaught.
   */
  listen(dispatch: Dispatch, onError?: OnError): void {
    this.#port.on("message", (message: Message) => {
      for (let at = 0; at < message.length; at += 3) {
        const [id, first, second] = [message[at] as number, message[at + 1], message[at + 2]];
        if (id < 0) {
          this.#settle(-id, first, second as Error | undefined);
          continue;
        }
        const name = first as string;
        try {
          this.#carryOut(id, name, dispatch(name, second as readonly unknown[]), onError);
        } catch (thrown) {
          if (onError === undefined) throw thrown;
          onError(name, thrown);
        }
      }
    });
  }

  call<Name extends keyof Theirs & string>(
    name: Name,
    ...args: Parameters<Theirs[Name]>
  ): Promise<Awaited<ReturnType<Theirs[Name]>>> {
    return this.callWithTransfer(name, args, NO_BUFFERS);
  }

  /** @param transfer buffers within `args` that are moved to the other thread instead of copied. */
  callWithTransfer<Name extends keyof Theirs & string>(
    name: Name,
    args: Parameters<Theirs[Name]>,
    transfer: readonly ArrayBuffer[],
  ): Promise<Awaited<ReturnType<Theirs[Name]>>> {
    return new Promise((resolve, reject) => {
      const id = ++this.#made;
      this.#callers.set(id, { resolve, reject });
      this.#transfer.push(...transfer);
      this.#say(id, name, args);
    });
  }

  /** An object with one method for each of `names`, which makes that call. */
  proxy<Name extends keyof Theirs & string>(names: readonly Name[]): Remote<Theirs, Name> {
    const methods = names.map((name) => [
      name,
      (...args: Parameters<Theirs[Name]>) => this.call(name, ...args),
    ]);
    return Object.fromEntries(methods) as Remote<Theirs, Name>;
  }

  /** A call without a reply. */
  tell<Name extends keyof Theirs & string>(name: Name, ...args: Parameters<Theirs[Name]>): void {
    this.#say(0, name, args);
  }

  /** Calls `say` before the next message leaves, so that what it says is part of that message. */
  join(say: () => void): void {
    this.#joining.push(say);
    this.#plan();
  }

  /** Rejects all pending calls. Replies to them that still arrive are ignored. */
  fail(error: Error): void {
    this.#hasFailed = true;
    for (const { reject } of this.#callers.values()) reject(error);
    this.#callers.clear();
  }

  /** Replies with what a call has returned. */
  #carryOut(id: number, name: string, value: unknown, onError: OnError | undefined): void {
    if (id === 0) return;
    if (!(value instanceof Promise)) return this.#say(-id, value, undefined);
    value.then(
      (result: unknown) => this.#say(-id, result, undefined),
      (thrown: unknown) =>
        onError === undefined ? this.#say(-id, undefined, errorOf(thrown)) : onError(name, thrown),
    );
  }

  #settle(id: number, value: unknown, error: Error | undefined): void {
    if (this.#hasFailed && !this.#callers.has(id)) return;
    const { resolve, reject } = defined(this.#callers.get(id), "link: each call has one reply");
    this.#callers.delete(id);
    if (error === undefined) resolve(value as never);
    else reject(error);
  }

  /** Sends what was said now, and not at the end of this turn. */
  flush(): void {
    const joining = this.#joining;
    this.#joining = [];
    for (const say of joining) say();
    if (this.#said.length === 0) return;
    const message: Message = this.#said;
    const transfer = this.#transfer;
    this.#said = [];
    if (transfer.length === 0) return this.#port.postMessage(message);
    this.#transfer = [];
    this.#port.postMessage(message, transfer);
  }

  #say(...what: readonly [id: number, unknown, unknown]): void {
    this.#said.push(...what);
    this.#plan();
  }

  #plan(): void {
    if (this.#isPlanned) return;
    this.#isPlanned = true;
    this.#later(() => {
      try {
        this.flush();
      } finally {
        this.#isPlanned = false;
      }
    });
  }
}

/** What was thrown, as an error that can cross: its `cause` may be anything, and not everything can be copied. */
export function errorOf(thrown: unknown): Error {
  if (!(thrown instanceof Error)) return new Error(inspect(thrown));
  try {
    return structuredClone(thrown);
  } catch {
    const { name, message, stack } = thrown;
    return Object.assign(new Error(message), { name, stack });
  }
}
