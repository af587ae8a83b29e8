import { beforeEach, describe, expect, it } from "vitest";
import type { ErrorCode } from "../../../src/base/index.ts";
import type { MembershipRefusal, NodeRefusal } from "../../../src/node/service/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import {
  AS_OPERATOR,
  type Bench,
  type Detail,
  expectRefusal,
  GOT,
  get,
  makeBench,
  message,
} from "../kits/kit.ts";
import { OWN } from "../kits/memory-service.ts";

const MEMBERS = "/v1/cluster/members";
const N4 = {
  id: "n4",
  incarnation: "0123456789abcdef0123456789abcdef",
  peer: "10.0.0.4:4100",
  api: "http://10.0.0.4:4000",
};
const LEADER = { id: nodeId("n2"), url: "http://127.0.0.1:4001" };
const REDIRECT = { kind: "redirect", leader: LEADER.id, url: LEADER.url } as const;

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
});

async function send(method: string, path: string, body?: string): Promise<Response> {
  const init: RequestInit = { method, headers: AS_OPERATOR };
  if (body !== undefined)
    Object.assign(init, { body, headers: { ...AS_OPERATOR, "Content-Type": "application/json" } });
  return bench.api.request(path, init);
}

/** Every route that changes the membership, with a request that is right, and what it asks of the node. */
const CHANGES: readonly (readonly [string, string, string, string | undefined, unknown])[] = [
  ["add a member", "POST", MEMBERS, JSON.stringify(N4), { kind: "add", member: N4 }],
  ["promote a learner", "POST", `${MEMBERS}/n4/promote`, undefined, { kind: "promote", id: "n4" }],
  ["remove a member", "DELETE", `${MEMBERS}/n4`, undefined, { kind: "remove", id: "n4" }],
  [
    "replace a member",
    "POST",
    `${MEMBERS}/n1/replace`,
    '{"by":"n4"}',
    { kind: "replace", id: "n1", by: "n4" },
  ],
  [
    "change a member's peer address",
    "PATCH",
    `${MEMBERS}/n1`,
    '{"peer":"[::1]:4109"}',
    { kind: "move", member: { id: "n1", incarnation: OWN.incarnation, peer: "[::1]:4109", api: OWN.api } },
  ],
  [
    "change a member's API URL and peer address",
    "PATCH",
    `${MEMBERS}/n1`,
    '{"api":"https://count.example/n1/","peer":"n1.example:1"}',
    {
      kind: "move",
      member: {
        id: "n1",
        incarnation: OWN.incarnation,
        peer: "n1.example:1",
        api: "https://count.example/n1",
      },
    },
  ],
];

