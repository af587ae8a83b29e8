import { describe, expect, it } from "vitest";
import { type Configuration, type Entry, index, nodeId } from "../../../../src/raft/index.ts";
import { leaversStepDown } from "../../checkers/leavers-step-down.ts";
import { nothingAfterAFailure } from "../../checkers/nothing-after-a-failure.ts";
import { checkFound, checkFoundAgain } from "../../checkers/recovery-gives-what-was-synced.ts";
import { removedStayRemoved } from "../../checkers/removed-stay-removed.ts";
import { LogImage } from "../../engine/log-image.ts";
import type { Observer } from "../../engine/observer.ts";
import type { SimNode } from "../../engine/sim-node.ts";
import type { View, Views } from "../../engine/views.ts";
import { attempt, effects, entry, fake, hard, hook, INITIAL, LEADS, readAnswer, store } from "./fakes.ts";

/** Each member has a data directory of its own. */
const OLD: Configuration = {
  ...INITIAL.configuration,
  members: INITIAL.configuration.members.map((member, at) => ({
    ...member,
    incarnation: `${at}`.repeat(32),
  })),
};
const [FIRST, SECOND] = OLD.members as [(typeof OLD.members)[number], (typeof OLD.members)[number]];

describe("the checker of failed disks", () => {
  it("detects a process that keeps running, sends, syncs or responds after its disk has failed (I18)", () => {
    const see = nothingAfterAFailure() as Observer;
    const node = fake(1);
    const message = { kind: "timeoutNow", from: node.id, to: nodeId("n2"), term: LEADS.term } as const;
    const deeds = [
      () => see.acted(node, effects({})),
      () => see.idled(node),
      () => see.sent(node, message),
      () => see.synced(node),
      () => see.answered(node, attempt("read"), readAnswer(1n, 1)),
    ];
    for (const deed of deeds) expect(deed).not.toThrow();
    see.failed(node);
    for (const deed of deeds) expect(deed).toThrow("I18");
    // The next process of the same node may do everything.
    Object.assign(node, { boot: 2 });
    for (const deed of deeds) expect(deed).not.toThrow();
  });
});

describe("the checker of crash recovery", () => {
  const [first, second, third] = [1, 2, 3].reduce<Entry[]>((log) => [...log, entry(log.at(-1), 1)], []) as [
    Entry,
    Entry,
    Entry,
  ];

  function image(entries: readonly Entry[]): LogImage {
    const log = new LogImage(INITIAL);
    log.apply({ seq: 1, append: entries, ...hard(1, 1) });
    return log;
  }

  it("accepts a recovered log that has all synced entries and all or none of the unsynced writes, and rejects any other (I22)", () => {
    const onItsWay = [
      { seq: 2, append: [second] },
      { seq: 3, append: [third] },
    ];
    const synced = image([first]);
    expect(() => checkFound(image([first]), synced, onItsWay)).not.toThrow();
    expect(() => checkFound(image([first, second, third]), synced, onItsWay)).not.toThrow();
    expect(() => checkFound(image([]), synced, onItsWay)).toThrow("I22");
    expect(() => checkFound(image([first, second]), synced, onItsWay)).toThrow("I22");
    expect(() => checkFound(image([entry(undefined, 2)]), synced, [])).toThrow("I22");
  });

  it("detects a second recovery that finds another log than the first (I22)", () => {
    expect(() => checkFoundAgain(image([first]), image([first]))).not.toThrow();
    expect(() => checkFoundAgain(image([first]), image([first, second]))).toThrow("a second recovery");
  });
});

describe("the checkers of member removal", () => {
  /** n1 leads, has opened its term, and goes by a configuration without itself. */
  function leaver(committed: boolean): { node: SimNode; checker: Partial<Observer> } {
    const without: Configuration = { ...OLD, voters: [SECOND.id], members: [SECOND], removed: [FIRST] };
    const view: View = { effective: without, committed: committed ? without : OLD };
    const node = fake(1);
    Object.assign(node.reducer as object, { status: () => ({ opened: true }) });
    return { node, checker: leaversStepDown({ of: () => view } as unknown as Views) };
  }

  it("detect a leader that keeps leading after its own removal is committed (I12)", () => {
    const before = leaver(false);
    expect(() => hook(before.checker, "acted")(before.node, effects({ trace: [LEADS] }))).not.toThrow();
    const after = leaver(true);
    expect(() => hook(after.checker, "acted")(after.node, effects({ trace: [LEADS] }))).toThrow("R6");
    expect(() => hook(after.checker, "idled")(after.node)).toThrow("R6");
    const follower = leaver(true);
    expect(() => hook(follower.checker, "acted")(follower.node, effects({}))).not.toThrow();
  });

  /** Appends a configuration behind the initial one, as a leader would. */
  function appending(after: Configuration): () => void {
    const node = fake(1);
    node.disk.latest.base = { ...INITIAL, configuration: OLD };
    const append = [entry(undefined, 1, { kind: "configuration", configuration: after })];
    const write = store(node, { append });
    return () => hook(removedStayRemoved(), "acted")(node, effects({ write }));
  }

  it("detect a member dropped without a removal record, and a removed ID that is used again (I12)", () => {
    const { id, incarnation } = FIRST;
    const others = OLD.members.filter((member) => member !== FIRST);
    const gone = { id, incarnation };
    const without = { ...OLD, voters: OLD.voters.filter((voter) => voter !== id), members: others };
    expect(appending({ ...without, removed: [gone] })).not.toThrow();
    expect(appending(without)).toThrow("R9");
    expect(appending({ ...OLD, removed: [gone] })).toThrow("R9");
    const another = { ...FIRST, incarnation: "9".repeat(32) };
    expect(appending({ ...OLD, members: [another, ...others], removed: [gone] })).toThrow("R9");
  });

  it("detect a configuration that drops the record of an earlier removal (I12)", () => {
    const node = fake(1);
    const gone = { id: nodeId("n9"), incarnation: "9".repeat(32) };
    node.disk.latest.base = { ...INITIAL, index: index(0), configuration: { ...OLD, removed: [gone] } };
    const write = store(node, {
      append: [entry(undefined, 1, { kind: "configuration", configuration: OLD })],
    });
    expect(() => hook(removedStayRemoved(), "acted")(node, effects({ write }))).toThrow("that is forgotten");
  });
});
