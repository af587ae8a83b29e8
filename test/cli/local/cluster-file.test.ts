import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { clusterCommand } from "../../../src/cli/cluster/nodes.ts";
import { planCluster } from "../../../src/cli/local/plan.ts";
import { type ClusterPlan, savePlan } from "../../../src/cli/shared/cluster-file.ts";
import { StartRefusal } from "../../../src/cli/shared/output.ts";
import { parseAs } from "../arguments.ts";

let data = "";
beforeEach(() => {
  data = mkdtempSync(join(tmpdir(), "raftally-file-"));
});
afterEach(() => rmSync(data, { recursive: true }));

function plan(...flags: readonly string[]): ClusterPlan {
  const parsed = parseAs(clusterCommand, ["cluster", "--data", data, ...flags]);
  return planCluster(parsed);
}

function refusal(action: () => unknown): string {
  try {
    action();
  } catch (error) {
    if (error instanceof StartRefusal) return error.message.replaceAll(data, "DATA");
    throw error;
  }
  return "it was accepted";
}

describe("cluster.json, the configuration file of a local cluster,", () => {
  it("gives each node an HTTP port from --port, and a peer port 100 above it", () => {
    expect(plan("--nodes", "2", "--port", "7000").members).toEqual([
      { id: "n1", peer: "127.0.0.1:7100", api: "http://127.0.0.1:7000" },
      { id: "n2", peer: "127.0.0.1:7101", api: "http://127.0.0.1:7001" },
    ]);
  });

  it("gives every cluster an id and a secret of its own", () => {
    expect(plan().clusterId).not.toBe(plan().clusterId);
    expect(plan().secret).toMatch(/^[0-9a-f]{48}$/);
  });

  it("keeps its saved node count and ports at a later start, whether --nodes and --port are repeated or omitted", () => {
    const made = plan("--nodes", "5", "--port", "7000");
    savePlan(data, made);
    expect(plan()).toEqual({ ...made, existed: true });
    expect(plan("--nodes", "5", "--port", "7000")).toEqual({ ...made, existed: true });
  });

  it("keeps a new cluster's bootstrap flag when it is saved and loaded, and omits the flag once it is cleared", () => {
    savePlan(data, plan());
    const stored = plan();
    expect(stored).toMatchObject({ existed: true, founding: true });
    savePlan(data, { ...stored, founding: false });
    expect(plan()).toEqual({ ...stored, founding: false });
    expect(readFileSync(join(data, "cluster.json"), "utf8")).not.toContain("founding");
  });

  it("stores node replacements and whether they are complete, and refuses invalid entries", () => {
    const made = plan();
    expect(made.newcomers).toEqual([]);
    savePlan(data, made);
    expect(readFileSync(join(data, "cluster.json"), "utf8")).not.toContain("newcomers");
    const newcomers = [
      { id: "n4", replaces: "n2", done: true },
      { id: "n5", replaces: "n4", done: false },
    ];
    savePlan(data, { ...made, newcomers });
    expect(plan()).toEqual({ ...made, newcomers, existed: true });
    const stored = JSON.parse(readFileSync(join(data, "cluster.json"), "utf8")) as object;
    for (const wrong of ["n4", [7], [{ id: "n4" }], [{ id: "../n4", replaces: "n2", done: true }]]) {
      writeFileSync(join(data, "cluster.json"), JSON.stringify({ ...stored, newcomers: wrong }));
      expect(refusal(plan)).toBeMessage("cluster.json: invalid field", "newcomers");
    }
  });

  it("is readable only by its owner, because it holds the secret", () => {
    savePlan(data, plan());
    expect(statSync(join(data, "cluster.json")).mode & 0o777).toBe(0o600);
  });

  it("refuses a --nodes or --port that differs from the stored value", () => {
    savePlan(data, plan());
    expect(refusal(() => plan("--nodes", "5"))).toBeMessage("cluster.json: other size", 3, 5);
    expect(refusal(() => plan("--port", "4001"))).toBeMessage("cluster.json: other port", 4000, 4001);
  });

  it("is refused if its format is newer, with both format numbers in the error", () => {
    writeFileSync(join(data, "cluster.json"), '{"format":2}');
    expect(refusal(() => plan())).toBeMessage("cluster.json: newer format", 2, 1);
  });

  it.each([
    ["truncated JSON", "{"],
    ["an empty object", "{}"],
    ["a member without fields", '{"format":1,"clusterId":"c","secret":"s","members":[{}]}'],
    ["an array instead of an object", "[]"],
  ])("is refused as damaged if it has %s", (_, content) => {
    writeFileSync(join(data, "cluster.json"), content);
    expect(refusal(() => plan())).toBeMessage(`cluster.json: ${content}`);
  });

  it.each([
    ["a byte-order mark", (text: string) => Buffer.from(`\ufeff${text}`)],
    ["UTF-16", (text: string) => Buffer.from(`\ufeff${text}`, "utf16le")],
    ["Windows line ends", (text: string) => Buffer.from(text.replaceAll("\n", "\r\n"))],
  ])("is still read after an editor has saved it with %s", (_, saved) => {
    const made = plan();
    savePlan(data, made);
    const path = join(data, "cluster.json");
    writeFileSync(path, saved(readFileSync(path, "utf8")));
    expect(plan()).toEqual({ ...made, existed: true });
  });

  it("is refused with the line and column of a syntax error, without quoting the file's secret", () => {
    const made = plan();
    savePlan(data, made);
    const path = join(data, "cluster.json");
    writeFileSync(path, readFileSync(path, "utf8").replace('",\n  "members"', '"\n  "members"'));
    expect(refusal(plan)).toBeMessage("cluster.json: not JSON", "line 5, column 3");
  });

  it("is reported as missing, and the start is refused, if the directory has node data but no such file", () => {
    mkdirSync(join(data, "n1"));
    expect(refusal(() => plan())).toBeMessage("cluster.json: missing", "n1");
  });

  it("cannot be saved if a parent of its directory is a regular file, and the error names the path", () => {
    const file = join(data, "file");
    writeFileSync(file, "");
    expect(refusal(() => savePlan(join(file, "below"), plan()))).toBeMessage(
      "data directory below a file",
      "DATA/file/below",
    );
    expect(readFileSync(file, "utf8")).toBe("");
  });

  it("is saved into a directory that does not exist yet, which is created with its parents", () => {
    const deep = join(data, "a", "b");
    savePlan(deep, plan());
    expect(existsSync(join(deep, "cluster.json"))).toBe(true);
  });

  it("cannot be saved under /proc, where mkdir fails although the parent exists, and the error names the path", (context) => {
    context.skip(!existsSync("/proc/self"), "needs /proc, a directory in which nobody can make one");
    expect(refusal(() => savePlan("/proc/raftally", plan()))).toBeMessage(
      "data directory in /proc",
      "/proc/raftally",
      /(?<=: ).+(?=\.$)/,
    );
  });
});
