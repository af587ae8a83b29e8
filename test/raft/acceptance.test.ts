/**
 * Random followers whose logs have diverged from the leader's get random messages of that leader, late and repeated
 * ones too. Up to the index that a follower acknowledges, both logs are equal.
 */

import { expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import { type Index, index, type Message, nodeId, Raft, type Ready, term } from "../../src/raft/index.ts";
import { cases, least } from "../support/cases.ts";
import { buildConfiguration, buildLog, message } from "./builders.ts";
import { Disk } from "./disk.ts";
import { initialMeta } from "./initial-meta.ts";
import { SETTINGS } from "./kit.ts";

const BASE = initialMeta(buildConfiguration(["a", "b", "c"]));

/** Terms that never go back, all even or all odd: two logs that part do not meet again. */
function termsFrom(prng: Prng, first: number, count: number): readonly number[] {
  let at = first;
  return Array.from({ length: count }, () => {
    at += prng.pick([0, 0, 2]);
    return at;
  });
}

class Follower {
  readonly #prng: Prng;
  readonly #leader: Disk;
  readonly #disk: Disk;
  readonly #raft: Raft;
  readonly #term: number;
  /** What the leader has committed, and what it knows this follower to hold. */
  #committed: number;
  #accepted = 0;
  acceptances = 0;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    const prng = this.#prng;
    const leading = termsFrom(prng, 2, prng.between(2, 9));
    const common = prng.between(0, leading.length);
    const parted = (leading[common - 1] ?? 2) + 1;
    const own = [...leading.slice(0, common), ...termsFrom(prng, parted, prng.between(0, 5))];
    this.#term = Math.max(...leading, ...own) + 1;
    const commit = index(prng.between(0, common));
    this.#committed = prng.between(commit, leading.length);
    const hardState = { term: term(this.#term), vote: undefined, commit };
    this.#leader = new Disk(hardState, BASE, buildLog(BASE, leading));
    this.#disk = new Disk(hardState, BASE, buildLog(BASE, own));
    this.#raft = new Raft({
      self: nodeId("b"),
      seed,
      hardState,
      base: BASE,
      snapshot: undefined,
      entries: this.#disk.entries,
      applied: index(0),
      settings: SETTINGS,
    });
  }

  /** The leader says something, or what it has sent arrives. */
  step(): void {
    const prng = this.#prng;
    const { last } = this.#leader;
    this.#committed = prng.between(this.#committed, last.index);
    const dice = prng.real();
    if (dice < 0.6) this.#append(prng.between(0, last.index), prng.between(0, 3));
    else if (dice < 0.8) this.#heartbeat();
    else if (this.#committed > 0) this.#snapshot(index(prng.between(1, this.#committed)));
    this.#carryOut(this.#raft.ready());
  }

  #append(at: number, count: number): void {
    const { index: previous, term: of, chain } = this.#leader.metaAt(at);
    const entries = this.#leader.entries.slice(at, at + count);
    const body = { previous: { index: previous, term: of }, previousChain: chain, entries };
    this.#hear(message("append", this.#envelope, { ...body, commit: index(this.#committed) }));
  }

  #heartbeat(): void {
    const leaderCommit = index(this.#committed);
    const commit = index(Math.min(this.#committed, this.#accepted));
    this.#hear(message("heartbeat", this.#envelope, { commit, leaderCommit, round: 0 }));
  }

  #snapshot(at: Index): void {
    const meta = this.#leader.metaAt(at);
    this.#disk.files.set(at, { meta, machine: { applied: at, history: [] } });
    this.#raft.step({ kind: "snapshotReceived", snapshot: meta });
  }

  get #envelope(): { from: string; to: string; term: number } {
    return { from: "a", to: "b", term: this.#term };
  }

  #hear(heard: Message): void {
    this.#raft.step({ kind: "receive", message: heard });
  }

  /** Its disk and its state machine do at once what they are asked for. */
  #carryOut({ write, send, restore, apply }: Ready): void {
    if (write !== undefined) this.#disk.commit(write);
    for (const said of send) this.#check(said);
    if (write !== undefined) this.#raft.step({ kind: "persisted", seq: write.seq });
    const applied = apply.at(-1)?.index ?? restore?.index;
    if (applied !== undefined) this.#raft.step({ kind: "applied", index: applied });
    if (write !== undefined || applied !== undefined) this.#carryOut(this.#raft.ready());
  }

  #check(said: Message): void {
    if (said.kind !== "appendResponse" || !said.ok) return;
    const { match } = said;
    expect(match, "it accepts what there is").toBeLessThanOrEqual(this.#leader.last.index);
    if (match >= this.#disk.base.index) {
      expect(this.#disk.metaAt(match).chain, `the logs agree up to ${match}`).toBe(
        this.#leader.metaAt(match).chain,
      );
    }
    this.#accepted = Math.max(this.#accepted, match);
    this.acceptances += 1;
  }
}

it("a follower with a divergent log acknowledges only indexes up to which its log equals the leader's", () => {
  let acceptances = 0;
  for (let seed = 1; seed <= cases(1_500); seed++) {
    const follower = new Follower(seed);
    try {
      for (let at = 0; at < 8; at++) follower.step();
    } catch (cause) {
      throw new Error(`seed ${seed}: ${cause instanceof Error ? cause.message : "?"}`, { cause });
    }
    acceptances += follower.acceptances;
  }
  // Guards the test itself.
  expect(acceptances).toBeGreaterThan(least(3_000));
});
