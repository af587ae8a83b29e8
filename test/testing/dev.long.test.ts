import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";
import { operatorToken } from "../../src/access/index.ts";
import { COMPOSE_SECRET, reservePort } from "../../src/cli-shared/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { readCompose } from "../cli/compose.ts";
import { run, start } from "../cli/processes.ts";

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "raftally-dev-test-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

async function startDev(env: Readonly<Record<string, string>>) {
  const node = start(["dev", "--port", "0", "--json"], { env });
  const [line] = await node.until(/\{"url".*\}/);
  return { node, ...(JSON.parse(line) as { url: string; redisUrl: string; token?: string }) };
}

describe("raftally dev", () => {
  it("serves HTTP and Redis on the free ports that it prints, and deletes its data", async () => {
    const TMPDIR = temporaryDirectory();
    const { node, url, redisUrl, token = "" } = await startDev({ TMPDIR });
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
    const client = new RaftallyClient({ urls: [url], token });
    await client.setAccess({});
    await client.increment("visits");
    const redis = new Redis(redisUrl, { password: token });
    expect(await redis.incr("visits")).toBe(2);
    redis.disconnect();
    expect(readdirSync(TMPDIR)).toHaveLength(1);
    node.child.kill("SIGINT");
    expect(await node.ended).toMatchObject({ exitCode: 0 });
    expect(readdirSync(TMPDIR)).toEqual([]);
  });

  it("is selected by RAFTALLY_DEV, and leaves the data directory empty", async () => {
    const [data, TMPDIR, port] = [temporaryDirectory(), temporaryDirectory(), await reservePort()];
    const env = { TMPDIR, RAFTALLY_DEV: "1", RAFTALLY_DATA: data, RAFTALLY_LISTEN_REDIS: "off" };
    const node = start(["serve", "--listen", `127.0.0.1:${port}`], { env });
    await node.until(/raftally_operator_/);
    const client = new RaftallyClient({ urls: [`http://127.0.0.1:${port}`] });
    expect((await client.increment("visits")).value).toBe(1n);
    expect(readdirSync(data)).toEqual([]);
    node.child.kill("SIGTERM");
    await node.ended;
  });

  it("does not replace a real node that has RAFTALLY_DEV by mistake", async () => {
    const [data, port, peer] = [temporaryDirectory(), await reservePort(), await reservePort()];
    const serve = ["serve", "--data", data, "--listen", `127.0.0.1:${port}`, "--listen-redis", "off"];
    const env = { RAFTALLY_DEV: "1" };
    expect(await run([...serve, "--join", `127.0.0.1:${peer}`], { env })).toMatchObject({ exitCode: 2 });
    const identity = [
      "--id",
      "n1",
      "--cluster-id",
      "c",
      "--new-cluster",
      "--listen-peer",
      `127.0.0.1:${peer}`,
    ];
    const real = start([...serve, ...identity]);
    await real.until(/"ready"/);
    real.child.kill("SIGTERM");
    await real.ended;
    expect(await run(serve, { env })).toMatchObject({ exitCode: 2, error: expect.stringContaining(data) });
  });
});

describe("the default secret of Compose", () => {
  it("causes a warning at the start, which doctor repeats for callers who may read everything", async () => {
    const secret = readCompose().services["n1"]?.environment["RAFTALLY_SECRET"] ?? "";
    expect(secret).toBe(COMPOSE_SECRET);
    const { node, url, token } = await startDev({ TMPDIR: temporaryDirectory(), RAFTALLY_SECRET: secret });
    expect(token).toBeUndefined();
    expect(node.text()).toMatch(/"level":"warn".*RAFTALLY_SECRET/);
    const doctor = async (...flags: readonly string[]): Promise<string> =>
      (await run(["doctor", "--json", "--url", url, "--timeout", "30s", ...flags])).out;
    expect(await doctor()).toContain('"default-secret"');
    const operator = new RaftallyClient({ urls: [url], token: operatorToken(secret) });
    const app = await operator.createToken("app", { count: ["app:"] });
    await operator.setAccess({});
    expect(await doctor("--secret", secret)).toContain('"default-secret"');
    const status = await fetch(`${url}/v1/cluster`, { headers: { authorization: `Bearer ${app.token}` } });
    expect(Object.keys((await status.json()) as object)).toSatisfy(
      (fields: string[]) => fields.includes("term") && !fields.includes("defaultSecret"),
    );
    node.child.kill("SIGTERM");
    await node.ended;
  });
});