describe.each(CHANGES)("an HTTP request to %s", (_, method, path, body, request) => {
  it("reaches the node as that change, and gets 200 with the new configuration", async () => {
    const response = await send(method, path, body);
    expect([response.status, await response.json()]).toEqual([
      200,
      { index: 9, configuration: { voters: ["n1"], outgoing: [], learners: [], members: [], removed: [] } },
    ]);
    expect(bench.service.changes).toEqual([request]);
    expect(bench.service.plans).toEqual([]);
  });

  it("reports the fault tolerance before and after in a dry run, and changes nothing", async () => {
    const response = await send(method, `${path}?dryRun=true`, body);
    expect([response.status, await response.json()]).toEqual([
      200,
      {
        dryRun: true,
        before: { voters: 3, mayFail: 1, reachable: 3 },
        after: { voters: 2, mayFail: 0, reachable: 2 },
      },
    ]);
    expect(bench.service.plans).toEqual([request]);
    expect(bench.service.changes).toEqual([]);
  });

  it("at a follower is redirected to the same path and query at the leader, even in a dry run", async () => {
    bench.service.changeResult = REDIRECT;
    bench.service.planResult = REDIRECT;
    for (const query of ["", "?dryRun=true"]) {
      const response = await send(method, path + query, body);
      expect(response.headers.get("location")).toBe(LEADER.url + path + query);
      expect((await expectRefusal(response, "NOT_LEADER"))["leader"]).toEqual(LEADER);
    }
  });

  it.each<[ErrorCode, number | undefined, number | undefined]>([
    ["ID_USED", undefined, undefined],
    ["MEMBER_NOT_FOUND", undefined, undefined],
    ["ALREADY_CHANGING", 300, 300],
    ["WOULD_LOSE_QUORUM", undefined, undefined],
    ["NOT_CAUGHT_UP", 2_000, 2_000],
    ["INVALID_CHANGE", undefined, undefined],
    ["NO_LEADER", 500, 500],
    ["OUTCOME_UNKNOWN", 500, 500],
  ])(
    "that the node refuses with %s gets that error, with the node's explanation and retry time",
    async (code, retryAfterMs, shown) => {
      const refusal = { kind: "failed", code, detail: "It is so; do this.", retryAfterMs };
      bench.service.changeResult = refusal as MembershipRefusal | NodeRefusal;
      const problem = await expectRefusal(await send(method, path, body), code, "It is so; do this.");
      expect(problem["retryAfterMs"]).toBe(shown);
    },
  );

  it("gets INVALID_HEADER and changes nothing if it has an Idempotency-Key header", async () => {
    const headers = { ...AS_OPERATOR, "Content-Type": "application/json", "Idempotency-Key": "k" };
    const init = body === undefined ? { method, headers } : { method, headers, body };
    await expectRefusal(
      await bench.api.request(path, init),
      "INVALID_HEADER",
      message("membership with an idempotency key"),
    );
    expect(bench.service.changes).toEqual([]);
  });
});

