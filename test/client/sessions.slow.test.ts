/** A client that numbers its writes in a session, against fake HTTP nodes. */

import { describe, expect, it } from "vitest";
import { SESSION_PENDING_MAX } from "../../src/client/connection/session.ts";
import { OutcomeUnknown, RaftallyClient, Refused, Unavailable } from "../../src/client/index.ts";
import { LIMITS } from "../../src/state-machine/types.ts";
import {
  type Answer,
  type Asked,
  counted,
  type FakeNode,
  fakeNode,
  hangUp,
  json,
  problem,
} from "./fake-node.ts";
import { failure } from "./kit.ts";

/** The time of an attempt is long enough for a machine that has much else to do. */
function sessionClient(node: FakeNode, timeoutMs = 30_000): RaftallyClient {
  return new RaftallyClient({
    urls: [node.url],
    exactlyOnce: "sessions",
    timeoutMs,
    attemptTimeoutMs: Math.min(timeoutMs, 15_000),
    backoffMsMin: 5,
    backoffMsMax: 20,
    discoverMs: 0,
  });
}

const POLL = { timeout: 20_000 };

interface Place {
  readonly id: number;
  readonly seq: number;
  readonly first: number;
}

function placeOf({ headers }: Asked): Place {
  const match = /^id=(\d+), seq=(\d+), first=(\d+)$/.exec(String(headers["raftally-session"]));
  const [id = 0, seq = 0, first = 0] = (match ?? []).slice(1).map(Number);
  return { id, seq, first };
}

/** Opens sessions 1, 2, 3 …, and gives writes the answers in turn, all later ones the last. */
async function sessionNode(
  ...answers: readonly Answer[]
): Promise<FakeNode & { readonly opened: () => number }> {
  let opened = 0;
  let writes = 0;
  const node = await fakeNode((asked, response) => {
    if (asked.path === "/v1/sessions")
      json(201, `{"session":${++opened},"index":1,"term":1}`)(asked, response);
    else answers[Math.min(writes++, answers.length - 1)]?.(asked, response);
  });
  return { ...node, asked: node.asked, opened: () => opened };
}

function writesOf(node: FakeNode): readonly Asked[] {
  return node.asked.filter(({ path }) => path !== "/v1/sessions");
}

describe.concurrent("a client that deduplicates writes by session and sequence number", {
  timeout: 180_000,
}, () => {
  it("has the same limit on pending sequence numbers as the server", () => {
    expect(SESSION_PENDING_MAX).toBe(LIMITS.sessionPendingMax);
  });

  it("opens one session for concurrent writes, and gives them consecutive sequence numbers", async () => {
    const node = await sessionNode(counted("1"));
    const client = sessionClient(node);
    await Promise.all([client.increment("k"), client.set("k", 1), client.delete("k")]);
    await client.increment("k");
    expect(node.opened()).toBe(1);
    const places = writesOf(node).map(placeOf);
    expect(places.map(({ id }) => id)).toEqual([1, 1, 1, 1]);
    expect(places.map(({ seq }) => seq).toSorted((a, b) => a - b)).toEqual([1, 2, 3, 4]);
    expect(places.at(-1)).toEqual({ id: 1, seq: 4, first: 4 });
    expect(writesOf(node).every(({ idempotencyKey }) => idempotencyKey === undefined)).toBe(true);
    expect(node.asked[0]).toMatchObject({ path: "/v1/sessions", idempotencyKey: undefined });
  });

  it("acknowledges the responses received so far in each retry, so that the server can free room in a full session", async () => {
    const node = await sessionNode((asked, response) => {
      const { seq, first } = placeOf(asked);
      (seq === first ? counted("1") : problem("IDEMPOTENCY_CAPACITY"))(asked, response);
    });
    const client = sessionClient(node);
    await Promise.all([client.increment("k"), client.increment("k"), client.increment("k")]);
    expect(writesOf(node).map(placeOf).at(-1)).toEqual({ id: 1, seq: 3, first: 3 });
  });

  it("retries with the same sequence number after a lost response", async () => {
    const node = await sessionNode(hangUp, counted("1", { "idempotency-replayed": "true" }));
    expect(await sessionClient(node).increment("k")).toMatchObject({ replayed: true });
    expect(writesOf(node).map(placeOf)).toEqual([
      { id: 1, seq: 1, first: 1 },
      { id: 1, seq: 1, first: 1 },
    ]);
  });

  it("opens no session for a write that has the caller's idempotency key", async () => {
    const node = await sessionNode(counted("1"));
    await sessionClient(node).increment("k", {}, { idempotencyKey: "mine" });
    expect(node.opened()).toBe(0);
    expect(node.asked[0]?.idempotencyKey).toBe('"mine"');
  });

  it("queues writes beyond the window of pending sequence numbers until the oldest write finishes", {
    timeout: 90_000,
  }, async ({ expect }) => {
    const held: (() => void)[] = [];
    const hold: Answer = (asked, response) => void held.push(() => counted("1")(asked, response));
    const node = await sessionNode(hold);
    const client = sessionClient(node, 60_000);
    const total = SESSION_PENDING_MAX + 20;
    const all = Array.from({ length: total }, () => client.increment("k", {}, { timeoutMs: 60_000 }));
    await expect.poll(() => held.length, POLL).toBeGreaterThanOrEqual(SESSION_PENDING_MAX);
    expect(new Set(writesOf(node).map((asked) => placeOf(asked).seq)).size).toBe(SESSION_PENDING_MAX);
    let answered = 0;
    await expect
      .poll(() => {
        for (; answered < held.length; answered++) held[answered]?.();
        return new Set(writesOf(node).map((asked) => placeOf(asked).seq)).size;
      }, POLL)
      .toBe(total);
    for (; answered < held.length; answered++) held[answered]?.();
    await Promise.all(all);
    for (const { seq, first } of writesOf(node).map(placeOf)) {
      expect(seq - first).toBeLessThan(SESSION_PENDING_MAX);
      expect(first).toBeLessThanOrEqual(seq);
    }
  });

  it("fails a write with Unavailable, unsent, if it times out while the session's window is full", {
    timeout: 90_000,
  }, async ({ expect }) => {
    const node = await sessionNode(() => {});
    const client = sessionClient(node, 30_000);
    const stop = new AbortController();
    const under = Array.from({ length: SESSION_PENDING_MAX }, () =>
      failure(client.increment("k", {}, { signal: stop.signal })),
    );
    await expect.poll(() => writesOf(node).length, POLL).toBeGreaterThanOrEqual(SESSION_PENDING_MAX);
    const error = await failure(client.increment("late", {}, { timeoutMs: 100 }));
    expect(error).toBeInstanceOf(Unavailable);
    const aborted = failure(client.increment("late", {}, { signal: AbortSignal.abort(new Error("enough")) }));
    expect(await aborted).toEqual(new Error("enough"));
    stop.abort(new Error("enough"));
    await Promise.all(under);
    expect(writesOf(node).some(({ path }) => path.includes("late"))).toBe(false);
  });
});

