/** Shared by the tests of the client. */

import { RaftallyClient } from "../../src/client/index.ts";
import { advanceClock } from "../support/clock.ts";
import type { Answer, FakeNode } from "./fake-node.ts";

/** A client with short pauses. The timeout of an attempt is long enough for a busy machine. */
export function clientOf(...nodes: readonly (FakeNode | string)[]): RaftallyClient {
  return new RaftallyClient({
    urls: nodes.map((node) => (typeof node === "string" ? node : node.url)),
    timeoutMs: 10_000,
    attemptTimeoutMs: 1_000,
    backoffMsMin: 5,
    backoffMsMax: 20,
    // Discovery would send additional requests, and the tests count them.
    discoverMs: 0,
  });
}

/**
 * Lets the deadline of every call pass when a request arrives, and then answers the request. A short timeout cannot
 * replace this: on a busy machine it ends before the request arrives, or cuts off the answer. Not for concurrent tests.
 */
export function atDeadline(answer: Answer): Answer {
  let hasPassed = false;
  return (asked, response) => {
    if (!hasPassed) advanceClock(120_000);
    hasPassed = true;
    answer(asked, response);
  };
}

/** The error with which a call ends. */
export async function failure(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => "it resolved",
    (error: unknown) => error,
  );
}

export function keysOf(...nodes: readonly FakeNode[]): readonly (string | undefined)[] {
  return nodes.flatMap((node) => node.asked.map((asked) => asked.idempotencyKey));
}
