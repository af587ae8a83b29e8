/**
 * Calls a node through each example HTTP load balancer on the node's machine, from another network namespace. The node trusts
 * loopback, as in a local cluster, so only the load balancer can tell it that the client is a stranger.
 */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, describe, expect, it, onTestFinished } from "vitest";
import { Balancer, type Program } from "../../../chaos/cluster/balancer.ts";
import { NamespaceNetwork, ProcessCluster } from "../../../chaos/index.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { requires } from "../../support/capability.ts";
import { LONG_TIMEOUTS } from "../../support/timeouts.ts";
import { startProxies } from "./shard-proxies.ts";

const SECRET = "the-secret-behind-the-load-balancers";
const SHARDING = "sharding/haproxy.cfg";
const EXAMPLES: readonly (readonly [string, Program])[] = [
  ["nginx.conf", "nginx"],
  ["nginx-redirect.conf", "nginx"],
  ["haproxy.cfg", "haproxy"],
  ["haproxy-leader.cfg", "haproxy"],
  [SHARDING, "haproxy"],
];

/** Each kind takes its own way through the configurations. */
const REQUESTS: readonly (readonly [path: string, ...flags: string[]])[] = [
  ["/v1/counters/a/increment", "-X", "POST"],
  ["/v1/counters/a/increment", "-X", "POST", "-H", "Idempotency-Key: k"],
  ["/v1/counters/a"],
];
const FORGERIES: readonly (readonly string[])[] = [
  [],
  ["-H", "X-Forwarded-For: 127.0.0.1"],
  ["-H", "X-Forwarded-For: 127.0.0.1", "-H", "Connection: X-Forwarded-For"],
];

interface Setup {
  readonly cluster: ProcessCluster;
  readonly token: string;
  /** Runs a command on the stranger's machine. */
  readonly stranger: readonly string[];
  /** The address at which the stranger reaches this machine. */
  readonly host: string;
}

const cleanups: (() => Promise<void>)[] = [];
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

async function setUp(): Promise<Setup> {
  const network = await NamespaceNetwork.open();
  cleanups.push(() => network.close());
  const { listen } = await network.allocate("stranger");
  const launch = () => ({ env: { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "loopback" } });
  const cluster = await ProcessCluster.start({ flags: [...LONG_TIMEOUTS, "--writes", "forward"], launch });
  cleanups.push(() => cluster.stop());
  const operator = new RaftallyClient({
    urls: cluster.urls,
    token: operatorToken(SECRET),
    timeoutMs: 60_000,
  });
  const { token } = await operator.createToken("app", { read: [""], count: [""] });
  const stranger = ["ip", "netns", "exec", network.namespace("stranger")];
  return { cluster, token, stranger, host: listen.replace(/\d+:\d+$/, "254") };
}

let started: Promise<Setup> | undefined;

/** Starts an example that also listens on the stranger's network, and returns its port. */
async function startExample(
  { cluster, host }: Setup,
  [file, program]: (typeof EXAMPLES)[number],
  change: (text: string) => string = (text) => text,
): Promise<string> {
  const edit = (text: string): string =>
    change(text).replace(
      /^ +(?:bind|listen) 127\.0\.0\.1:.*\n/m,
      (line) => line + line.replace("127.0.0.1", host),
    );
  const addresses = cluster.urls.map((url) => new URL(url).host);
  const proxy = await (file === SHARDING
    ? startProxies(cluster.nodes, cluster.nodes, edit)
    : Balancer.start({ file, program }, addresses, edit));
  onTestFinished(() => proxy.stop());
  return new URL(proxy.url).port;
}

/**
 * Sends every kind of request with `Host: localhost`, and returns the distinct statuses. Each goes twice over one connection,
 * because HAProxy routes a connection's later writes through an internal socket.
 */
async function call(
  prefix: readonly string[],
  address: string,
  ...headers: readonly string[]
): Promise<string[]> {
  const statuses: string[] = [];
  for (const [path, ...flags] of REQUESTS) {
    const target = ["--output", "/dev/null", `http://${address}${path}`];
    const curl = [
      "curl",
      "--silent",
      "--noproxy",
      "*",
      "--write-out",
      "%{http_code}\n",
      "-H",
      "Host: localhost",
    ];
    const [program = "", ...args] = [...prefix, ...curl, ...flags, ...headers, ...target, ...target];
    statuses.push(...(await promisify(execFile)(program, args)).stdout.trim().split("\n"));
  }
  return [...new Set(statuses)];
}

describe.each(EXAMPLES)("the example load balancer %s on a node's machine", (file, program) => {
  it("makes only strangers send a token, whatever headers they forge", {
    timeout: 180_000,
  }, async (context) => {
    requires(context, program, "namespaces", "curl");
    if (file === SHARDING) requires(context, "nutcracker");
    started ??= setUp();
    const setup = await started;
    const { stranger, host, token } = setup;
    const port = await startExample(setup, [file, program]);
    expect(await call([], `127.0.0.1:${port}`)).toEqual(["200"]);
    for (const headers of FORGERIES)
      expect(await call(stranger, `${host}:${port}`, ...headers), headers.join(" ")).toEqual(["401"]);
    expect(await call(stranger, `${host}:${port}`, "-H", `Authorization: Bearer ${token}`)).toEqual(["200"]);

    const without = await startExample(setup, [file, program], (text) =>
      text.replace(/^ +(?:option forwardfor|proxy_set_header X-Forwarded-For .*)\n/m, ""),
    );
    expect(await call(stranger, `${host}:${without}`)).toEqual(["200"]);
  });
});
