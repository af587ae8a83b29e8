/** What a program sees of real nodes that keep it out, because it is a stranger or because the cluster is paused. */

import { expect, it } from "vitest";
import { freePorts } from "../../chaos/index.ts";
import { type ClientOptions, RaftallyClient, type RaftallyError } from "../../src/client/index.ts";
import { requestLimiter } from "../../src/client/middleware/request-limiter.ts";
import { adviseStranger } from "../../src/node/access/strangers.ts";
import { startHiddenNodes } from "../support/one-address.ts";
import { until } from "../support/until.ts";
import { failure } from "./kit.ts";
import { OPERATOR_TOKEN, startPausedNode } from "./paused-node.ts";

const LONG = { timeout: 180_000 };
const CHECK = { policy: "api", subject: "acme" };
const MODES: readonly Partial<ClientOptions>[] = [{}, { exactlyOnce: "sessions" }, { shareRequests: true }];

const asStranger: typeof fetch = (input, init) => {
  const headers = new Headers(init?.headers);
  headers.set("x-forwarded-for", "192.0.2.1");
  return fetch(input, { ...init, headers });
};

/** Starts concurrent calls of each kind, and returns their errors. */
function failCalls(client: RaftallyClient): Promise<unknown[]> {
  const calls = [client.increment("orders"), client.increment("orders"), client.get("orders")];
  return Promise.all([...calls, client.limit(CHECK), client.limit(CHECK), client.status()].map(failure));
}

it("gives a stranger the node's remedies and nothing else, also in the middleware", LONG, async () => {
  const nodes = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const options = { urls: nodes.map(({ url }) => url), fetch: asStranger, timeoutMs: 60_000 };
  const refusal = { name: "Refused", code: "TOKEN_REQUIRED", message: adviseStranger("loopback") };
  for (const mode of MODES) {
    const client = new RaftallyClient({ ...options, ...mode });
    for (const error of await failCalls(client)) expect(error).toMatchObject(refusal);
    expect(await failure(client.watch({ key: "orders" }).next())).toMatchObject(refusal);
    const check = requestLimiter(client, {
      policy: "api",
      subject: () => "acme",
      timeoutMs: 60_000,
      onError: () => undefined,
    });
    expect(await failure(check())).toMatchObject(refusal);
  }
  const status = await new RaftallyClient({ ...options, token: OPERATOR_TOKEN }).status();
  expect(status).toMatchObject({ anonymousFrom: "loopback", paused: undefined });
});

it("keeps a client at its own node if it is a stranger at the leader", LONG, async () => {
  const urls = (await startHiddenNodes({ size: 3, advertised: "own", writes: "redirect" })).map(
    ({ url }) => url,
  );
  const leader = (await new RaftallyClient({ urls, timeoutMs: 60_000 }).status()).leader?.url;
  const own = urls.find((url) => url !== leader) ?? "";
  for (const [at, mode] of MODES.entries()) {
    const elsewhere = new Set<string>();
    const send: typeof fetch = (input, init) => {
      const { origin, pathname } = new URL(String(input));
      if (origin === own) return fetch(input, init);
      elsewhere.add(`${init?.method} ${pathname}`);
      return asStranger(input, init);
    };
    const client = new RaftallyClient({
      urls: [own],
      fetch: send,
      discoverMs: 1,
      timeoutMs: 60_000,
      ...mode,
    });
    for (let round = 0; round < 5; round++) await Promise.all([1, 2].map(() => client.increment(`k${at}`)));
    expect(await client.get(`k${at}`)).toMatchObject({ value: 10n });
    expect([...elsewhere]).toEqual(["GET /v1/cluster"]);
  }
});

it("says that a cluster is paused, and completes a call that waits during the resume", LONG, async () => {
  const { url, apiToken, resume } = await startPausedNode();
  const { detail } = (await (await fetch(`${url}/v1/counters`)).json()) as { detail: string };
  const paused = { name: "Unavailable", code: "NO_LEADER", message: expect.stringMatching(`^${detail}`) };
  // The other nodes of the old cluster are gone.
  const urls = [url, `http://127.0.0.1:${(await freePorts(1))[0]}`];
  const clients = MODES.map(
    (mode) => new RaftallyClient({ urls, token: apiToken, timeoutMs: 4_000, ...mode }),
  );
  for (const error of (await Promise.all(clients.map(failCalls))).flat()) expect(error).toMatchObject(paused);

  const errors: RaftallyError[] = [];
  const check = requestLimiter(new RaftallyClient({ urls }), {
    ...{ policy: "api", subject: () => "acme", fail: "closed", timeoutMs: 3_000 },
    onError: (error) => errors.push(error),
  });
  expect((await check()).refusal?.status).toBe(503);
  expect(errors).toMatchObject([paused]);

  const combining = new RaftallyClient({ urls, timeoutMs: 3_000 }).combining();
  expect(await failure(combining.increment("orders"))).toMatchObject(paused);

  let refusals = 0;
  const send: typeof fetch = (input, init) => fetch(input, init).finally(() => refusals++);
  const patient = new RaftallyClient({
    urls: [url],
    fetch: send,
    exactlyOnce: "sessions",
    timeoutMs: 120_000,
  });
  const waiting = patient.increment("orders");
  await until(() => refusals > 1, "the client has retried");
  // This write only waits for the session that the first one is opening.
  expect(await failure(patient.increment("orders", {}, { timeoutMs: 100 }))).toMatchObject(paused);

  const operator = new RaftallyClient({ urls, token: OPERATOR_TOKEN, timeoutMs: 60_000 });
  expect(Date.parse((await operator.status()).paused?.restoredFrom ?? "")).toBeLessThan(Date.now());
  await operator.set("orders", 50);
  await resume();
  expect(await waiting).toMatchObject({ value: 51n });
  expect((await operator.status()).paused).toBeUndefined();
});