describe.concurrent("a write that gets SESSION_EXPIRED for its deduplication session", {
  timeout: 180_000,
}, () => {
  it("is resent in a new session, and succeeds, if that was its first attempt", async () => {
    const node = await sessionNode(problem("SESSION_EXPIRED"), counted("1"));
    expect((await sessionClient(node).increment("k")).value).toBe(1n);
    expect(writesOf(node).map(placeOf)).toEqual([
      { id: 1, seq: 1, first: 1 },
      { id: 2, seq: 1, first: 1 },
    ]);
  });

  it("is Refused when the new session has expired too", async () => {
    const node = await sessionNode(problem("SESSION_EXPIRED"));
    const error = await failure(sessionClient(node).increment("k"));
    expect(error).toBeInstanceOf(Refused);
    expect(error).toMatchObject({ code: "SESSION_EXPIRED", outcome: "not-applied" });
    expect(writesOf(node).length).toBe(2);
  });

  it("fails with OutcomeUnknown, and is not resent in a new session, if an earlier response was lost", async () => {
    const node = await sessionNode(hangUp, problem("SESSION_EXPIRED"), counted("1"));
    const client = sessionClient(node);
    const error = await failure(client.increment("k"));
    expect(error).toBeInstanceOf(OutcomeUnknown);
    expect(error).toMatchObject({ outcome: "unknown", idempotencyKey: undefined });
    // Above all it was not sent in another session, where it would count a second time.
    expect(writesOf(node).map(placeOf)).toEqual([
      { id: 1, seq: 1, first: 1 },
      { id: 1, seq: 1, first: 1 },
    ]);
  });
});

