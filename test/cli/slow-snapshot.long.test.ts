/** `backup` and `export` against a server that delays its snapshot. In the commands' processes, a minute takes a second. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server, type ServerResponse } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { SOURCE_EXECUTABLE } from "../../chaos/index.ts";
import { oldBackup } from "../store/backup-source.ts";
import { temporaryDirectory } from "../store/real-log.ts";
import { OLDEST_NODE, requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";

const FAST_CLOCK = `
  const shorten = (ms) => (ms >= 30000 ? ms / 60 : ms);
  for (const name of ["setTimeout", "setInterval"]) {
    const start = globalThis[name];
    globalThis[name] = (run, ms, ...rest) => start(run, shorten(ms), ...rest);
  }
  const { timeout } = AbortSignal;
  AbortSignal.timeout = (ms) => timeout(ms > 30000 ? shorten(ms) : ms);
  void Headers;
  const agent = globalThis[Symbol.for("undici.globalDispatcher.2")] ?? globalThis[Symbol.for("undici.globalDispatcher.1")];
  const dispatch = agent.dispatch.bind(agent);
  agent.dispatch = (options, handler) =>
    dispatch(options.path === "/v1/backup" ? { headersTimeout: shorten(300000), ...options } : options, handler);
`;
const PROBES_PER_MINUTE = 2;
const authority = new Authority();
const directory = temporaryDirectory();
const caFile = join(directory.path, "ca.pem");
let backup: Buffer;
let files = 0;

beforeAll(async () => {
  writeFileSync(caFile, authority.cert);
  backup = readFileSync((await oldBackup(directory.path, 1)).file);
});
afterAll(() => directory.remove());

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

interface Behavior {
  readonly snapshotMinutes?: number;
  /** The status of a probe, or undefined for no response. */
  readonly probe?: (path: string, isTakingSnapshot: boolean) => number | undefined;
}

async function serve({
  snapshotMinutes = Number.POSITIVE_INFINITY,
  probe = () => 200,
}: Behavior): Promise<string> {
  let waiting: ServerResponse | undefined;
  let probes = 0;
  const server = createSecureServer(authority.issue(), ({ method, url = "" }, response) => {
    if (method === "GET" && url === "/v1/backup") waiting = response;
    else if (url === "/readyz" || url === "/livez") {
      const status = probe(url, waiting !== undefined);
      if (status !== undefined) response.writeHead(status).end();
      if (waiting !== undefined) probes++;
    } else response.end("{}");
    if (probes >= snapshotMinutes * PROBES_PER_MINUTE && !waiting?.writableEnded) waiting?.end(backup);
  });
  return `https://${await listen(server)}`;
}

function start(
  argv: readonly string[],
  env: NodeJS.ProcessEnv = { RAFTALLY_TLS_CA: caFile },
  runtime = process.execPath,
) {
  const preload = `--import=data:text/javascript,${encodeURIComponent(FAST_CLOCK)}`;
  const child = spawn(
    runtime,
    [preload, SOURCE_EXECUTABLE, ...argv, join(directory.path, `copy-${files++}`)],
    { env },
  );
  const run = { out: "", error: "", exitCode: once(child, "close").then(([code]) => code) };
  child.stdout.on("data", (chunk) => {
    run.out += chunk;
  });
  child.stderr.on("data", (chunk) => {
    run.error += chunk;
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  return run;
}

it.for(["backup", "export"])("%s waits 11 minutes for a ready node with a private CA", async (command) => {
  const run = start([command, "--url", await serve({ snapshotMinutes: 11 })]);
  expect(await run.exitCode, run.error).toBe(0);
});

it("backup waits for a slow snapshot on the oldest supported Node.js", async (context) => {
  requires(context, "oldest-node");
  const run = start(
    ["backup", "--url", await serve({ snapshotMinutes: 7 })],
    { NODE_EXTRA_CA_CERTS: caFile },
    OLDEST_NODE,
  );
  expect(await run.exitCode, run.error).toBe(0);
});

it("backup waits for a slow snapshot through the proxy of NODE_USE_ENV_PROXY", async () => {
  const { port } = new URL(await serve({ snapshotMinutes: 7 }));
  const proxy = createServer().on("connect", (_request, socket) => {
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(Number(port), "127.0.0.1"), socket, () => undefined);
  });
  const address = await listen(proxy);
  const env = { NODE_USE_ENV_PROXY: "1", HTTPS_PROXY: `http://${address}`, RAFTALLY_TLS_CA: caFile };
  // The proxy's port does not speak TLS, so only a tunneled request succeeds.
  const run = start(["backup", "--url", `https://${address}`], env);
  expect(await run.exitCode, run.error).toBe(0);
});

it("backup waits for a live node if no node was ready", async () => {
  const url = await serve({ snapshotMinutes: 7, probe: (path) => (path === "/livez" ? 200 : 503) });
  const run = start(["backup", "--url", url]);
  expect(await run.exitCode, run.error).toBe(0);
});

it.for([
  ["freezes", undefined],
  ["stops being ready", 503],
] as const)("a schedule leaves a node that %s during its snapshot", async ([, status]) => {
  const failing = await serve({ probe: (_path, isTakingSnapshot) => (isTakingSnapshot ? status : 200) });
  const run = start([
    "backup",
    "--every",
    "1s",
    "--url",
    `${failing},${await serve({ snapshotMinutes: 0 })}`,
  ]);
  await until(() => run.out !== "", "a backup of the other node");
  expect(run.error).toContain("/readyz");
});

it("an explicit --timeout ends the wait for a ready node", async () => {
  const run = start(["backup", "--timeout", "3m", "--url", await serve({})]);
  expect(await run.exitCode).toBe(1);
  expect(run.error).toContain("--timeout");
});

it.for([
  ["ends after 10 minutes by default", [], 1],
  ["uses all of an explicit --timeout", ["--timeout", "1h"], 0],
] as const)("the search for a node %s", async ([, flags, exitCode]) => {
  // The first three probes time out after 3, 3 and 6 s, which count as 12 minutes.
  let probes = 0;
  const url = await serve({ snapshotMinutes: 0, probe: () => (++probes > 3 ? 200 : undefined) });
  expect(await start(["backup", ...flags, "--url", url]).exitCode).toBe(exitCode);
});
