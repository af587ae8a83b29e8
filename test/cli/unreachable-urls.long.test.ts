/** The commands at a follower, in a cluster whose advertised URLs cannot be reached from where the commands run. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { freePortRange, startProgram } from "../../chaos/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { until } from "../support/until.ts";

const SECRET = "a-secret-for-this-test";

/** Starts three nodes that advertise closed ports, and returns the URL that a follower really listens on. */
async function startCluster(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-unreachable-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const first = await freePortRange(9);
  const nodes = [0, 1, 2].map((at) => {
    const [listen = "", peer = "", advertised = ""] = [0, 3, 6].map(
      (step) => `127.0.0.1:${first + at + step}`,
    );
    return { id: `n${at + 1}`, listen, peer, advertised };
  });
  const members = nodes.map(({ id, peer, advertised }) => `${id}=${peer}@http://${advertised}`).join(",");
  for (const { id, listen, peer } of nodes) {
    const own = ["--id", id, "--data", join(directory, id), "--listen", listen, "--listen-peer", peer];
    const shared = ["--cluster-id", "c", "--members", members, "--listen-redis", "off", "--secret", SECRET];
    const { child, ended } = startProgram(["serve", ...own, ...shared, "--anonymous-from", "loopback"]);
    onTestFinished(async () => {
      child.kill("SIGKILL");
      await ended;
    });
  }
  return until(async () => {
    for (const { listen } of nodes) {
      const node = new NodeClient(`http://${listen}`);
      const { status } = (await node.status().catch(() => undefined)) ?? {};
      if (status?.role === "follower" && (await node.probe("readyz")).status === 200) return node.url;
    }
    return undefined;
  }, "a follower is ready");
}

it("commands write, read and manage the cluster through a follower if the advertised URLs are unreachable", {
  timeout: 180_000,
}, async () => {
  const env = { RAFTALLY_URL: await startCluster(), RAFTALLY_TIMEOUT: "30s" };
  const run = async (line: string): Promise<string> => {
    const { exitCode, out, error } = await startProgram(line.split(" "), { env }).ended;
    expect(exitCode, `${line}: ${error}`).toBe(0);
    return out;
  };
  expect(await run("incr visits")).toBe("1\n");
  expect(await run("get visits")).toBe("1\n");
  expect(await run("member list")).toContain("voter, leads");
  await run(`token create shop --may count --secret ${SECRET}`);
  expect(await run(`token list --secret ${SECRET}`)).toContain("shop");
  await run(`member transfer --secret ${SECRET}`);
});