describe("an invalid membership request", () => {
  const ADD = (changes: Readonly<Record<string, unknown>>): string => JSON.stringify({ ...N4, ...changes });
  const cases: readonly (readonly [string, string, string, string | undefined, ErrorCode, Detail])[] = [
    [
      "adding a member without a body",
      "POST",
      MEMBERS,
      undefined,
      "INVALID_BODY",
      message("new member without a body"),
    ],
    [
      "adding a member with an array as the body",
      "POST",
      MEMBERS,
      "[]",
      "INVALID_BODY",
      message("array as body"),
    ],
    [
      "adding a member with malformed JSON",
      "POST",
      MEMBERS,
      "{",
      "INVALID_JSON",
      message("invalid JSON", /(?<=: ).*/),
    ],
    ["adding a member without an ID", "POST", MEMBERS, "{}", "INVALID_BODY", message("missing field", "id")],
    [
      "adding a member with the unknown field role",
      "POST",
      MEMBERS,
      ADD({ role: "voter" }),
      "INVALID_BODY",
      message("unknown field", '"role"', "id, incarnation, peer, api"),
    ],
    [
      "adding a member with a numeric ID",
      "POST",
      MEMBERS,
      ADD({ id: 4 }),
      "INVALID_BODY",
      message("not a string", "id", "4"),
    ],
    [
      "adding a member with an uppercase ID",
      "POST",
      MEMBERS,
      ADD({ id: "N4" }),
      "INVALID_BODY",
      message("invalid node ID", "id", /(?<=; got ).*"N4"$/),
    ],
    [
      "adding a member with an ID that ends in a hyphen",
      "POST",
      MEMBERS,
      ADD({ id: "n4-" }),
      "INVALID_BODY",
      message("invalid node ID", "id", GOT),
    ],
    [
      "adding a member with an ID of 33 characters",
      "POST",
      MEMBERS,
      ADD({ id: "n".repeat(33) }),
      "INVALID_BODY",
      message("invalid node ID", "id", GOT),
    ],
    [
      "adding a member whose incarnation (data directory ID) is too short",
      "POST",
      MEMBERS,
      ADD({ incarnation: "abc" }),
      "INVALID_BODY",
      message("invalid incarnation", GOT),
    ],
    [
      "adding a member whose incarnation (data directory ID) is not hexadecimal",
      "POST",
      MEMBERS,
      ADD({ incarnation: "G".repeat(32) }),
      "INVALID_BODY",
      message("invalid incarnation", GOT),
    ],
    [
      "adding a member whose peer address has no port",
      "POST",
      MEMBERS,
      ADD({ peer: "10.0.0.4" }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member with peer port 0",
      "POST",
      MEMBERS,
      ADD({ peer: "10.0.0.4:0" }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member with peer port 65536",
      "POST",
      MEMBERS,
      ADD({ peer: "10.0.0.4:65536" }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member whose IPv6 peer address has no brackets",
      "POST",
      MEMBERS,
      ADD({ peer: "::1:4100" }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member whose peer address is a URL",
      "POST",
      MEMBERS,
      ADD({ peer: "http://a:1" }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member whose peer host has 300 characters",
      "POST",
      MEMBERS,
      ADD({ peer: `${"a".repeat(300)}:1` }),
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "adding a member whose API URL has no scheme",
      "POST",
      MEMBERS,
      ADD({ api: "10.0.0.4:4000" }),
      "INVALID_BODY",
      message("invalid API URL", GOT),
    ],
    [
      "adding a member with an ftp API URL",
      "POST",
      MEMBERS,
      ADD({ api: "ftp://a" }),
      "INVALID_BODY",
      message("invalid API URL", GOT),
    ],
    [
      "adding a member whose API URL has a password",
      "POST",
      MEMBERS,
      ADD({ api: "http://me:pw@a:1" }),
      "INVALID_BODY",
      message("URL with credentials"),
    ],
    [
      "adding a member whose API URL has a query",
      "POST",
      MEMBERS,
      ADD({ api: "http://a:1/?x=1" }),
      "INVALID_BODY",
      message("invalid API URL", GOT),
    ],
    [
      "adding a member whose API URL has a fragment",
      "POST",
      MEMBERS,
      ADD({ api: "http://a:1/#x" }),
      "INVALID_BODY",
      message("invalid API URL", GOT),
    ],
    [
      "adding a member whose API URL is null",
      "POST",
      MEMBERS,
      ADD({ api: null }),
      "INVALID_BODY",
      message("not a string", "api", "null"),
    ],
    [
      "an address change with an empty object",
      "PATCH",
      `${MEMBERS}/n1`,
      "{}",
      "INVALID_BODY",
      message("empty move"),
    ],
    [
      "an address change that sets the ID",
      "PATCH",
      `${MEMBERS}/n1`,
      '{"id":"n2"}',
      "INVALID_BODY",
      message("unknown field", '"id"', "peer, api"),
    ],
    [
      "an address change to a malformed peer address",
      "PATCH",
      `${MEMBERS}/n1`,
      '{"peer":"x"}',
      "INVALID_BODY",
      message("invalid peer address", GOT),
    ],
    [
      "an address change without a body",
      "PATCH",
      `${MEMBERS}/n1`,
      undefined,
      "INVALID_BODY",
      message("move without a body"),
    ],
    [
      "an address change for an unknown member",
      "PATCH",
      `${MEMBERS}/n9`,
      '{"peer":"a:1"}',
      "MEMBER_NOT_FOUND",
      message("not a member", "n9", "n1"),
    ],
    [
      "a replacement without a body",
      "POST",
      `${MEMBERS}/n1/replace`,
      undefined,
      "INVALID_BODY",
      message("replacement without a body"),
    ],
    [
      "a replacement by a malformed node ID",
      "POST",
      `${MEMBERS}/n1/replace`,
      '{"by":"_"}',
      "INVALID_BODY",
      message("invalid node ID", "by", GOT),
    ],
    [
      "a replacement with an unknown field",
      "POST",
      `${MEMBERS}/n1/replace`,
      '{"with":"n4"}',
      "INVALID_BODY",
      message("unknown field", '"with"', "by"),
    ],
    [
      "a promotion with a body",
      "POST",
      `${MEMBERS}/n1/promote`,
      '{"id":"n1"}',
      "INVALID_BODY",
      message("promoting with a body"),
    ],
    [
      "a removal with a body",
      "DELETE",
      `${MEMBERS}/n1`,
      '{"id":"n1"}',
      "INVALID_BODY",
      message("removing with a body"),
    ],
    [
      "removing an uppercase node ID",
      "DELETE",
      `${MEMBERS}/N1`,
      undefined,
      "MEMBER_NOT_FOUND",
      message("invalid node ID in the path", '"N1"'),
    ],
    [
      "removing a node ID with broken percent-encoding",
      "DELETE",
      `${MEMBERS}/%zz`,
      undefined,
      "MEMBER_NOT_FOUND",
      message("invalid node ID in the path", '"%zz"'),
    ],
    [
      "removing an empty node ID",
      "DELETE",
      `${MEMBERS}/`,
      undefined,
      "MEMBER_NOT_FOUND",
      message("invalid node ID in the path", '""'),
    ],
    [
      "promoting an empty node ID",
      "POST",
      `${MEMBERS}//promote`,
      undefined,
      "MEMBER_NOT_FOUND",
      message("invalid node ID in the path", '""'),
    ],
    [
      "GET on a single member",
      "GET",
      `${MEMBERS}/n1`,
      undefined,
      "METHOD_NOT_ALLOWED",
      /allowed: DELETE, PATCH$/,
    ],
    ["PUT on the member list", "PUT", MEMBERS, undefined, "METHOD_NOT_ALLOWED", /allowed: GET, HEAD, POST$/],
    [
      "a removal with dryRun=1 instead of true",
      "DELETE",
      `${MEMBERS}/n1?dryRun=1`,
      undefined,
      "INVALID_QUERY",
      message("invalid dryRun", '"1"'),
    ],
    [
      "a removal with the unknown parameter force",
      "DELETE",
      `${MEMBERS}/n1?force`,
      undefined,
      "INVALID_QUERY",
      message("unknown query parameter", '"force"', "dryRun"),
    ],
    [
      "a leadership transfer with dryRun",
      "POST",
      "/v1/cluster/transfer?dryRun=true",
      undefined,
      "INVALID_QUERY",
      message("no query parameters", '"dryRun"'),
    ],
    [
      "a leadership transfer to an uppercase node ID",
      "POST",
      "/v1/cluster/transfer",
      '{"to":"N2"}',
      "INVALID_BODY",
      message("invalid node ID", "to", GOT),
    ],
    [
      "a leadership transfer with an unknown field",
      "POST",
      "/v1/cluster/transfer",
      '{"till":"n2"}',
      "INVALID_BODY",
      message("unknown field", '"till"', "to, from"),
    ],
    [
      "a leadership transfer with both to and from",
      "POST",
      "/v1/cluster/transfer",
      '{"to":"n2","from":"n1"}',
      "INVALID_BODY",
      message("from with to"),
    ],
    [
      "listing members with from=n2 instead of from=leader",
      "GET",
      `${MEMBERS}?from=n2`,
      undefined,
      "INVALID_QUERY",
      message("invalid from", '"n2"'),
    ],
  ];

  it.each(cases)("is refused and changes nothing: %s", async (_, method, path, body, code, detail) => {
    await expectRefusal(await send(method, path, body), code, detail);
    expect([bench.service.changes, bench.service.plans, bench.service.transfers]).toEqual([[], [], []]);
  });

  it("that would lose the quorum gets 200 in a dry run, with WOULD_LOSE_QUORUM as the predicted refusal", async () => {
    const refusal = {
      kind: "failed",
      code: "WOULD_LOSE_QUORUM",
      detail: "2 of 3 would be left and one of them is down; start it first.",
      retryAfterMs: undefined,
    } as const;
    const tolerance = { voters: 3, mayFail: 1, reachable: 2 };
    bench.service.planResult = { kind: "planned", plan: { before: tolerance, after: tolerance, refusal } };
    const response = await send("DELETE", `${MEMBERS}/n1?dryRun=true`);
    expect([response.status, await response.json()]).toEqual([
      200,
      {
        dryRun: true,
        before: tolerance,
        after: tolerance,
        refusal: { code: refusal.code, detail: refusal.detail },
      },
    ]);
  });
});

describe("changing a member's address", () => {
  it("is redirected to the leader, even by a follower that does not know the member yet", async () => {
    bench.service.about = { role: "follower", leader: LEADER };
    for (const id of ["n1", "n9"]) {
      const response = await send("PATCH", `${MEMBERS}/${id}`, '{"peer":"a:1"}');
      expect(response.headers.get("location")).toBe(`${LEADER.url}${MEMBERS}/${id}`);
      await expectRefusal(response, "NOT_LEADER");
    }
    expect(bench.service.changes).toEqual([]);
  });

  it("is refused while no leader is known", async () => {
    bench.service.about = { role: "follower", leader: undefined };
    const response = await send("PATCH", `${MEMBERS}/n1`, '{"peer":"a:1"}');
    expect((await expectRefusal(response, "NO_LEADER", /try again/))["retryAfterMs"]).toBe(500);
  });
});

describe("the list of members", () => {
  it("shows each member's replication progress, the reporting node and the leader", async () => {
    const learner = {
      ...N4,
      id: nodeId("n4"),
      role: "learner",
      leads: false,
      reachable: true,
      match: 620,
      catchUp: { percent: 62, msLeft: 4_000 },
    } as const;
    bench.service.known = [OWN, learner];
    const response = await get(bench, MEMBERS);
    expect([response.status, response.headers.get("content-type")]).toEqual([200, "application/json"]);
    const { catchUp: _, ...own } = OWN;
    expect(await response.json()).toEqual({
      members: [own, learner],
      seenBy: "n1",
      leader: { id: "n1", url: "http://127.0.0.1:4000" },
    });
  });

  it("with from=leader is redirected to the leader, or served locally while no leader is known", async () => {
    bench.service.about = { role: "follower", leader: LEADER };
    const response = await get(bench, `${MEMBERS}?from=leader`);
    expect(response.headers.get("location")).toBe(`${LEADER.url}${MEMBERS}?from=leader`);
    await expectRefusal(response, "NOT_LEADER");
    expect((await get(bench, MEMBERS)).status).toBe(200);
    bench.service.about = { role: "candidate", leader: undefined };
    const own = await get(bench, `${MEMBERS}?from=leader`);
    expect([own.status, await own.json()]).toMatchObject([200, { seenBy: "n1" }]);
  });
});

describe("a leadership transfer", () => {
  it.each([
    ["without a body", undefined, undefined, undefined],
    ["with an empty object", "{}", undefined, undefined],
    ["to a named successor", '{"to":"n2"}', "n2", undefined],
    ["away from a named leader", '{"from":"n1"}', undefined, "n1"],
  ])(
    "requested %s is passed to the node, and the response names the new leader",
    async (_, body, to, from) => {
      bench.service.transferResult = { kind: "transferred", leader: LEADER.id, url: LEADER.url };
      const response = await send("POST", "/v1/cluster/transfer", body);
      expect([response.status, await response.json()]).toEqual([200, { leader: LEADER }]);
      expect([bench.service.transfers, bench.service.transfersFrom]).toEqual([[to], [from]]);
    },
  );

  it("gets TRANSFER_FAILED if the successor does not take over, and a redirect to the leader at a follower", async () => {
    const detail = "n2 did not take over in time; try again";
    bench.service.transferResult = {
      kind: "failed",
      code: "TRANSFER_FAILED",
      detail,
      retryAfterMs: undefined,
    };
    await expectRefusal(await send("POST", "/v1/cluster/transfer"), "TRANSFER_FAILED", detail);
    bench.service.transferResult = REDIRECT;
    const response = await send("POST", "/v1/cluster/transfer");
    expect(response.headers.get("location")).toBe(`${LEADER.url}/v1/cluster/transfer`);
  });
});
