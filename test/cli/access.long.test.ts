/** `raftally token` and `raftally access`, and the credentials that commands send. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { operatorToken } from "../../src/node/access/index.ts";
import { type Answer, type FakeNode, fakeNode, hangUp, json, problem, routes } from "../client/fake-node.ts";
import { member } from "./member-samples.ts";
import { raftally } from "./terminal.ts";

const SECRET = "a-secret-for-this-test";
const OPERATOR = `Bearer ${operatorToken(SECRET)}`;
const COUNTED = '{"key":"k","value":1,"revision":3,"changed":true,"index":7,"term":2}';

function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "raftally-access-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

/** The directory of a local cluster that consists of this node, and seems to run. */
function localCluster({ url }: FakeNode): string {
  const data = folder();
  const members = [{ id: "n1", peer: "127.0.0.1:1", api: url }];
  writeFileSync(
    join(data, "cluster.json"),
    JSON.stringify({ format: 1, clusterId: "c", secret: SECRET, members }),
  );
  writeFileSync(
    join(data, "control.json"),
    JSON.stringify({ format: 1, pid: process.pid, port: 1, token: "t" }),
  );
  return data;
}

function authorizations({ asked }: FakeNode): readonly (string | undefined)[] {
  return asked.map(({ headers }) => headers.authorization);
}

const made = (fields: Readonly<Record<string, unknown>>): Answer =>
  json(201, JSON.stringify({ name: "shop", token: "raftally_abc", ...fields }));
const listing = (tokens: readonly unknown[], anyone: unknown = "everything"): Answer =>
  json(200, JSON.stringify({ tokens, anyone }));

const openStatus = (anonymousFrom: string | undefined, apiUrl = "http://127.0.0.1:4000"): Answer =>
  json(200, JSON.stringify({ id: "n1", clusterId: "c", accessRequired: false, anonymousFrom, apiUrl }));

describe("raftally token create", () => {
  it.each([
    ["loopback", "http://10.0.0.1:4000", false],
    ["network", "http://127.0.0.1:4000", false],
    ["network", "http://10.0.0.1:4000", true],
    [undefined, "http://127.0.0.1:4000", true],
  ])("with --anonymous-from %s at %s, suggests access require: %s", async (from, apiUrl, isSuggested) => {
    const { url } = await fakeNode(
      routes({ "POST /v1/tokens": made({ may: {} }), "GET /v1/cluster": openStatus(from, apiUrl) }),
    );
    const { error } = await raftally(["token", "create", "shop", "--may", "read", "--url", url]);
    expect(error.includes("raftally access require")).toBe(isSuggested);
  });

  it("prints only the token on stdout, and its name and permissions on stderr", async () => {
    const may = { count: ["stock:"] };
    const node = await fakeNode(
      routes({ "POST /v1/tokens": made({ may }), "GET /v1/cluster": openStatus("anywhere") }),
    );
    const line = "token create shop --may count --prefix stock: --expires 90d --url";
    expect(await raftally([...line.split(" "), node.url])).toEqual({
      exitCode: 0,
      out: "raftally_abc",
      error: expect.toBeMessage("token created", "shop", "count stock:*"),
    });
    expect(JSON.parse(node.asked[0]?.body ?? "")).toEqual({ name: "shop", may, expires: "90d" });
  });

  it.each([
    ["--may read,count", { read: [""], count: [""] }],
    ["--may read --may count=stock:", { read: [""], count: ["stock:"] }],
    ["--may read,count=stock: --prefix a:,b:", { read: ["a:", "b:"], count: ["stock:"] }],
    ["--may count=a:,count=b:,count=a:", { count: ["a:", "b:"] }],
    ["--may operate,count=a:", { operate: [""], count: ["a:"] }],
    ["read count=stock:", { read: [""], count: ["stock:"] }],
  ])(
    "given %s, requests a token with the named permissions, each on its own key prefixes, else those of --prefix, else all keys",
    async (words, may) => {
      const node = await fakeNode(made({ may }));
      await raftally(["token", "create", "shop", ...words.split(" "), "--json", "--url", node.url]);
      expect(JSON.parse(node.asked[0]?.body ?? "")).toEqual({ name: "shop", may });
    },
  );

  it.each<[string, string[]]>([
    ["an empty --prefix", ["--may", "count", "--prefix", ""]],
    ["a --prefix list with spaces", ["--may", "count", "--prefix", "a b, c"]],
    ["a permission with an empty prefix (count=)", ["--may", "count="]],
    ["a key prefix on the cluster-wide operate permission", ["--may", "operate=a:"]],
    ["--prefix with the cluster-wide operate permission", ["--may", "operate", "--prefix", "a:"]],
    ["--prefix with a permission list that includes operate", ["--may", "operate,count", "--prefix", "a:"]],
    ["the unknown permission counts", ["--may", "counts"]],
    ["a missing --may", []],
  ])("refuses %s with exit code 2, without a request", async (_, words) => {
    const node = await fakeNode(made({ may: {} }));
    const ran = await raftally(["token", "create", "shop", ...words, "--url", node.url]);
    expect([ran.exitCode, ran.error, node.asked]).toEqual([
      2,
      expect.toBeMessage(["token create shop", ...words].join(" ")),
      [],
    ]);
  });

  it("exits with 3 and advises revoking the token if the response with the new token is lost", async () => {
    const node = await fakeNode(hangUp, problem("TOKEN_EXISTS"));
    const ran = await raftally(["token", "create", "shop", "--may", "read", "--url", node.url]);
    expect([ran.exitCode, ran.out]).toEqual([3, ""]);
    expect(ran.error).toBeMessage("token create: outcome unknown", "raftally token revoke shop");
  });
});

