import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { Authenticator } from "../../../src/node/access/index.ts";
import { parseExposition } from "../kits/exposition.ts";
import {
  type Bench,
  bodyOf,
  expectRefusal,
  get,
  type Headers,
  INCREMENT,
  makeBench,
  OPERATOR,
  post,
} from "../kits/kit.ts";

const AS_OPERATOR: Headers = { Authorization: `Bearer ${OPERATOR}` };

let bench: Bench;

beforeEach(() => {
  bench = makeBench();
});

afterEach(() => {
  bench.service.telemetry.close();
});

function postToken(name: string, tenant?: string): Promise<Response> {
  const body = JSON.stringify({ name, may: { write: [""] }, tenant });
  return post(bench, "/v1/tokens", { body, headers: AS_OPERATOR });
}

/** Creates a token, and returns the header that sends it. */
async function createToken(name: string, tenant?: string): Promise<Headers> {
  const { token, ...created } = (await (await postToken(name, tenant)).json()) as Record<string, unknown>;
  expect(created["tenant"]).toBe(tenant);
  return { Authorization: `Bearer ${token}` };
}

/** Sends a write with an idempotency key, and returns whether the response was replayed. */
async function isReplayed(
  as: Headers,
  key: string,
  path: string = INCREMENT,
  body: string = "{}",
): Promise<boolean> {
  const response = await post(bench, path, { body, headers: { ...as, "Idempotency-Key": key } });
  expect(response.status, await response.text()).toBe(200);
  return response.headers.has("idempotency-replayed");
}

async function recentKeys(as: Headers): Promise<readonly unknown[]> {
  const families = parseExposition(await (await get(bench, "/metrics", as)).text());
  const samples = families.get("raftally_idempotency_keys_recent")?.samples ?? [];
  return samples.map(({ labels, value }) => [labels["token"], value]);
}

it.each([
  [INCREMENT, "{}"],
  ["/v1/counters/hits/allocate", '{"count":2}'],
  ["/v1/batch", '{"operations":[{"key":"a"},{"key":"b"}]}'],
])(
  "an idempotency key that is reused at %s is replayed for another token of the same tenant, but is new for other tenants",
  async (path, body) => {
    const callers = [
      await createToken("acme-1", "acme"),
      await createToken("globex", "globex"),
      await createToken("acme"),
      await createToken("acme-2", "acme"),
      {},
    ];
    const replayed: boolean[] = [];
    for (const as of callers) replayed.push(await isReplayed(as, "order-17", path, body));
    expect(replayed).toEqual([false, false, false, true, true]);
  },
);

it("another token of the same tenant can retry a write of a client session (numbered writes), and other callers get SESSION_EXPIRED", async () => {
  const first = await createToken("acme-1", "acme");
  const { session } = await bodyOf(await post(bench, "/v1/sessions", { headers: first }));
  const send = (as: Headers): Promise<Response> =>
    post(bench, INCREMENT, { headers: { ...as, "Raftally-Session": `id=${session}, seq=1, first=1` } });
  expect(await (await send(first)).json()).toMatchObject({ value: 1 });
  for (const other of [await createToken("globex", "globex"), AS_OPERATOR, {}])
    await expectRefusal(await send(other), "SESSION_EXPIRED");
  const retried = await send(await createToken("acme-2", "acme"));
  expect(await retried.json()).toMatchObject({ value: 1 });
  expect(retried.headers.get("idempotency-replayed")).toBe("true");
});

it("the token list shows each token's tenant, and creating a token with a malformed tenant name gets INVALID_BODY", async () => {
  await createToken("shop", "acme");
  await expectRefusal(await postToken("till", "Acme Inc"), "INVALID_BODY", /tenant/);
  const listed = await (await get(bench, "/v1/tokens", AS_OPERATOR)).json();
  expect(listed).toMatchObject({ tokens: [{ name: "shop", tenant: "acme" }] });
});

it("/metrics counts the new idempotency keys of each token, but only for a caller who may read every counter", async () => {
  const [shop, till] = [await createToken("shop", "acme"), await createToken("till")];
  await isReplayed({}, "a");
  for (const key of ["a", "b", "c", "a"]) await isReplayed(shop, key);
  for (const key of ["d", "e"]) await isReplayed(till, key);
  const reused = await post(bench, INCREMENT, {
    body: '{"by":2}',
    headers: { ...till, "Idempotency-Key": "d" },
  });
  await expectRefusal(reused, "IDEMPOTENCY_KEY_REUSED");
  await (await post(bench, INCREMENT, { headers: till })).text();
  const init = { method: "PUT", headers: { ...AS_OPERATOR, "Content-Type": "application/json" } };
  await (await bench.api.request("/v1/access", { ...init, body: '{"anyone":{}}' })).text();
  expect(await recentKeys(AS_OPERATOR)).toEqual([
    ["shop", 3],
    ["till", 2],
    ["", 1],
  ]);
  expect(await recentKeys(shop)).toEqual([]);
});

it("a tenant's retry is still replayed if the first lookup of its token fails with NO_LEADER and the second succeeds", async () => {
  const acme = await createToken("shop", "acme");
  await isReplayed(acme, "k");
  const starting = { kind: "failed", code: "NO_LEADER", detail: "starting", retryAfterMs: 1 } as const;
  const identify = vi.spyOn(Authenticator.prototype, "identify").mockReturnValueOnce(starting);
  onTestFinished(() => identify.mockRestore());
  expect(await isReplayed(acme, "k")).toBe(true);
  expect(identify).toHaveBeenCalledTimes(2);
});

it.for(["/v1/sum", "/v1/top?per=day", "/v1/counters?match=*a", "/v1/query?expression=a*"])(
  "the expensive read %s is attributed, for fair queueing, to the caller's tenant, or to its token if it has no tenant",
  async (path) => {
    const callers = [];
    for (const headers of [await createToken("a", "acme"), await createToken("b")]) {
      await get(bench, path, headers);
      callers.push(bench.service.reads.at(-1)?.query);
    }
    expect(callers).toMatchObject([{ caller: "tenant acme" }, { caller: "token b" }]);
  },
);
