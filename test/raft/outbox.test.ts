/** When each message may leave, for each rule of `Outbox` (P2 to P5). */

import { describe, expect, it } from "vitest";
import { DurabilityTracker, Outbox } from "../../src/raft/durability.ts";
import { index, type Message, term } from "../../src/raft/index.ts";
import { RaftLog } from "../../src/raft/log.ts";
import { buildConfiguration, buildLog, entryId, message } from "./builders.ts";
import { initialMeta } from "./initial-meta.ts";

const BASE = initialMeta(buildConfiguration(["a", "b"]));
const TO = { from: "a", to: "b", term: 2 };
const AT_ONCE = 0;
const AFTER_THE_TERM = 1;
const AFTER_EVERYTHING = 2;
const WHEN = [
  "without waiting for the disk",
  "once the term is on disk",
  "once the term and all entries are on disk",
];

/** Entry 1 is durable; write 1 carries the term, write 2 an entry; nothing of both is durable. */
function writing(): DurabilityTracker {
  const log = new RaftLog(BASE, buildLog(BASE, [1]), { committed: index(0), applied: index(0) });
  const durability = new DurabilityTracker(
    { term: term(1), vote: undefined, commit: index(0) },
    log.last.index,
  );
  durability.take({ term: term(2), vote: undefined, log });
  log.extend(term(2), { kind: "noop" });
  durability.take({ term: term(2), vote: undefined, log });
  return durability;
}

const MESSAGES: readonly (readonly [string, Message, number])[] = [
  ["a request for a pre-vote", message("requestPreVote", TO, { last: entryId(1, 1) }), AT_ONCE],
  ["a granted pre-vote", message("preVoteResponse", TO, { granted: true }), AT_ONCE],
  ["a refused pre-vote", message("preVoteResponse", TO, { granted: false }), AFTER_THE_TERM],
  [
    "a request for a vote",
    message("requestVote", TO, { last: entryId(2, 2), transfer: false }),
    AFTER_EVERYTHING,
  ],
  ["a granted vote", message("voteResponse", TO, { granted: true }), AFTER_THE_TERM],
  ["a refused vote", message("voteResponse", TO, { granted: false }), AFTER_THE_TERM],
  [
    "an acknowledgement of durable entries",
    message("appendResponse", TO, { ok: true, match: index(1) }),
    AFTER_THE_TERM,
  ],
  [
    "an acknowledgement of entries that are not durable yet",
    message("appendResponse", TO, { ok: true, match: index(2) }),
    AFTER_EVERYTHING,
  ],
  [
    "a refusal of an append",
    message("appendResponse", TO, { ok: false, rejected: index(9), hint: entryId(0, 0) }),
    AFTER_THE_TERM,
  ],
  [
    "an append",
    message("append", TO, { previous: entryId(0, 0), previousChain: 0, entries: [], commit: index(0) }),
    AFTER_THE_TERM,
  ],
  [
    "a heartbeat",
    message("heartbeat", TO, { commit: index(0), leaderCommit: index(0), round: 1 }),
    AFTER_THE_TERM,
  ],
  ["a heartbeat response", message("heartbeatResponse", TO, { round: 1 }), AFTER_THE_TERM],
  ["a TimeoutNow request", message("timeoutNow", TO, {}), AFTER_THE_TERM],
  [
    "a ReadIndex response",
    message("readIndexResponse", TO, { id: 1, ok: true, index: index(1) }),
    AFTER_THE_TERM,
  ],
];

describe("the queue of outgoing Raft messages", () => {
  it.each(MESSAGES.map(([what, one, seq]) => [what, WHEN[seq], one, seq] as const))(
    "releases %s %s",
    (_what, _when, one, seq) => {
      const durability = writing();
      const outbox = new Outbox();
      outbox.push(one);
      const left = [outbox.take(durability)];
      for (const durable of [AFTER_THE_TERM, AFTER_EVERYTHING]) {
        durability.persisted(durable);
        left.push(outbox.take(durability));
      }
      expect(left).toEqual(
        [AT_ONCE, AFTER_THE_TERM, AFTER_EVERYTHING].map((at) => (at === seq ? [one] : [])),
      );
    },
  );

  it("keeps the order of messages that wait for the same disk write", () => {
    const outbox = new Outbox();
    const all = MESSAGES.map(([, one]) => one);
    for (const one of all) outbox.push(one);
    const waiting = (seq: number): readonly Message[] =>
      MESSAGES.filter(([, , needed]) => needed === seq).map(([, one]) => one);
    const durability = writing();
    expect(outbox.take(durability)).toEqual(waiting(AT_ONCE));
    durability.persisted(AFTER_THE_TERM);
    expect(outbox.take(durability)).toEqual(waiting(AFTER_THE_TERM));
    durability.persisted(AFTER_EVERYTHING);
    expect(outbox.take(durability)).toEqual(waiting(AFTER_EVERYTHING));
  });
});
