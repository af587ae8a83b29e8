import { describe, expect, it } from "vitest";
import {
  faultTolerance,
  formatCatchUp,
  formatMembership,
  formatPlan,
  formatRoughTime,
  formatTolerance,
} from "../../../src/cli/shared/membership.ts";
import { member } from "../member-samples.ts";

const THREE = [member("n1", { leads: true }), member("n2"), member("n3")];

describe("the fault tolerance of a cluster", () => {
  it.each([
    [1, "1 voter, none may fail"],
    [2, "2 voters, none may fail"],
    [3, "3 voters, 1 may fail"],
    [4, "4 voters, 1 may fail"],
    [5, "5 voters, 2 may fail"],
  ])("of one learner and %i voters is reported as `%s`", (count, text) => {
    const members = Array.from({ length: count }, (_, at) => member(`n${at + 1}`));
    expect(formatTolerance(faultTolerance([...members, member("n9", { role: "learner" })]))).toBe(text);
  });

  it("counts the joining voters during a membership change, so three voters and two joining nodes tolerate two failures", () => {
    const changing = [...THREE, member("n4", { role: "joining" }), member("n5", { role: "joining" })];
    expect(faultTolerance(changing)).toEqual({ voters: 5, mayFail: 2, reachable: 5 });
  });
});

describe("the list of members", () => {
  it("shows the leader, an unreachable voter, and the remaining fault tolerance", () => {
    const members = [...THREE.slice(0, 2), member("n3", { reachable: false, match: 90 })];
    expect(formatMembership(members)).toEqual([
      "member  role          reached  holds  url                   peer address",
      "n1      voter, leads  yes        120  http://10.0.0.1:4000  10.0.0.1:4100",
      "n2      voter         yes        120  http://10.0.0.2:4000  10.0.0.2:4100",
      "n3      voter         no          90  http://10.0.0.3:4000  10.0.0.3:4100",
      "",
      expect.toBeMessage("one voter unreachable", "3 voters, 1 may fail", 1),
    ]);
  });

  it("shows a learner's catch-up progress, and a membership change in progress", () => {
    const newcomer = member("n4", { role: "learner", catchUp: { percent: 62.4, msLeft: 3_600 } });
    const lines = formatMembership([...THREE, newcomer, member("n5", { role: "joining" })]);
    expect(lines[4]).toContain("n4      learner       yes, 62 %");
    expect(lines.slice(-3)).toEqual([
      "4 voters, 1 may fail.",
      expect.toBeMessage("change in progress", "n5"),
      expect.toBeMessage("catching up", "n4", "62 %", "4 s"),
    ]);
  });
});

describe("the member list during a membership change", () => {
  it("suggests raftally recover only if there is no leader", () => {
    const joint = (leads: boolean): string =>
      formatMembership([member("n1", { leads }), member("n2", { role: "joining", reachable: false })]).join(
        "\n",
      );
    expect(joint(false).split("\n").slice(-2)).toEqual([
      expect.toBeMessage("change in progress", "n2"),
      expect.toBeMessage("change without a leader", "raftally recover"),
    ]);
    expect(joint(true)).not.toContain("recover");
    expect(formatMembership([member("n1"), member("n2")]).join("\n")).not.toContain("recover");
  });
});

describe("the catch-up progress of a joining node", () => {
  it("is shown as a percentage, with the remaining time if it is known", () => {
    const at = (percent: number, msLeft?: number): string | undefined =>
      formatCatchUp(member("n4", { catchUp: { percent, msLeft } }));
    expect(at(0)).toBeMessage("catching up, without a time", "n4", "0 %");
    expect(at(99.97, 200)).toBeMessage("catching up", "n4", "99 %", "1 s");
    expect(formatCatchUp(member("n4"))).toBeUndefined();
    expect(formatCatchUp(member("n4", { reachable: false }))).toBeMessage("unreachable", "n4");
  });

  it("shows the remaining time in seconds, minutes or hours, depending on its length", () => {
    expect([1, 119_000, 121_000, 7_300_000].map(formatRoughTime)).toEqual(["1 s", "119 s", "2 min", "2 h"]);
  });
});

describe("the preview of a membership change", () => {
  it("shows the fault tolerance before and after", () => {
    expect(formatPlan({ voters: 4, mayFail: 1 }, { voters: 5, mayFail: 2 })).toEqual([
      "4 voters, 1 may fail → 5 voters, 2 may fail",
    ]);
  });

  it("notes that a fourth voter adds no fault tolerance", () => {
    expect(formatPlan({ voters: 3, mayFail: 1 }, { voters: 4, mayFail: 1 })).toEqual([
      "3 voters, 1 may fail → 4 voters, 1 may fail",
      expect.toBeMessage("plan: even number of voters"),
    ]);
  });

  it("warns that with two voters both must be up", () => {
    expect(formatPlan({ voters: 1, mayFail: 0 }, { voters: 2, mayFail: 0 })[1]).toBeMessage(
      "plan: second voter",
    );
    expect(formatPlan({ voters: 2, mayFail: 0 }, { voters: 3, mayFail: 1 })).toHaveLength(1);
  });

  it("warns if unreachable voters would leave no majority, or a bare majority", () => {
    const before = { voters: 3, mayFail: 1 };
    expect(formatPlan(before, { voters: 2, mayFail: 0, reachable: 1 })).toEqual([
      "3 voters, 1 may fail → 2 voters, none may fail",
      expect.toBeMessage("plan: no majority", 1, 2),
      expect.toBeMessage("plan: less tolerance"),
    ]);
    expect(formatPlan(before, { voters: 3, mayFail: 1, reachable: 2 })[1]).toBeMessage(
      "plan: bare majority",
      2,
      3,
    );
  });
});
