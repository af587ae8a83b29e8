/** Which requests a follower forwards over the peer connection, and for which callers. */

import { describe, expect, it, vi } from "vitest";
import type { ApiOptions } from "../../../src/api/index.ts";
import { SCHEME } from "../../../src/api/steps/forward.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import {
  type Bench,
  expectRefusal,
  get,
  type Headers,
  INCREMENT,
  makeBench,
  OPERATOR,
  post,
} from "../kits/kit.ts";

const SHOP = { Authorization: "Bearer shop" };
const TIMEOUT = { kind: "failed", code: "READ_TIMEOUT", detail: "Too slow.", retryAfterMs: 500 } as const;

function set(bench: Bench, name: string, value: object | undefined): Promise<unknown> {
  return bench.service.writeNow([
    { operation: { kind: "setting", name, value: value && JSON.stringify(value) } },
  ]);
}

/** A follower whose `write` redirects, and whose `forward` succeeds. */
async function makeFollower(options: Partial<ApiOptions> = {}) {
  const bench = makeBench(options);
  const { service } = bench;
  await set(bench, "token:shop", { hash: hashOfToken("shop"), may: { count: [""] } });
  const [leader, url] = [nodeId("n2"), "http://127.0.0.1:1"];
  service.about = { role: "follower", leader: { id: leader, url } };
  const forward = vi.spyOn(service, "forward").mockImplementation(service.write.bind(service));
  vi.spyOn(service, "write").mockResolvedValue({ kind: "redirect", leader, url });
  return { ...bench, forward };
}

it.each<[string, Headers, number]>([
  ["redirects a write without a token or a Prefer header", {}, 307],
  ["forwards a write with Prefer: forward", { Prefer: "forward" }, 200],
  [
    "forwards a write with an upper-case FORWARD among other preferences",
    { Prefer: 'wait=5, FORWARD ; a="b"' },
    200,
  ],
  [
    "redirects a write with Prefer: forwarding, which is not the keyword forward",
    { Prefer: "forwarding" },
    307,
  ],
  [
    "redirects a write if forward is only another preference's value or parameter",
    { Prefer: "a=forward; forward" },
    307,
  ],
  [
    "redirects a write if forward is only inside a quoted Prefer value",
    { Prefer: 'a="x\\", forward, y"' },
    307,
  ],
  ["forwards a write that has an API token, without a redirect", SHOP, 200],
  ["redirects a write with a token and Prefer: redirect", { ...SHOP, Prefer: "redirect" }, 307],
  [
    "redirects a write with a token and Redirect among other preferences",
    { ...SHOP, Prefer: "wait=5,Redirect" },
    307,
  ],
  ["forwards a write that prefers both redirect and forward", { ...SHOP, Prefer: "redirect, forward" }, 200],
  [
    "forwards a browser's write despite Prefer: redirect",
    { Origin: "http://127.0.0.1:4000", Prefer: "redirect" },
    200,
  ],
  ["redirects an anonymous write that arrived over plain HTTP", { [SCHEME]: "http" }, 307],
  ["forwards an anonymous write that arrived over HTTPS", { [SCHEME]: "https" }, 200],
])("a follower %s", async (_, headers, status) => {
  const response = await post(await makeFollower(), INCREMENT, { headers });
  expect([response.status, response.headers.get("raftally-forwarded-by")]).toEqual([
    status,
    status === 200 ? "n1" : null,
  ]);
});

describe("a follower whose copy of the API tokens may be stale", () => {
  /** The follower has read the tokens, and has then lost contact with the leader. */
  async function makeStale(): ReturnType<typeof makeFollower> {
    const bench = await makeFollower({ writes: "forward" });
    await set(bench, "access", { may: {} });
    bench.service.about = { ...bench.service.about, ageMs: 60_000 };
    await get(bench, "/v1/cluster", SHOP);
    return bench;
  }

  it("responds NO_LEADER, and forwards no write to the leader, while its read to refresh the tokens times out", async () => {
    const bench = await makeStale();
    bench.service.refuseReads = TIMEOUT;
    const operator = { Authorization: `Bearer ${OPERATOR}` };
    const requests: readonly (readonly [string, Headers, string?])[] = [
      [INCREMENT, SHOP],
      [INCREMENT, { Authorization: "Bearer unknown" }],
      ["/v1/tokens", operator, '{"name":"a","may":{}}'],
      ["/v1/cluster/members/n3/replace", operator, '{"by":"n4"}'],
      ["/v1/cluster/transfer", operator],
    ];
    for (const [path, headers, body = "{}"] of requests)
      await expectRefusal(await post(bench, path, { headers, body }), "NO_LEADER", /are up to date/);
    expect([bench.forward.mock.calls, bench.service.changes, bench.service.transfers]).toEqual([[], [], []]);
  });

  it.each([
    ["was revoked", undefined, "TOKEN_REQUIRED"],
    ["has lost its permission", { hash: hashOfToken("shop"), may: { count: ["other"] } }, "NOT_ALLOWED"],
  ] as const)(
    "catches up first, and then refuses a write whose token %s in the meantime",
    async (_, value, code) => {
      const bench = await makeStale();
      const { service } = bench;
      const read = service.read.bind(service);
      // The follower applies the change only when a linearizable read makes it catch up.
      vi.spyOn(service, "read").mockImplementation(async (query, consistency) => {
        if (consistency === "linearizable") await set(bench, "token:shop", value);
        return await read(query, consistency);
      });
      await expectRefusal(await post(bench, INCREMENT, { headers: SHOP }), code);
      expect(bench.forward).not.toHaveBeenCalled();
    },
  );
});

it("a follower writes an audit log line for a leadership transfer request that it forwards", async () => {
  const onOperated = vi.fn();
  await post(await makeFollower({ writes: "forward", onOperated }), "/v1/cluster/transfer", {
    headers: { Authorization: `Bearer ${OPERATOR}` },
  });
  expect(onOperated).toHaveBeenCalledTimes(1);
});