describe("raftally token list", () => {
  const shop = {
    name: "shop",
    may: { read: [""], count: ["a:", "b:"] },
    created: "2026-12-01T10:20:30.400Z",
  };
  const lastUsed = ["2026-12-24T08:00:00.000Z", "2026-12-24T09:00:00.000Z"];

  it("shows each token's latest use across all nodes, and names a node that does not respond", async () => {
    const other = await fakeNode(listing([{ ...shop, lastUsed: lastUsed[1] }]));
    const members = [
      member("n1"),
      { ...member("n2"), api: other.url },
      { ...member("n3"), api: "http://127.0.0.1:1" },
    ];
    const node = await fakeNode(
      routes({
        "GET /v1/tokens": listing(
          [
            { ...shop, lastUsed: lastUsed[0] },
            { ...shop, name: "till", expiresAt: "2026-12-02T00:00:00.000Z" },
          ],
          {},
        ),
        "GET /v1/cluster/members": (asked, response) => {
          const first = { ...members[0], api: `http://${asked.headers.host}` };
          json(200, JSON.stringify({ members: [first, ...members.slice(1)], seenBy: "n1" }))(asked, response);
        },
      }),
    );
    const ran = await raftally(["token", "list", "--url", node.url]);
    expect(ran.out.split("\n")).toEqual([
      "name  may                  created (UTC)     ends       last used",
      "shop  read, count a:* b:*  2026-12-01 10:20  never      2026-12-24 09:00".replace("*   ", "*  "),
      "till  read, count a:* b:*  2026-12-01 10:20  has ended",
      "",
      expect.toBeMessage("access required"),
    ]);
    expect(ran.error).toBeMessage("token list: silent member", "n3");
  });
});

describe("the commands for authentication", () => {
  it("token revoke confirms the revocation, and access require and access open send and print what clients without a token may do", async () => {
    const node = await fakeNode(json(200, '{"revoked":"shop"}'));
    expect((await raftally(["token", "revoke", "shop", "--url", node.url])).out).toBe("shop was revoked.");
    const set: Answer = (asked, response) => json(200, asked.body)(asked, response);
    const { url, asked } = await fakeNode(set);
    const run = async (line: string): Promise<string> =>
      (await raftally([...line.split(" "), "--url", url])).out;
    expect(await run("access require")).toBeMessage("access required");
    expect(await run("access require --anyone-may count --prefix views:")).toBeMessage(
      "access required, with exceptions",
      "count views:*",
    );
    expect(await raftally(["access", "require", "--anyone-may", "read,operate", "--url", url])).toMatchObject(
      {
        exitCode: 2,
        error: expect.toBeMessage("--anyone-may operate"),
      },
    );
    expect(await run("access open")).toBeMessage("access open");
    expect(asked.map(({ body, method, path }) => body || `${method} ${path}`)).toEqual([
      '{"anyone":{}}',
      '{"anyone":{"count":["views:"]}}',
      '{"anyone":"everything"}',
    ]);
  });
});

it("raftally token create with --rate-limit and --may increment=views: sends both in its request, and prints both", async () => {
  const fields = { may: { increment: ["views:"] }, rateLimit: { requests: 600, seconds: 60 } };
  const { url, asked } = await fakeNode(made(fields));
  const ran = await raftally([
    ..."token create shop --may increment=views: --rate-limit 600/m --url".split(" "),
    url,
  ]);
  expect(JSON.parse(asked[0]?.body ?? "")).toEqual({ name: "shop", ...fields });
  expect(ran.error).toContain("shop may increment views:* at 600/60s");
});

