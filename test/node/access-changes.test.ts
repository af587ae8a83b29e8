import { describe, expect, it } from "vitest";
import { AccessChanges } from "../../src/node/decide/access-changes.ts";
import { type Entry, type EntryBody, index } from "../../src/raft/index.ts";
import { command, entry, PLAIN, payload } from "../sim/tests/checkers/fakes.ts";
import { setting } from "../state-machine/generators/commands.ts";

const ADD = payload([command(PLAIN)]);
const REVOCATION = payload([command({ operation: setting("token:shop", undefined) })]);

/** Returns `log` followed by entries of `term`. */
function append(log: readonly Entry[], term: number, ...bodies: readonly EntryBody[]): Entry[] {
  const all = [...log];
  for (const body of bodies) all.push(entry(all.at(-1), term, body));
  return all;
}

function start(applied: number, ...bodies: readonly EntryBody[]) {
  const log = {
    applied: index(applied),
    entries: append([], 1, ...bodies),
    entry: (at: number) => log.entries[at - 1],
  };
  return { log, changes: new AccessChanges(log) };
}

describe("a change of the access rules in the log", () => {
  it("makes writes that were authorized under the older rules outdated as soon as it is appended, but reads only once it is applied", () => {
    const { log, changes } = start(0, ADD, REVOCATION, ADD);
    expect([1, 2, undefined].map((version) => changes.isOutdatedInLog(version))).toEqual([
      true,
      false,
      false,
    ]);
    log.entries = append(log.entries, 1, ADD);
    expect([changes.isOutdatedInLog(1), changes.isOutdatedInState(1)]).toEqual([true, false]);
    changes.handOut(log.entries);
    expect([changes.isOutdatedInLog(1), changes.isOutdatedInState(1)]).toEqual([true, true]);
    expect([changes.isOutdatedInLog(2), changes.isOutdatedInState(2)]).toEqual([false, false]);
  });

  it("invalidates writes authorized under older rules if it changes the rule for anonymous clients", () => {
    const { changes } = start(0, ADD, payload([command({ operation: setting("access", "{}") })]));
    expect([changes.isOutdatedInLog(1), changes.isOutdatedInLog(2)]).toEqual([true, false]);
  });

  it("makes earlier authorizations outdated even if a new leader wrote it over log entries that the node had already checked", () => {
    const { log, changes } = start(0, ADD, ADD, ADD);
    expect(changes.isOutdatedInLog(1)).toBe(false);
    log.entries = append(log.entries.slice(0, 1), 2, REVOCATION, ADD);
    expect(changes.isOutdatedInLog(1)).toBe(true);
  });

  it("is assumed to be at the last index of a loaded state or snapshot, so that earlier authorizations are outdated", () => {
    const { changes } = start(2, ADD, ADD);
    expect([changes.isOutdatedInState(1), changes.isOutdatedInState(2)]).toEqual([true, false]);
    changes.restore(9);
    expect([changes.isOutdatedInState(8), changes.isOutdatedInState(9)]).toEqual([true, false]);
  });
});

describe("a restarted node's access rules", () => {
  it("count as outdated until the node applies the token revocation that was in its log at startup", () => {
    const { log, changes } = start(0, ADD, REVOCATION);
    changes.handOut(log.entries);
    log.applied = index(1);
    expect(changes.isBehindOwnLog).toBe(true);
    log.applied = index(2);
    expect(changes.isBehindOwnLog).toBe(false);
  });

  it("no longer count as outdated once a new leader overwrites the unapplied token revocation in the node's log", () => {
    const { log, changes } = start(0, ADD, REVOCATION);
    log.entries = append(log.entries.slice(0, 1), 2, ADD);
    expect(changes.isBehindOwnLog).toBe(false);
  });

  it("do not count as outdated because of unapplied increments, or of a revocation that arrives after startup", () => {
    const { log, changes } = start(1, REVOCATION, ADD);
    log.entries = append(log.entries, 1, REVOCATION);
    expect(changes.isBehindOwnLog).toBe(false);
  });
});
