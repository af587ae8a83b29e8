/** nginx with nothing but `proxy_pass` makes every visitor look local: it rewrites `Host`, and adds no header. */

import { expect, it, onTestFinished, type TestContext } from "vitest";
import { Balancer } from "../../chaos/cluster/balancer.ts";
import { mergedLaunch, ProcessCluster } from "../../chaos/index.ts";
import { raftally } from "../cli/terminal.ts";
import { requires } from "../support/capability.ts";
import { sendEveryCommand } from "./every-request.ts";
import { OPERATOR, operator } from "./mixed-cluster.ts";
import { DEFAULTS } from "./private-network.ts";

const SLOW = { timeout: 120_000 };

async function startBehindProxy(context: TestContext, flags: readonly string[] = []) {
  requires(context, "nginx");
  const launch = () => mergedLaunch(DEFAULTS, { flags: ["--new-cluster", ...flags] });
  const cluster = await ProcessCluster.start({ size: 1, launch });
  onTestFinished(() => cluster.stop());
  await operator(cluster).set("visits", 7);
  const { url } = cluster.node("n1");
  const toBareProxy = (example: string): string => `
    daemon off;
    pid nginx.pid;
    error_log stderr;
    events {}
    http {
      access_log off;
      ${example.match(/^ *\w+_temp_path .*/gm)?.join("\n") ?? ""}
      server {
        ${/listen [^;]+;/.exec(example)?.[0]}
        location / { proxy_pass ${url}; }
      }
    }`;
  const proxy = await Balancer.start(
    { file: "nginx.conf", program: "nginx" },
    [new URL(url).host],
    toBareProxy,
  );
  onTestFinished(() => proxy.stop());
  const send = async (request: string, token?: string): Promise<number> => {
    const [method = "", path = ""] = request.split(" ");
    const headers = { Accept: "text/html,*/*", ...(token && { Authorization: `Bearer ${token}` }) };
    const response = await fetch(proxy.url + path, { method, headers });
    await response.text();
    return response.status;
  };
  return { cluster, send };
}

it(
  "a node with a secret serves a proxy's visitors only the probes, the manual and the sign-in page",
  SLOW,
  async (context) => {
    const { cluster, send } = await startBehindProxy(context);
    for (const request of [
      "DELETE /v1/counters/visits",
      "GET /v1/counters/visits",
      "GET /v1/cluster",
      "GET /metrics",
    ])
      expect(await send(request), request).toBe(401);
    for (const path of ["/livez", "/readyz", "/readyz?leader", "/docs", "/openapi.json", "/"])
      expect(await send(`GET ${path}`), path).toBe(200);
    expect(await sendEveryCommand(cluster.node("n1"), undefined)).toMatchObject({
      get: expect.stringMatching(/^-NOAUTH/),
      del: expect.stringMatching(/^-NOAUTH/),
    });

    const { token } = await operator(cluster).createToken("shop", { count: ["visits"] });
    expect(await send("POST /v1/counters/visits/increment", token)).toBe(200);
    expect(await send("DELETE /v1/counters/visits", token)).toBe(403);
    expect((await operator(cluster).get("visits"))?.value).toBe(8n);
    const status = await fetch(`${cluster.node("n1").url}/v1/cluster`, {
      headers: { Authorization: `Bearer ${OPERATOR}` },
    });
    expect(await status.json()).toMatchObject({
      anonymousFrom: "nowhere",
      accessRequired: true,
      hasSecret: true,
    });

    await operator(cluster).setAccess({ increment: ["visits"] });
    expect(await send("POST /v1/counters/visits/increment")).toBe(200);
    expect(await send("DELETE /v1/counters/visits")).toBe(401);
    await operator(cluster).setAccess("everything");
    expect(await send("POST /v1/counters/visits/increment")).toBe(401);
  },
);

it(
  "--anonymous-from loopback serves a proxy's visitors, and the doctor reports that",
  SLOW,
  async (context) => {
    const { cluster, send } = await startBehindProxy(context, ["--anonymous-from", "loopback"]);
    expect(await send("POST /v1/counters/visits/increment")).toBe(200);
    const { out } = await raftally(["doctor", "--json", "--url", cluster.node("n1").url]);
    expect(JSON.parse(out).findings).toContainEqual(
      expect.objectContaining({ code: "open-access", about: "n1" }),
    );
  },
);