describe("the bearer token that a CLI command sends", () => {
  const counted = json(200, COUNTED);
  const file = (text: string): string => {
    const path = join(folder(), "secret");
    writeFileSync(path, text);
    return path;
  };

  it("is that of --token or RAFTALLY_TOKEN, or the operator token derived from a given cluster secret, and never the secret itself", async () => {
    const node = await fakeNode(counted);
    const line = ["incr", "k", "--url", node.url];
    await raftally(line);
    await raftally([...line, "--secret-file", file(`${SECRET}\n`)]);
    await raftally(line, { RAFTALLY_SECRET: SECRET });
    await raftally(line, { RAFTALLY_SECRET: SECRET, RAFTALLY_TOKEN: "t-1" });
    await raftally([...line, "--secret", SECRET], { RAFTALLY_TOKEN: "t-1" });
    await raftally([...line, "--token", "t-2"], { RAFTALLY_SECRET: SECRET });
    expect(authorizations(node)).toEqual([
      undefined,
      OPERATOR,
      OPERATOR,
      "Bearer t-1",
      OPERATOR,
      "Bearer t-2",
    ]);
    expect(JSON.stringify(node.asked)).not.toContain(SECRET);
  });

  it("is the operator (admin) token if --data names a local cluster, or RAFTALLY_SECRET is set", async () => {
    const node = await fakeNode(json(200, '{"revoked":"shop"}'));
    const data = localCluster(node);
    expect((await raftally(["token", "revoke", "shop", "--data", data])).exitCode).toBe(0);
    expect(authorizations(node)).toEqual([OPERATOR]);
    const shown = await raftally(["token", "operator", "--data", data]);
    expect(`Bearer ${shown.out}`).toBe(OPERATOR);
    // In a container the variables are those of its node.
    const ofNode = { RAFTALLY_DATA: folder(), RAFTALLY_SECRET: SECRET };
    await raftally(["token", "revoke", "shop"], { ...ofNode, RAFTALLY_URL: node.url });
    expect(authorizations(node)).toEqual([OPERATOR, OPERATOR]);
    expect((await raftally(["token", "operator"], ofNode)).out).toBe(shown.out);
    const none = await raftally(["token", "revoke", "shop", "--data", folder()]);
    expect([none.exitCode, none.error]).toEqual([2, expect.toBeMessage("no local cluster in --data")]);
  });

  it("selects the advice printed after a TOKEN_REQUIRED error: a different one for no credentials, a short secret, a wrong secret and a wrong token", async () => {
    const node = await fakeNode(problem("TOKEN_REQUIRED"));
    const line = ["incr", "k", "--url", node.url];
    const tried = async (environment: Record<string, string>, ...more: readonly string[]): Promise<string> =>
      (await raftally([...line, ...more], environment)).error.split("try: ")[1] ?? "";
    expect(await tried({})).toBeMessage("advice without credentials", "--token", "--secret-file");
    expect(await tried({ RAFTALLY_SECRET: "short" })).toBeMessage("advice for a short secret", 16);
    expect(await tried({ RAFTALLY_SECRET: SECRET })).toBeMessage(
      "advice for a wrong secret",
      "RAFTALLY_SECRET",
    );
    expect(await tried({ RAFTALLY_TOKEN: "t" })).toBeMessage("advice for a wrong token", "RAFTALLY_TOKEN");
    expect(authorizations(node)).toEqual([undefined, undefined, OPERATOR, "Bearer t"]);
    const typed = await raftally([...line, "--secret", "short"]);
    expect([typed.exitCode, typed.error]).toEqual([2, expect.stringContaining("raftally incr --help")]);
  });

  it("is in every API request of status, doctor, member list, backup and top if RAFTALLY_SECRET is set", async () => {
    const view = {
      id: "n1",
      clusterId: "c",
      version: "1",
      role: "leader",
      term: 1,
      commit: 1,
      applied: 1,
      revision: 1,
    };
    const leader = { id: "n1", url: "http://127.0.0.1:1" };
    const status = json(200, JSON.stringify({ ...view, leader, counters: 0, peers: [], uptimeMs: 1 }));
    const node = await fakeNode((asked, response) => {
      const isOpen = /^\/(?:readyz|livez)/.test(asked.path);
      const isKnown = asked.headers.authorization === OPERATOR;
      if (isOpen) return void response.end("ok");
      if (!isKnown) return problem("TOKEN_REQUIRED")(asked, response);
      return routes({
        "GET /v1/cluster?": status,
        "GET /v1/cluster/": problem("NO_LEADER"),
        "GET /v1/cluster": status,
      })(asked, response);
    });
    const run = async (line: string, environment: Record<string, string> = {}): Promise<string> => {
      const ran = await raftally([...line.split(" "), "--url", node.url, "--timeout", "300ms"], environment);
      return ran.out + ran.error;
    };
    for (const line of ["status", "doctor", "member list", `backup ${join(folder(), "b")}`, "top --once"]) {
      const before = node.asked.length;
      const without = await run(line);
      expect(without, line).toContain("--secret-file with the cluster secret");
      const between = node.asked.length;
      await run(line, { RAFTALLY_SECRET: SECRET });
      const sent = node.asked
        .slice(between)
        .filter(({ path }) => path.startsWith("/v1/") || path === "/metrics");
      expect(between, line).toBeGreaterThan(before);
      expect([...new Set(sent.map(({ headers }) => headers.authorization))], line).toEqual([OPERATOR]);
    }
  });
});

describe("a key prefix on the cluster-wide operate permission", () => {
  it("is omitted by token list if a stored token has one", async () => {
    const old = { name: "old", may: { operate: ["a:"] }, created: "2026-01-01T00:00:00Z" };
    const node = await fakeNode(
      routes({
        "GET /v1/tokens": listing([old]),
        "GET /v1/cluster/members": json(200, '{"members":[],"seenBy":"n1"}'),
      }),
    );
    expect((await raftally(["token", "list", "--url", node.url])).out).toMatch(/^old +operate +2026/m);
  });
});
