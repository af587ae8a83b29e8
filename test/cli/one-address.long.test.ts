/** `status`, `top` and `doctor` at real nodes that can be reached through only one address. */

import { describe, expect, it } from "vitest";
import { SECRET, startBalancer, startHiddenNodes } from "../support/one-address.ts";
import { raftally } from "./terminal.ts";

const IDS = ["raftally-0", "raftally-1", "raftally-2"];
/** Findings that a busy machine can cause. */
const BUSY = ["slow-fsync", "slow-node", "disk-nearly-full", "node-behind", "not-ready"];

interface Report {
  readonly seen: readonly string[];
  readonly findings: readonly { readonly code: string; readonly about: string; readonly what: string }[];
}

async function doctor(url: string, env: Readonly<Record<string, string>> = {}): Promise<Report> {
  const { seen, findings } = JSON.parse(
    (await raftally(["doctor", "--url", url, "--json"], env)).out,
  ) as Report;
  return { seen, findings: findings.filter(({ code }) => !BUSY.includes(code)) };
}

/** The first two columns of the table. */
async function status(url: string): Promise<readonly string[]> {
  const { out } = await raftally(["status", "--url", url]);
  return out
    .trim()
    .split("\n")
    .slice(1)
    .map((line) => line.split(/ +/, 2).join(" "));
}

describe("a cluster that is reachable through only one address", { timeout: 240_000 }, () => {
  it("has all its nodes listed by status and doctor if the nodes forward writes, and doctor reports a killed node as unreachable", async () => {
    const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "forward" });
    const { url, route } = await startBalancer(nodes.map((node) => node.url));
    const rows = await status(url);
    expect(rows.map((row) => row.split(" ")[0])).toEqual(IDS);
    expect(rows.filter((row) => row.endsWith("leader"))).toHaveLength(1);
    await raftally(["incr", "visits", "--url", url]);
    expect((await raftally(["top", "--once", "--interval", "100ms", "--url", url])).out).toMatch(
      /^visits +1 /m,
    );

    await raftally(["access", "require", "--url", url], { RAFTALLY_SECRET: SECRET });
    const healthy = await doctor(url, { RAFTALLY_SECRET: SECRET });
    expect(healthy.findings).toEqual([]);
    expect(healthy.seen).toEqual([
      expect.stringMatching(/^Asked 3 nodes; raftally-0, raftally-1 and raftally-2 .* raftally-\d leads/),
      expect.stringContaining("every node forwards writes"),
      expect.stringContaining("backup --every"),
    ]);
    expect(await status(url)).toEqual([]);

    const dead = nodes.find(({ id }) => rows.includes(`${id} follower`));
    dead?.process.child.kill("SIGKILL");
    await dead?.process.ended;
    route(nodes.filter((node) => node !== dead).map((node) => node.url));
    const { findings } = await doctor(url, { RAFTALLY_SECRET: SECRET });
    expect(findings).toMatchObject([{ code: "unreachable-peer", about: dead?.id }]);
  });

  it("gets a doctor warning if it redirects writes to unreachable URLs", async () => {
    const [node] = await startHiddenNodes({ size: 3, advertised: "closed", writes: "redirect" });
    const { findings } = await doctor(node?.url ?? "");
    expect(findings.map(({ code, about }) => `${code} ${about}`).toSorted()).toEqual([
      "open-access raftally-0",
      ...IDS.map((id) => `unreachable-from-here ${id}`),
    ]);
    expect(findings[0]?.what).toContain("curl -L cannot write from here");
  });

  it("gets a doctor finding for each advertised URL that reaches the wrong node", async () => {
    const nodes = await startHiddenNodes({ size: 3, advertised: "rotated", writes: "redirect" });
    const url = nodes[0]?.url ?? "";
    const { findings } = await doctor(url);
    const reports = findings
      .filter(({ code }) => code !== "open-access")
      .map(({ code, about, what }) => `${code} ${about} ${/the URL reaches ([\w-]+)/.exec(what)?.[1]}`);
    expect(reports.toSorted()).toEqual(
      IDS.map((id, index) => `url-leads-elsewhere ${id} ${IDS[(index + 1) % 3]}`),
    );

    nodes[1]?.process.child.kill("SIGKILL");
    await nodes[1]?.process.ended;
    const { out } = await raftally(["status", "--url", url]);
    expect(
      out
        .match(/^(?:raftally-\d|\? +down: the URL reaches raftally-2)/gm)
        ?.map((row) => row.slice(0, 10).trim()),
    ).toEqual(["raftally-0", "raftally-2", "?"]);
  });
});
