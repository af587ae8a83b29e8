import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { describe, expect, it, onTestFinished } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { reservePort } from "../../src/cli/shared/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { run, start } from "../cli/processes.ts";

const OTHER_SECRET = "the-secret-of-another-cluster";

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "raftally-dev-test-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

async function startDev(env: Readonly<Record<string, string>>, ...flags: readonly string[]) {
  const node = start(["dev", "--port", "0", "--json", ...flags], { env });
  const [line] = await node.until(/\{"url".*\}/);
  return {
    node,
    ...(JSON.parse(line) as { url: string; redisUrl: string; controlUrl?: string; token?: string }),
  };
}

describe("raftally dev", () => {
  it("serves HTTP and Redis on the free ports that it prints, and deletes its data on exit", async () => {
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

  it("runs in place of raftally serve if RAFTALLY_DEV is set, and leaves the data directory empty", async () => {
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

  it("exits with 2 if RAFTALLY_DEV is set for a node that has --join or existing data", async () => {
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

async function post(url: string, token: string | undefined, body = "") {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const response = await fetch(url, { method: "POST", headers, body });
  return { ...((await response.json()) as { now?: string; code?: string }), status: response.status };
}

describe("raftally dev --control-port", () => {
  it("advances the clock on POST /advance, empties the node at the same addresses on POST /reset, and deletes its data on exit", async () => {
    const TMPDIR = temporaryDirectory();
    const { node, url, redisUrl, controlUrl, token = "" } = await startDev({ TMPDIR }, "--control-port", "0");
    const now = async (path: string, body?: object) =>
      (await post(controlUrl + path, token, JSON.stringify(body))).now;
    const client = new RaftallyClient({ urls: [url], token });
    expect(await now("/reset", { now: "2020-01-31T12:00:00+02:00" })).toMatch(/^2020-01-31T10/);
    await client.increment("kept");
    await client.increment("brief", { by: 1, expires: "1h" });
    expect(await now("/advance", { by: "1d", to: null })).toMatch(/^2020-02-01T10/);
    expect(await client.get("brief")).toBeUndefined();
    expect(await now("/advance", { to: "2021-01-01 00:00:00.000001+00:00" })).toMatch(/^2021-01-01T00/);
    const before = Date.now();
    expect(Date.parse((await now("/reset")) ?? "")).toBeGreaterThanOrEqual(before);
    const redis = new Redis(redisUrl, { password: token });
    expect(await redis.incr("kept")).toBe(1);
    redis.disconnect();
    node.child.kill("SIGTERM");
    expect(await node.ended).toMatchObject({ exitCode: 0 });
    expect(readdirSync(TMPDIR)).toEqual([]);
  });

  it("refuses /advance and /reset without the operator token or with an invalid body, and leaves the counters unchanged", async () => {
    const TMPDIR = temporaryDirectory();
    const { node, url, controlUrl, token = "" } = await startDev({ TMPDIR }, "--control-port", "0");
    const client = new RaftallyClient({ urls: [url], token });
    await client.increment("kept", { by: 1, expires: "1h" });
    const app = await client.createToken("app", { write: [""] });
    for (const other of [undefined, app.token, operatorToken(OTHER_SECRET)]) {
      expect((await post(`${controlUrl}/reset`, other)).status).toBe(401);
      expect((await post(`${controlUrl}/advance`, other, '{"by":"1d"}')).status).toBe(401);
    }
    const invalid = {
      advance: ["", '{"by":"1M"}', '{"by":-1}', '{"by":"1d","x":1}', '{"to":"2020-01-01T00:00:00Z"}'],
      reset: [
        "{",
        "null",
        "[]",
        '{"by":"1d"}',
        '{"now":"2030-01-01T00:00:00"}',
        '{"now":"9999-01-01T00:00:00Z"}',
      ],
    };
    for (const [path, bodies] of Object.entries(invalid))
      for (const body of bodies)
        expect((await post(`${controlUrl}/${path}`, token, body)).code, body).toBe("INVALID_BODY");
    expect(
      (await fetch(`${controlUrl}/reset`, { headers: { authorization: `Bearer ${token}` } })).status,
    ).toBe(405);
    expect((await client.get("kept"))?.value).toBe(1n);
    const { port } = new URL(url);
    const second = await run(["dev", "--port", "0", "--control-port", port], { env: { TMPDIR } });
    expect(second).toMatchObject({ exitCode: 2, error: expect.stringContaining(port) });
    node.child.kill("SIGKILL");
    await node.ended;
    expect(readdirSync(TMPDIR)).toEqual([]);
  });

  it.each(["serve", "cluster"])(
    "is refused as a flag of raftally %s, whose nodes answer /advance and /reset with ROUTE_NOT_FOUND",
    async (command) => {
      const [data, port, peer] = [temporaryDirectory(), await freePortRange(1), await reservePort()];
      const flags =
        command === "serve"
          ? `--id n1 --cluster-id c --new-cluster --listen 127.0.0.1:${port} --listen-peer 127.0.0.1:${peer}`
          : `--nodes 1 --port ${port}`;
      const line = [command, "--data", data, ...flags.split(" ")];
      const refused = await run([...line, "--control-port", "0"]);
      expect(refused).toMatchObject({ exitCode: 2, error: expect.stringContaining("--control-port") });
      const node = start(line, { env: { RAFTALLY_SECRET: OTHER_SECRET, RAFTALLY_LISTEN_REDIS: "off" } });
      const [url] = await node.until(/http:\/\/127\.0\.0\.1:\d+/);
      for (const path of ["/advance", "/reset"])
        expect((await post(url + path, operatorToken(OTHER_SECRET))).code).toBe("ROUTE_NOT_FOUND");
      node.child.kill("SIGTERM");
      await node.ended;
    },
  );
});
