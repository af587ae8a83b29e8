/** A client whose configured URL works, while the URLs that the members advertise are unreachable or lead elsewhere. */

import { afterEach, describe, expect, it, vi } from "vitest";
import { type ClientOptions, OutcomeUnknown, RaftallyClient, Unavailable } from "../../src/client/index.ts";
import {
  type Answer,
  counted,
  deadUrl,
  type FakeNode,
  fakeNode,
  hangUp,
  json,
  problem,
  routes,
  silence,
} from "./fake-node.ts";
import { failure } from "./kit.ts";

afterEach(() => vi.restoreAllMocks());

/** Moves the client's clock forward. */
function skipTime(ms: number): void {
  const now = performance.now.bind(performance);
  vi.spyOn(performance, "now").mockImplementation(() => now() + ms);
}

/** The status of the node `incarnation`. `members` maps each incarnation to its advertised URL. */
function status(incarnation: string, members: Readonly<Record<string, string>>): Answer {
  const list = Object.entries(members).map(([each, api]) => ({ incarnation: each, api }));
  const apiUrl = members[incarnation];
  return json(
    200,
    JSON.stringify({ clusterId: "c", commit: 1, incarnation, apiUrl, configuration: { members: list } }),
  );
}

/** A node with the same cluster ID as the follower's, as two copies of one compose file have. */
function nodeAt(incarnation: string): Answer {
  return (asked, response) => {
    const members = { [incarnation]: `http://${asked.headers.host}` };
    routes({ "GET /v1/cluster": status(incarnation, members), "": counted("1") })(asked, response);
  };
}

interface FollowerOptions {
  /** The follower's advertised URL. By default it is the URL that it listens on. */
  readonly advertised?: string;
  /** The response to a request with `Prefer: forward`. It is `ignored` behind a proxy that drops the header. */
  readonly forwarded?: Answer | "ignored";
  /** Replaces the response to a status request. */
  readonly status?: Answer;
  readonly read?: Answer;
}

/** A follower whose leader, with the incarnation "leader", advertises `leaderUrl`. */
function followerOf(leaderUrl: string | undefined, options: FollowerOptions = {}): Promise<FakeNode> {
  return fakeNode((asked, response) => {
    const self = `http://${asked.headers.host}`;
    const { advertised = self, forwarded = counted("1"), read = counted("1") } = options;
    const url = leaderUrl ?? self;
    const redirect = problem("NOT_LEADER", { leader: { id: "n1", url } }, { location: url + asked.path });
    routes({
      "GET /v1/cluster": options.status ?? status("follower", { leader: url, follower: advertised }),
      GET: read,
      POST: forwarded !== "ignored" && asked.headers["prefer"] === "forward" ? forwarded : redirect,
    })(asked, response);
  });
}

function connect({ url }: FakeNode, options: Partial<ClientOptions> = {}): RaftallyClient {
  return new RaftallyClient({ urls: [url], backoffMsMin: 1, attemptTimeoutMs: 5_000, ...options });
}

/** The `Prefer` header of each write that the node received. */
function writes({ asked }: FakeNode): readonly unknown[] {
  return asked.filter(({ method }) => method === "POST").map(({ headers }) => headers["prefer"]);
}

function calls({ asked }: FakeNode): readonly string[] {
  return asked.map(({ path }) => path).filter((path) => path !== "/v1/cluster");
}