describe.concurrent("a write with an unknown outcome in a deduplication session", {
  timeout: 180_000,
}, () => {
  it("gets its result when the caller repeats it with the sequence number in the error (`place`), even after other writes", async () => {
    let isKnown = false;
    const node = await sessionNode((asked, response) => {
      const { seq } = placeOf(asked);
      const answer = seq === 2 && !isKnown ? problem("OUTCOME_UNKNOWN") : counted(String(seq * 10));
      answer(asked, response);
    });
    const client = sessionClient(node);
    await client.increment("opens the session");
    const error = await failure(client.increment("k", {}, { timeoutMs: 800 }));
    if (!(error instanceof OutcomeUnknown) || error.place === undefined) throw new Error("it is known");
    const { place } = error;
    expect(place).toEqual({ session: 1, seq: 2 });
    expect((await client.increment("other")).value).toBe(30n);
    expect(writesOf(node).map(placeOf).at(-1)).toEqual({ id: 1, seq: 3, first: 2 });
    isKnown = true;
    expect((await client.increment("k", {}, { place })).value).toBe(20n);
    // Now that there is an answer nobody may ask any more, for the next write lets the cluster forget it.
    expect(await failure(client.increment("k", {}, { place }))).toBeInstanceOf(OutcomeUnknown);
    await client.increment("other");
    expect(writesOf(node).map(placeOf).at(-1)).toEqual({ id: 1, seq: 4, first: 4 });
  });

  it("stays unknown when the repeated write is refused with DISK_FULL", async () => {
    let answer = problem("OUTCOME_UNKNOWN");
    const node = await sessionNode((asked, response) =>
      (placeOf(asked).seq === 2 ? answer : counted("1"))(asked, response),
    );
    const client = sessionClient(node);
    await client.increment("opens the session");
    const place = { session: 1, seq: 2 };
    expect(await failure(client.increment("k", {}, { timeoutMs: 800 }))).toMatchObject({ place });
    answer = problem("DISK_FULL");
    expect(await failure(client.increment("k", {}, { place }))).toMatchObject({ outcome: "unknown", place });
    answer = counted("20");
    expect((await client.increment("k", {}, { place })).value).toBe(20n);
  });

  it("does not block later writes, but can no longer be resolved once they fill the session's window of sequence numbers", async () => {
    const node = await sessionNode((asked, response) => {
      (placeOf(asked).seq === 2 ? problem("OUTCOME_UNKNOWN") : counted("1"))(asked, response);
    });
    const client = sessionClient(node);
    await client.increment("opens the session");
    const error = await failure(client.increment("k", {}, { timeoutMs: 800 }));
    for (let done = 0; done < SESSION_PENDING_MAX; done += 32)
      await Promise.all(Array.from({ length: 32 }, () => client.increment("k")));
    const { seq, first } = writesOf(node).map(placeOf).at(-1) ?? { seq: 0, first: 0 };
    expect(seq).toBe(SESSION_PENDING_MAX + 2);
    expect(seq - first).toBeLessThan(SESSION_PENDING_MAX);
    const place = (error as OutcomeUnknown).place ?? { session: 0, seq: 0 };
    expect(await failure(client.increment("k", {}, { place }))).toBeInstanceOf(OutcomeUnknown);
  });

  it("stays unknown, and nothing is sent, when a client without that session repeats the write", async () => {
    const node = await sessionNode(counted("1"), problem("OUTCOME_UNKNOWN"));
    const client = sessionClient(node);
    await client.increment("opens the session");
    const error = await failure(client.increment("k", {}, { timeoutMs: 800 }));
    if (!(error instanceof OutcomeUnknown) || error.place === undefined) throw new Error("it is known");
    const { place } = error;
    const gone = await sessionNode(problem("SESSION_EXPIRED"));
    expect(await failure(sessionClient(gone).increment("k", {}, { place }))).toBeInstanceOf(OutcomeUnknown);
    expect(writesOf(gone)).toEqual([]);
  });
});

describe.concurrent("opening a deduplication session for a write", { timeout: 180_000 }, () => {
  /** A cluster that opens no session until it has a leader. */
  async function leaderless(): Promise<{ readonly client: RaftallyClient; readonly comeUp: () => void }> {
    let isUp = false;
    const node = await fakeNode((asked, response) => {
      const open = asked.path === "/v1/sessions";
      if (open && !isUp) problem("NO_LEADER", { retryAfterMs: 5 })(asked, response);
      else (open ? json(201, '{"session":4,"index":1,"term":1}') : counted("1"))(asked, response);
    });
    const comeUp = (): void => {
      isUp = true;
    };
    return { client: sessionClient(node), comeUp };
  }

  it("without a leader fails the write with Unavailable, and the next write tries again", async () => {
    const { client, comeUp } = await leaderless();
    expect(await failure(client.increment("k", {}, { timeoutMs: 800 }))).toBeInstanceOf(Unavailable);
    comeUp();
    expect((await client.increment("k")).value).toBe(1n);
  });

  it("continues, and a write with a long timeout succeeds once there is a leader, after another write that waited for it has timed out", async () => {
    const { client, comeUp } = await leaderless();
    const hasty = failure(client.increment("k", {}, { timeoutMs: 400 }));
    const patient = client.increment("k", {}, { timeoutMs: 60_000 });
    expect(await hasty).toBeInstanceOf(Unavailable);
    comeUp();
    expect((await patient).value).toBe(1n);
  });

  it("fails the write with Unavailable if every response is lost", async () => {
    const node = await fakeNode(hangUp);
    expect(await failure(sessionClient(node, 200).increment("k"))).toBeInstanceOf(Unavailable);
  });
});
