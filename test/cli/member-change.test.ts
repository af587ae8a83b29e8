import { describe, expect, it } from "vitest";
import { type ChangeCalls, MemberChange } from "../../src/cli/cluster/member-change.ts";
import {
  type MembershipChange,
  type MemberView,
  OutcomeUnknown,
  Refused,
  Unavailable,
} from "../../src/client/index.ts";
import { member } from "./member-samples.ts";

const VOTERS = [member("n1", { leads: true }), member("n2"), member("n3")];
const PROMOTE: MembershipChange = { kind: "promote", id: "n4" };

function learner(fields: Partial<MemberView> = {}): readonly MemberView[] {
  return [...VOTERS, member("n4", { role: "learner", ...fields })];
}

const votes = (members: readonly MemberView[]): boolean =>
  members.some(({ id, role }) => id === "n4" && role === "voter");

/** A cluster of which each look shows the next picture, and each change ends as told; the last ones stay. */
class Script implements ChangeCalls {
  changes = 0;
  #looks = 0;
  readonly #pictures: readonly (readonly MemberView[] | Error)[];
  readonly #ends: readonly (Error | undefined)[];

  constructor(
    pictures: readonly (readonly MemberView[] | Error)[],
    ends: readonly (Error | undefined)[] = [],
  ) {
    this.#pictures = pictures;
    this.#ends = ends;
  }

  async members(): Promise<{ readonly members: readonly MemberView[] }> {
    const picture = this.#pictures[Math.min(this.#looks++, this.#pictures.length - 1)];
    if (picture instanceof Error) throw picture;
    return { members: picture ?? [] };
  }

  async change(): Promise<void> {
    const end = this.#ends[Math.min(this.changes++, this.#ends.length - 1)];
    if (end !== undefined) throw end;
  }
}

interface Played {
  readonly change: MemberChange;
  readonly said: string[];
}

function play(calls: ChangeCalls, timeoutMs = 5_000): Played {
  const said: string[] = [];
  return {
    change: new MemberChange({ calls, timeoutMs, pollMs: 1, report: (line) => said.push(line) }),
    said,
  };
}

describe("a membership change by the CLI", () => {
  it("is retried while another change is in progress, and prints only one message about that other change", async () => {
    const busy = new Unavailable("ALREADY_CHANGING", "a change is under way", []);
    const joint = [...VOTERS, member("n5", { role: "joining" }), member("n4", { role: "learner" })];
    const done = [...VOTERS, member("n4")];
    const script = new Script([joint, joint, done], [busy, busy, undefined]);
    const { change, said } = play(script);
    await change.apply(PROMOTE, votes);
    expect(script.changes).toBe(3);
    expect(said).toEqual([expect.toBeMessage("change in progress", "n5")]);
  });

  it("reports the progress of a learner that must catch up before its promotion", async () => {
    const behind = new Unavailable("NOT_CAUGHT_UP", "n4 is behind", []);
    const pictures = [20, 62].map((percent) => learner({ catchUp: { percent, msLeft: 4_000 } }));
    const { change, said } = play(
      new Script([...pictures, [...VOTERS, member("n4")]], [behind, behind, undefined]),
    );
    await change.apply(PROMOTE, votes);
    expect(said).toEqual([
      expect.toBeMessage("catching up", "n4", "20 %", "4 s"),
      expect.toBeMessage("catching up", "n4", "62 %", "4 s"),
    ]);
  });

  it("is not resent if its response was lost but the change was applied", async () => {
    const lost = new OutcomeUnknown(undefined, "no answer", []);
    const script = new Script([[...VOTERS, member("n4")]], [lost]);
    await play(script).change.apply(PROMOTE, votes);
    expect(script.changes).toBe(1);
  });

  it.each([
    new Unavailable("UNREACHABLE", "nothing listens there", []),
    new Unavailable("ALREADY_CHANGING", "a change is under way", []),
    new Refused("WOULD_LOSE_QUORUM", "only 1 of 2 voters can be reached", []),
  ])("ends with an unknown outcome if its response is lost and the retry fails with $code", async (later) => {
    const lost = new OutcomeUnknown(undefined, "no answer", []);
    const script = new Script([learner(), new Unavailable("UNREACHABLE", "gone", [])], [lost, later]);
    await expect(play(script).change.apply(PROMOTE, votes)).rejects.toMatchObject({
      outcome: "unknown",
      message: expect.stringContaining(later.message),
    });
  });

  it("is still reported as applied, in the error, if it succeeded but the command's next request fails", async () => {
    const down = new Unavailable("UNREACHABLE", "nothing listens there", []);
    const script = new Script([[...VOTERS, member("n4")], down]);
    const { change } = play(script);
    await change.apply(PROMOTE, votes);
    await expect(change.contact(() => script.members())).rejects.toThrow(
      expect.toBeMessage("changed, then failed"),
    );
  });

  it("is not retried after a permanent refusal such as WOULD_LOSE_QUORUM", async () => {
    const no = new Refused("WOULD_LOSE_QUORUM", "only 1 of 2 voters can be reached", []);
    const script = new Script([learner()], [no]);
    await expect(play(script).change.apply(PROMOTE, votes)).rejects.toBe(no);
    expect(script.changes).toBe(1);
  });

  it("fails at once if no node is reachable", async () => {
    const down = new Unavailable("UNREACHABLE", "nothing listens there", []);
    await expect(play(new Script([down], [down])).change.apply(PROMOTE, votes)).rejects.toBe(down);
  });

  it("fails with the last refusal, ALREADY_CHANGING, if it is refused until its timeout", async () => {
    const busy = new Unavailable("ALREADY_CHANGING", "a change is under way", []);
    await expect(play(new Script([learner()], [busy]), 20).change.apply(PROMOTE, votes)).rejects.toBe(busy);
  });
});

