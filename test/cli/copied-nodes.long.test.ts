/** Real nodes that run on a copy of a data directory: an older one, or a second one beside the original. */

import { cpSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange, ProcessCluster } from "../../chaos/index.ts";
import { until } from "../support/until.ts";
import { run, start } from "./processes.ts";
import { raftally } from "./terminal.ts";

const PATIENT_MS = 180_000;
const env = { RAFTALLY_LISTEN_REDIS: "off" };

let cluster: ProcessCluster;
let leader: string;
let follower: string;
/** A copy of the follower's directory, in which `hits` is 1. */
let copy: string;

beforeEach(async () => {
  cluster = await ProcessCluster.start({ flags: ["--election-timeout", "1s"] });
  await cluster.client().increment("hits");
  leader = await cluster.leader();
  follower = leader === "n1" ? "n2" : "n1";
  await cluster.clientOf(follower).get("hits");
  await cluster.terminate(follower);
  copy = join(cluster.directory, "copy");
  cpSync(cluster.data(follower), copy, { recursive: true });
  await cluster.startNode(follower);
}, PATIENT_MS);
afterEach(() => cluster.stop(), PATIENT_MS);

async function doctor(...line: readonly string[]): Promise<readonly { code: string; what: string }[]> {
  return JSON.parse((await raftally(["doctor", ...line, "--json"])).out).findings;
}

describe("a copy of a data directory", { timeout: PATIENT_MS }, () => {
  it("that is older than the node's acknowledged writes makes the node exit with 2 at every start, until raftally recover runs", async () => {
    const data = cluster.data(follower);
    for (let count = 0; count < 3; count++) await cluster.client().increment("hits");
    await cluster.clientOf(follower).get("hits");
    await cluster.kill(follower);
    rmSync(data, { recursive: true });
    renameSync(copy, data);
    const identity = readFileSync(join(data, "identity.json"));

    const first = await run(cluster.args(follower), { env });
    expect(first.exitCode, first.out + first.error).toBe(2);
    expect(first.out + first.error).not.toContain("    at ");
    // No leader is left that could show the node what it lacks.
    await cluster.kill(...cluster.nodes.map(({ id }) => id));
    const second = await run(cluster.args(follower), { env });
    expect(second.exitCode).toBe(2);
    expect(second.error.trim()).toBeMessage("serve: reverted directory", data, follower);
    expect(first.error).toContain(second.error);
    expect(readFileSync(join(data, "identity.json"))).toEqual(identity);
    expect(await doctor("--data", data)).toContainEqual(expect.objectContaining({ code: "reverted" }));

    const recovered = await run(["recover", "--data", data, "--cluster-id", "rescued", "--yes-lose-data"]);
    expect(recovered.exitCode).toBe(0);
    const { url, peer } = cluster.node(follower);
    const listen = ["--listen", new URL(url).host, "--listen-peer", peer];
    await start(["serve", "--data", data, ...listen], { env }).until(/ready/);
    expect(await cluster.clientOf(follower).get("hits")).toMatchObject({ value: 1n });
  });

  it("that runs as a second node beside the original is reported with both addresses in the leader's log, and by doctor until it stops", async () => {
    const port = await freePortRange(1);
    const peer = `127.0.0.1:${port + 100}`;
    const clone = start(["serve", "--data", copy, "--listen", `127.0.0.1:${port}`, "--listen-peer", peer], {
      env,
    });
    const findClone = async () =>
      (await doctor("--url", cluster.urls.join(","))).find(({ code }) => code === "duplicate-node");
    await clone.until(/ready/);
    const { what } = await until(findClone, "the doctor reports the clone");
    const lines = readFileSync(cluster.log(leader), "utf8").split("\n");
    for (const text of [what, lines.find((line) => line.includes("duplicateNode"))]) {
      expect(text).toContain(peer);
      expect(text).toContain(cluster.node(follower).peer);
    }
    clone.child.kill("SIGKILL");
    await until(async () => (await findClone()) === undefined, "the report ends");
  });
});
