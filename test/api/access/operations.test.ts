/** Backups and operations are never anonymous on a node with a secret. */

import { describe, expect, it } from "vitest";
import { createApi } from "../../../src/api/index.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { defined } from "../../../src/base/index.ts";
import { Authenticator, hashOfToken } from "../../../src/node/access/index.ts";
import { operationFor } from "../kits/contract.ts";
import { type Bench, expectRefusal, get, makeBench, OPERATOR } from "../kits/kit.ts";
import { requestOf, send } from "../kits/requests.ts";

const READS = ["/v1/control", "/v1/backup/status"];
const OPERATIONS = ROUTES.filter(({ permission, path }) => permission === "operate" && !READS.includes(path));

async function start(anyone?: object): Promise<Bench> {
  const bench = makeBench();
  const settings = {
    "token:ops": { hash: hashOfToken("ops"), may: { operate: [""] } },
    "token:shop": { hash: hashOfToken("shop"), may: { read: [""], write: [""] } },
    ...(anyone && { access: { may: anyone } }),
  };
  for (const [name, value] of Object.entries(settings))
    await bench.service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  return bench;
}

describe.for(OPERATIONS.map(({ method, path }) => [method, path] as const))("%s %s", ([method, path]) => {
  async function statusAs(bench: Bench, token?: string): Promise<number> {
    const sent = requestOf(defined(operationFor(method, path), "test: the route is documented"));
    const { Authorization: _, ...others } = sent.headers;
    const headers = token === undefined ? others : { ...others, Authorization: `Bearer ${token}` };
    return (await send(bench, { ...sent, headers })).status;
  }

  it.for([
    ["while access is open", undefined],
    ["even if release 1.1.0 has stored anyone.operate", { operate: [""] }],
  ] as const)("needs a token with operate %s", async ([, anyone]) => {
    const bench = await start(anyone);
    const { service } = bench;
    const { index } = service;
    const refused = [await statusAs(bench), await statusAs(bench, "wrong"), await statusAs(bench, "shop")];
    expect(refused).toEqual([401, 401, 403]);
    expect([service.index, service.changes, service.transfers]).toEqual([index, [], []]);
    const asOperator = await statusAs(bench, OPERATOR);
    expect([401, 403]).not.toContain(asOperator);
    expect(await statusAs(await start(anyone), "ops")).toBe(asOperator);
  });

  it("needs no token on a node without a secret", async () => {
    const bench = await start();
    const api = createApi(bench.service, { access: new Authenticator(bench.service, []), onFatal: () => {} });
    expect(await statusAs({ ...bench, api })).toBe(await statusAs(await start(), OPERATOR));
  });
});

it.for([...READS, "/v1/cluster", "/v1/cluster/members"])(
  "GET %s needs no token while access is open",
  async (path) => {
    expect((await get(await start(), path)).status).toBe(200);
  },
);

it("anonymous clients cannot be given operate", async () => {
  const { api, service } = makeBench();
  const { index } = service;
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${OPERATOR}` };
  const body = JSON.stringify({ anyone: { operate: [""] } });
  await expectRefusal(await api.request("/v1/access", { method: "PUT", headers, body }), "INVALID_BODY");
  expect(service.index).toBe(index);
});
