/**
 * Remote calls between two threads, in both directions. Several calls and replies can share one message, because
 * posting a message costs more than adding a call to it.
 */

import { inspect } from "node:util";
import type { MessagePort, Worker } from "node:worker_threads";
import { defined } from "../base/index.ts";

/** The functions that a thread offers to the other one, by name. Arguments and results are copied between the threads. */
export type Calls<Names extends PropertyKey> = {
  readonly [Name in Names]: (...args: never[]) => unknown;
};

/**
 * A batch of calls and replies, with three array elements for each. Small flat arrays are copied between threads twice as
 * fast as objects.
 *
 *     id, name, args            a call; without a reply if the id is 0
 *     -id, result, undefined    its reply
 *     -id, undefined, error     the call failed
 */
type Message = readonly unknown[];

type Remote<Peer extends Calls<keyof Peer>, Names extends keyof Peer> = {
  readonly [Name in Names]: (...args: Parameters<Peer[Name]>) => Promise<Awaited<ReturnType<Peer[Name]>>>;
};

export type Handlers = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;
type Dispatch = (name: string, args: readonly unknown[]) => unknown;
type OnError = (name: string, thrown: unknown) => void;

const NO_BUFFERS: readonly ArrayBuffer[] = [];

interface PendingCall {
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
}

export class Link<Peer extends Calls<keyof Peer>> {
  readonly #port: MessagePort | Worker;
  readonly #defer: (send: () => void) => void;
  readonly #pending: Map<number, PendingCall> = new Map();
  #lastId = 0;
  #outbox: unknown[] = [];
  /** Hooks that run once, before the next message is sent. */
  #flushHooks: (() => void)[] = [];
  #isFlushScheduled = false;
  /** Buffers that the next message moves to the other thread instead of copying them. */
  #transfer: ArrayBuffer[] = [];
  #hasFailed = false;

  /**
   * @param defer - schedules the sending of a message. All calls and replies that are queued before the message is sent
   * become part of it.
   */
  constructor(port: MessagePort | Worker, defer: (send: () => void) => void) {
    this.#port = port;
    this.#defer = defer;
  }

  /** Serves the other thread's calls with `handlers`, and starts to receive replies. */
  serve<Local extends Calls<keyof Local>>(handlers: Local): void {
    const calls = handlers as unknown as Handlers;
    this.listen((name, args) => calls[name]?.(...args));
  }

  /**
   * Passes the calls of the other thread to `dispatch`, and starts to receive replies.
   * @param onError - if set, receives the error of each call that throws or rejects, and the failed call gets no reply.
   * Without `onError`, a rejected promise is reported to the caller, and a synchronous exception is left uncaught.
   */
  listen(dispatch: Dispatch, onError?: OnError): void {
    this.#port.on("message", (message: Message) => {
      for (let at = 0; at < message.length; at += 3) {
        const id = message[at] as number;
        const first = message[at + 1];
        const second = message[at + 2];
        if (id < 0) {
          this.#settle(-id, first, second as Error | undefined);
          continue;
        }
        const name = first as string;
        try {
          this.#reply(id, name, dispatch(name, second as readonly unknown[]), onError);
        } catch (thrown) {
          if (onError === undefined) throw thrown;
          onError(name, thrown);
        }
      }
    });
  }

  call<Name extends keyof Peer & string>(
    name: Name,
    ...args: Parameters<Peer[Name]>
  ): Promise<Awaited<ReturnType<Peer[Name]>>> {
    return this.callWithTransfer(name, args, NO_BUFFERS);
  }

  /** @param transfer - buffers within `args` that are moved to the other thread instead of copied. */
  callWithTransfer<Name extends keyof Peer & string>(
    name: Name,
    args: Parameters<Peer[Name]>,
    transfer: readonly ArrayBuffer[],
  ): Promise<Awaited<ReturnType<Peer[Name]>>> {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      this.#pending.set(id, { resolve, reject });
      for (const buffer of transfer) this.#transfer.push(buffer);
      this.#enqueue(id, name, args);
    });
  }

  /**
   * Returns an object with one method for each of `names`. Each method calls the function of that name in the other
   * thread.
   */
  proxy<Name extends keyof Peer & string>(names: readonly Name[]): Remote<Peer, Name> {
    const methods = names.map((name) => [
      name,
      (...args: Parameters<Peer[Name]>) => this.call(name, ...args),
    ]);
    return Object.fromEntries(methods) as Remote<Peer, Name>;
  }

  /** A call without a reply. */
  notify<Name extends keyof Peer & string>(name: Name, ...args: Parameters<Peer[Name]>): void {
    this.#enqueue(0, name, args);
  }

  /** Like {@link notify}, but sends the message now. */
  notifyNow<Name extends keyof Peer & string>(name: Name, ...args: Parameters<Peer[Name]>): void {
    this.#outbox.push(0, name, args);
    this.flush();
  }

  /** Runs `hook` just before the next message is sent, so that the hook's calls are part of that message. */
  beforeFlush(hook: () => void): void {
    this.#flushHooks.push(hook);
    this.#scheduleFlush();
  }

  /** Rejects all pending calls. Replies to those calls that arrive later are ignored. */
  fail(error: Error): void {
    this.#hasFailed = true;
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }

  /** Sends a call's return value to the caller, after awaiting it if it is a promise. */
  #reply(id: number, name: string, value: unknown, onError: OnError | undefined): void {
    if (id === 0) return;
    if (!(value instanceof Promise)) return this.#enqueue(-id, value, undefined);
    value.then(
      (result: unknown) => this.#enqueue(-id, result, undefined),
      (thrown: unknown) =>
        onError === undefined
          ? this.#enqueue(-id, undefined, toCloneableError(thrown))
          : onError(name, thrown),
    );
  }

  #settle(id: number, value: unknown, error: Error | undefined): void {
    if (this.#hasFailed && !this.#pending.has(id)) return;
    const { resolve, reject } = defined(this.#pending.get(id), "link: each call has one reply");
    this.#pending.delete(id);
    if (error === undefined) resolve(value as never);
    else reject(error);
  }

  /** Sends the queued calls and replies now, without waiting for the scheduled flush. */
  flush(): void {
    if (this.#flushHooks.length > 0) for (const hook of this.#flushHooks.splice(0)) hook();
    if (this.#outbox.length === 0) return;
    const message: Message = this.#outbox;
    const transfer = this.#transfer;
    this.#outbox = [];
    if (transfer.length > 0) this.#transfer = [];
    this.#port.postMessage(message, transfer);
  }

  #enqueue(id: number, first: unknown, second: unknown): void {
    this.#outbox.push(id, first, second);
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#defer(this.#scheduledFlush);
  }

  readonly #scheduledFlush = (): void => {
    try {
      this.flush();
    } finally {
      this.#isFlushScheduled = false;
    }
  };
}

/**
 * Converts a thrown value to an error that can be sent to another thread. If the error cannot be cloned, for example
 * because of its `cause`, only its name, message and stack are kept.
 */
export function toCloneableError(thrown: unknown): Error {
  if (!(thrown instanceof Error)) return new Error(inspect(thrown));
  try {
    return structuredClone(thrown);
  } catch {
    const { name, message, stack } = thrown;
    return Object.assign(new Error(message), { name, stack });
  }
}
