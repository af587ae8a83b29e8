/** The middleware in the real runtimes of Cloudflare Workers and Deno. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { createRequire } from "node:module";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "rolldown";
import { expect, it, onTestFinished } from "vitest";
import { serveApi } from "../../src/api/index.ts";
import { certificateProblem } from "../../src/base/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { makeBench, OPERATOR } from "../api/kit.ts";
import { requires } from "../support/capability.ts";
import { Authority, type CertificateWishes } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import { deadUrl, fakeNode, json } from "./fake-node.ts";
import { memoryCluster } from "./memory-cluster.ts";

const RUNTIMES = join(import.meta.dirname, "runtimes");

/** Returns a temporary folder with the bundle `app.js`. */
async function bundle(name: string): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "raftally-runtime-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await build({ input: join(RUNTIMES, name), output: { file: join(folder, "app.js") } });
  return folder;
}

/** Returns the worker's URL. Every request that the worker makes goes to `nodeUrl`. */
async function startWorker(compatibility: string, nodeUrl: string): Promise<string> {
  const config = join(await bundle("worker.mjs"), "config.capnp");
  writeFileSync(
    config,
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "app")],
      services = [
        (name = "node", external = (address = "${new URL(nodeUrl).host}", http = ())),
        (name = "app", worker = (${compatibility}, globalOutbound = "node", modules = [
          (name = "main.js", esModule = "import { handle } from './app.js'; export default { fetch: handle };"),
          (name = "app.js", esModule = embed "app.js")]))]);`,
  );
  const program: string = createRequire(`${RUNTIMES}/`)("./node_modules/workerd").default;
  const child = spawn(program, ["serve", config, "--control-fd=1"], { stdio: ["ignore", "pipe", "inherit"] });
  onTestFinished(() => void child.kill("SIGKILL"));
  await once(child.stdout, "readable");
  return `http://127.0.0.1:${JSON.parse(child.stdout.read()).port}`;
}

it.for([
  'compatibilityDate = "2022-10-31", compatibilityFlags = ["no_global_navigator"]',
  'compatibilityDate = "2024-09-23", compatibilityFlags = ["nodejs_compat"]',
  'compatibilityDate = "2026-12-01"',
])("keeps limiting in a Worker after visitors have disconnected: %s", async (compatibility, context) => {
  requires(context, "runtimes");
  const cluster = memoryCluster();
  await cluster.client.policies.put("api", { max: 3, window: "1h" });
  let heldPath: string | undefined;
  const held: ServerResponse[] = [];
  const node = await fakeNode((asked, response) => {
    const { path, method, body, headers } = asked;
    if (path === heldPath) held.push(response);
    else if (path === "/token") response.end(OPERATOR);
    else
      void cluster
        .fetch(`http://localhost${path}`, {
          method,
          headers: headers as Record<string, string>,
          body: body || null,
        })
        .then(async (reply) => json(reply.status, await reply.text())(asked, response));
  });
  const url = await startWorker(compatibility, node.url);

  for (heldPath of ["/token", ...Array(40).fill("/v1/limit")]) {
    const visitor = connect(Number(new URL(url).port), "127.0.0.1");
    visitor.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const response = await until(() => held.pop(), `the worker requests ${heldPath}`);
    // workerd does not cancel a request after an orderly close.
    visitor.resetAndDestroy();
    await once(response, "close");
  }
  heldPath = undefined;
  const statuses: number[] = [];
  for (let left = 260; left > 0; left--) statuses.push((await fetch(url, { method: "HEAD" })).status);
  expect(statuses).toEqual([200, 200, 200, ...Array(257).fill(429)]);
});

it("limits in Deno, fails open in an outage, and rejects after a certificate error", async (context) => {
  requires(context, "runtimes");
  const { api, service } = makeBench();
  service.time = Date.now();
  const trusted = new Authority();
  const node = async (authority?: Authority, wishes: CertificateWishes = {}): Promise<string> => {
    const tls = authority && { certificate: { ...authority.issue(wishes), expiresMs: 0 }, only: true };
    const server = await serveApi(api, { host: "127.0.0.1", port: 0, ...(tls && { tls }) });
    onTestFinished(() => server.close(0));
    return `https://localhost:${server.port}`;
  };
  const good = await node(trusted);
  const operator = new RaftallyClient({ urls: [good], ca: trusted.cert, token: OPERATOR });
  await operator.policies.put("api", { max: 1, window: "1h" });
  const bad = {
    UNABLE_TO_VERIFY_LEAF_SIGNATURE: await node(new Authority("another")),
    CERT_HAS_EXPIRED: await node(trusted, { begins: new Date(0), ends: new Date(1_000) }),
    CERT_NOT_YET_VALID: await node(trusted, { begins: new Date(Date.now() + 3_600_000) }),
    ERR_TLS_CERT_ALTNAME_INVALID: await node(trusted, { names: ["n1.example"] }),
    ERR_SSL_WRONG_VERSION_NUMBER: await node(),
  };
  const cwd = await bundle("deno.mjs");
  writeFileSync(join(cwd, "ca.pem"), trusted.cert);
  const urls = [good, good, await deadUrl(), ...Object.values(bad)];
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [
      join(RUNTIMES, "node_modules/deno/bin.cjs"),
      "run",
      "--allow-net=localhost,127.0.0.1",
      "--cert=ca.pem",
      "app.js",
      ...urls,
    ],
    { cwd, env: { DENO_DIR: cwd, DENO_NO_UPDATE_CHECK: "1" } },
  );
  const errors = Object.keys(bad).map((code) =>
    expect.stringContaining(`${certificateProblem(code)?.reason}`),
  );
  expect(stdout.trim().split("\n")).toEqual(["200", "429", "200", ...errors]);
});
