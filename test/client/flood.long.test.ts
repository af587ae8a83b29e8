/** A flood through Express middleware that fails open. The visitors share the application's event loop, which stalls it further. */

import { once } from "node:events";
import { Agent, get } from "node:http";
import type { AddressInfo } from "node:net";
import express from "express";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { nodeRateLimit, RaftallyClient } from "../../src/client/index.ts";

const CONNECTIONS = 2_000;
const REQUESTS_PER_CONNECTION = 5;
/** A busy machine can stall a node for seconds. A check that times out fails open, which lets requests pass the limit. */
const TIMEOUT_MS = 10_000;

it("the middleware serves at most 100 of 10,000 requests from one subject with a limit of 100, and still checks other subjects meanwhile", async () => {
  const cluster = await ProcessCluster.start({ flags: ["--election-timeout", "3s"] });
  onTestFinished(() => cluster.stop());
  const operator = cluster.client();
  await operator.policies.put("api", { max: 100, window: "1h" });
  await operator.limit({ policy: "api", subject: "spent", cost: 100 });

  // The flood meets a client that has no connection and no session, and does not know the leader.
  const client = new RaftallyClient({ urls: cluster.urls });
  const server = express()
    .use(
      nodeRateLimit(client, {
        policy: "api",
        timeoutMs: TIMEOUT_MS,
        subject: (request: express.Request) => request.path.slice(1),
      }),
    )
    .use((_, response) => void response.end())
    .listen(0, "127.0.0.1", 2 * CONNECTIONS);
  server.keepAliveTimeout = 0;
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  const agent = new Agent({ keepAlive: true, maxFreeSockets: 2 * CONNECTIONS });
  const visit = (subject: string): Promise<string> =>
    new Promise((resolve, reject) => {
      get(`http://127.0.0.1:${(server.address() as AddressInfo).port}/${subject}`, { agent }, (response) => {
        const checked = response.headers["ratelimit"] === undefined ? "unchecked" : "checked";
        response.resume().on("end", () => resolve(`${response.statusCode} ${checked}`));
      }).on("error", reject);
    });

  const flood: string[] = [];
  const connections = Array.from({ length: CONNECTIONS }, async () => {
    for (let left = REQUESTS_PER_CONNECTION; left > 0; left--) flood.push(await visit("flood"));
  });
  const others = new Set<string>();
  const bystanders = async (): Promise<void> => {
    for (let at = 0; flood.length < CONNECTIONS * REQUESTS_PER_CONNECTION; at++)
      others.add((await Promise.all([visit(`other-${at}`), visit("spent")])).join(", "));
  };
  await Promise.all([...connections, bystanders()]);

  const served = flood.filter((outcome) => outcome.startsWith("200")).length;
  expect(served).toBeGreaterThan(0);
  expect(served).toBeLessThanOrEqual(100);
  expect([...others]).toEqual(["200 checked, 429 checked"]);
});
