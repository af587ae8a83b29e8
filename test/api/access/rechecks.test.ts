/** While access control is off, a revoked token counts as anonymous unless every later check knows that its caller is a stranger. */

import { expect, it, onTestFinished, vi } from "vitest";
import { createApi, serveApi } from "../../../src/api/index.ts";
import { Authenticator, hashOfToken } from "../../../src/node/access/index.ts";
import { Identity, Restrictions } from "../../../src/redis/identity.ts";
import { until } from "../../support/until.ts";
import { EventReader } from "../kits/event-reader.ts";
import { type Headers, INCREMENT, OPERATOR } from "../kits/kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const PROXIED = { "X-Forwarded-For": "192.0.2.1" };
const OPS = { Authorization: "Bearer ops" };

async function start() {
  const service = new MemoryService();
  const store = (value: string | undefined) =>
    service.write({ operation: { kind: "setting", name: "token:ops", value } });
  await store(JSON.stringify({ hash: hashOfToken("ops"), may: { read: [""], write: [""], operate: [""] } }));
  const access = new Authenticator(service, [OPERATOR]);
  const api = createApi(service, { access, onFatal: (error) => expect.fail(String(error)) });
  const server = await serveApi(api, { host: "127.0.0.1", port: 0 });
  onTestFinished(() => server.close(0));
  const url = `http://127.0.0.1:${server.port}`;
  return {
    service,
    access,
    url,
    async statusOf(method: string, path: string, headers: Headers): Promise<number> {
      const response = await fetch(url + path, { method, headers });
      await response.arrayBuffer();
      return response.status;
    },
    /** Like a node that has missed the revocation until it asks the cluster. */
    revokeAtConfirmation(): void {
      const confirm = access.confirm.bind(access);
      vi.spyOn(access, "confirm").mockImplementation((client) =>
        store(undefined).then(() => confirm(client)),
      );
    },
  };
}

it("a stranger's write is refused if the access rules have changed, and the confirmation finds its token revoked", async () => {
  const { service, statusOf, revokeAtConfirmation } = await start();
  const send = (): Promise<number> => {
    const outdated = {
      kind: "failed",
      code: "NO_LEADER",
      detail: "outdated",
      retryAfterMs: 1,
      isAccessChanged: true,
    } as const;
    vi.spyOn(service, "write").mockResolvedValueOnce(outdated);
    return statusOf("POST", INCREMENT, { ...PROXIED, ...OPS });
  };
  expect(await send()).toBe(200);
  revokeAtConfirmation();
  expect(await send()).toBe(401);
});

it("a local client's backup is refused if the confirmation finds its token revoked", async () => {
  const { statusOf, revokeAtConfirmation } = await start();
  revokeAtConfirmation();
  expect(await statusOf("GET", "/v1/backup", OPS)).toBe(401);
});

it("a stranger's Redis command is refused if the confirmation finds its token revoked", async () => {
  const { access, revokeAtConfirmation } = await start();
  const identity = new Identity(access, "192.0.2.1");
  await identity.signIn("ops");
  revokeAtConfirmation();
  const restricted = await identity.restrictions(true);
  const refusal =
    restricted instanceof Restrictions && restricted.checkNeeds([{ permission: "read", start: "a" }]);
  expect(refusal).toMatch(/^NOAUTH/);
});

it("a stranger's write is not forwarded if the follower could not identify it on arrival", async () => {
  const { service, access, statusOf } = await start();
  const leader = new MemoryService();
  service.follow("http://127.0.0.1:1", leader);
  const send = (headers: Headers): Promise<number> => {
    vi.spyOn(access, "identify").mockReturnValueOnce({
      kind: "failed",
      code: "NO_LEADER",
      detail: "starting",
      retryAfterMs: 1,
    });
    return statusOf("POST", INCREMENT, { ...headers, Prefer: "forward" });
  };
  expect([await send(PROXIED), leader.index]).toEqual([401, 0]);
  expect(await send({})).toBe(200);
});

it("a stranger's stream stays open while its token is valid", async () => {
  const { access, url, statusOf } = await start();
  const stream = await EventReader.open(`${url}/v1/watch?key=hits`, { ...PROXIED, ...OPS });
  const identify = vi.spyOn(access, "identify");
  await until(() => stream.isOver || identify.mock.calls.length > 0, "the caller is checked again");
  expect(await statusOf("POST", INCREMENT, {})).toBe(200);
  await until(
    () => stream.isOver || stream.events.some(({ event }) => event === "change"),
    "the change arrives",
  );
  expect(stream.events.map(({ event }) => event)).toContain("change");
});