describe("a follower's redirect of a write", () => {
  it("is followed once a status request shows that the target is a member of the cluster, and later writes go there directly", async () => {
    const leader = await fakeNode(nodeAt("leader"));
    const follower = await followerOf(leader.url, { forwarded: "ignored" });
    const client = connect(follower, { discoverMs: 0 });
    await client.increment("k");
    const redirected = writes(follower).length;
    await client.increment("k");
    expect(writes(follower)).toHaveLength(redirected);
    expect(leader.asked.map(({ method }) => method)).toEqual(["GET", "POST", "POST"]);
  });

  it.each<[string, Answer]>([
    ["never responds", silence],
    ["closes the connection", hangUp],
    ["is another program", json(200, "{}")],
    ["belongs to another cluster", nodeAt("stranger")],
  ])(
    "to a server that %s makes the client ask the follower to forward this and later writes",
    async (_, answer) => {
      const target = await fakeNode(answer);
      const follower = await followerOf(target.url);
      const client = connect(follower, { token: "t" });
      await client.increment("k");
      await client.increment("k");
      expect(writes(follower)).toEqual(["redirect", "forward", "forward"]);
      expect(calls(target)).toEqual([]);
    },
  );

  it("to a closed port, or back to the same node, makes the client ask the follower to forward the write", async () => {
    for (const url of [await deadUrl(), undefined]) {
      const follower = await followerOf(url);
      await connect(follower).increment("k");
      expect(writes(follower)).toEqual([undefined, "forward"]);
    }
  });

  it("to a configured URL that is down makes the client ask the follower to forward the write", async () => {
    const dead = await deadUrl();
    const follower = await followerOf(dead);
    await connect(follower, { urls: [follower.url, dead] }).increment("k");
    expect(writes(follower).at(-1)).toBe("forward");
  });

  it("is followed again, instead of asking the follower to forward, once a leader that was unreachable responds", async () => {
    let answer = hangUp;
    const leader = await fakeNode((asked, response) => answer(asked, response));
    const client = connect(await followerOf(leader.url), { discoverMs: 0 });
    await client.increment("k");
    await expect.poll(() => leader.asked.length).toBe(1);
    answer = nodeAt("leader");
    skipTime(6_000);
    await expect.poll(async () => (await client.increment("k")) && writes(leader).length).toBeGreaterThan(0);
  });

  it("to another cluster, from a node that does not forward the write, fails the write as not applied", async () => {
    const stranger = await fakeNode(nodeAt("stranger"));
    const follower = await followerOf(stranger.url, { forwarded: "ignored" });
    const error = await failure(
      connect(follower, { backoffMsMin: 20_000, backoffMsMax: 20_000 }).increment("k"),
    );
    expect(error).toBeInstanceOf(Unavailable);
    expect(error).toBeMessage("not that member", new RegExp(`\\(.*${stranger.url}: .*\\)$`));
    expect(calls(stranger)).toEqual([]);
  });

  it("to an unreachable leader ends in OutcomeUnknown if the follower then forwards the write and its response is lost", async () => {
    const follower = await followerOf(await deadUrl(), { forwarded: hangUp });
    const error = await failure(
      connect(follower, { backoffMsMin: 20_000, backoffMsMax: 20_000 }).increment("k"),
    );
    expect(error).toBeInstanceOf(OutcomeUnknown);
  });
});

/** Reads until the client has received the member list. The first response has arrived when the second is requested. */
async function discover(client: RaftallyClient, node: FakeNode): Promise<void> {
  const refreshes = (): number => node.asked.length - calls(node).length;
  await expect.poll(async () => (await client.get("k")) && refreshes(), { interval: 5 }).toBeGreaterThan(2);
}

describe("a member URL that the client has discovered", () => {
  it.each<[string, Answer]>([
    ["never responds", silence],
    ["belongs to another cluster", nodeAt("stranger")],
  ])("that %s is not used as a fallback when the configured node fails briefly", async (_, answer) => {
    const other = await fakeNode(answer);
    let failures = 0;
    const read: Answer = (asked, response) => (failures-- > 0 ? hangUp : counted("1"))(asked, response);
    const follower = await followerOf(other.url, { read });
    const client = connect(follower, { discoverMs: 1 });
    await discover(client, follower);
    await expect.poll(() => other.asked.length).toBeGreaterThan(0);
    failures = 2;
    expect((await client.get("k"))?.value).toBe(1n);
    expect(calls(other)).toEqual([]);
  });

  it("of a real member is used when the configured node is down", async () => {
    const leader = await fakeNode(nodeAt("leader"));
    const follower = await followerOf(leader.url);
    const client = connect(follower, { discoverMs: 1 });
    await discover(client, follower);
    await follower.close();
    await client.increment("k");
    expect(writes(leader)).toHaveLength(1);
  });
});

describe("a configured URL that no member advertises, such as a sharding proxy", () => {
  const advertised = "http://127.0.0.1:1";

  it("remains the client's only route: the leader is not contacted directly after a redirect, or while that URL is down", async () => {
    const leader = await fakeNode(nodeAt("leader"));
    const proxy = await followerOf(leader.url, { advertised });
    const client = connect(proxy, { discoverMs: 1 });
    await discover(client, proxy);
    await client.increment("k");
    await proxy.close();
    expect(await failure(client.get("k", { timeoutMs: 300 }))).toBeInstanceOf(Unavailable);
    expect(leader.asked).toEqual([]);
  });

  it.each<[string, FollowerOptions]>([
    ["passes on", {}],
    ["refuses", { status: problem("ROUTE_NOT_FOUND") }],
  ])(
    "gets every write first, before the client follows the redirect of a node too old to forward (the proxy %s status requests)",
    async (_, options) => {
      const leader = await fakeNode(nodeAt("leader"));
      const proxy = await followerOf(leader.url, { advertised, forwarded: "ignored", ...options });
      const client = connect(proxy, { discoverMs: 1 });
      for (const key of ["a", "b", "c"]) await client.increment(key);
      expect(writes(leader)).toHaveLength(3);
      expect(new Set(calls(proxy))).toEqual(new Set(calls(leader)));
    },
  );
});