describe("the CLI's wait for a node to join or catch up", () => {
  it("fails if the node is removed, but not if a stale or leaderless member list omits it", async () => {
    const behind = learner({ catchUp: { percent: 20, msLeft: 4_000 } });
    const leaderless = VOTERS.map((each) => ({ ...each, leads: false }));
    const lagging = [behind, VOTERS, VOTERS, ...Array.from({ length: 20 }, () => leaderless)];
    await play(new Script([...lagging, learner({ match: 9 })])).change.waitForCatchUp("n4");
    await expect(play(new Script([behind, VOTERS])).change.waitForCatchUp("n4")).rejects.toThrow(
      expect.toBeMessage("removed while waiting", "n4"),
    );
  });

  it("lasts until the node appears in the member list, and meanwhile prints how to start that node", async () => {
    const { change, said } = play(new Script([VOTERS, VOTERS, learner()]));
    expect((await change.waitForJoin("n4")).role).toBe("learner");
    expect(said).toEqual([expect.toBeMessage("waiting to join", "n4", "n4")]);
  });

  it("lasts through an election, until a leader reports that the node has caught up", async () => {
    const electing = [...VOTERS, member("n4", { role: "learner", match: undefined })];
    const catching = learner({ catchUp: { percent: 50, msLeft: undefined } });
    const script = new Script([catching, new Unavailable("NO_LEADER", "no leader", []), electing, learner()]);
    const { change, said } = play(script);
    await change.waitForCatchUp("n4");
    expect(said).toEqual([
      expect.toBeMessage("catching up, without a time", "n4", "50 %"),
      expect.toBeMessage("waiting for progress", "n4"),
    ]);
  });

  it("fails if the node is still behind at the timeout, and reports that the node continues to catch up", async () => {
    const catching = learner({ catchUp: { percent: 50, msLeft: 60_000 } });
    await expect(play(new Script([catching]), 20).change.waitForCatchUp("n4")).rejects.toMatchObject({
      name: "CommandFailure",
      explanation: {
        what: expect.toBeMessage("catch-up timed out", "n4", "0.02 s"),
        why: expect.toBeMessage("catch-up continues", "n4", "50 %", "60 s"),
      },
    });
    await expect(play(new Script([VOTERS]), 20).change.waitForJoin("n4")).rejects.toMatchObject({
      name: "CommandFailure",
    });
  });
});
