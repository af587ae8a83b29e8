import { readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { cluster, copy, doctor, env, follower, PATIENT_MS, prepareCopiedNode } from "./copied-node.ts";
import { run, start } from "./processes.ts";

prepareCopiedNode();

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
    const secret = {
      ...env,
      RAFTALLY_SECRET: "any secret of this test",
      RAFTALLY_ANONYMOUS_FROM: "loopback",
    };
    await start(["serve", "--data", data, ...listen], { env: secret }).until(/ready/);
    expect((await run(["resume", "--yes", "--url", url, "--timeout", "60s"], { env: secret })).exitCode).toBe(
      0,
    );
    expect(await cluster.clientOf(follower).get("hits")).toMatchObject({ value: 1n });
  });
});
