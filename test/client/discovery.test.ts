/** A long-running client discovers the cluster's members. */

import { describe, expect, it } from "vitest";
import { Nodes } from "../../src/client/connection/nodes.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { counted, type FakeNode, fakeNode, json, problem, redirect, routes } from "./fake-node.ts";

const A = "http://a:1";
const B = "http://b:1";
const C = "http://c:1";
const D = "http://d:1";

function members(apis: readonly string[], commit = 10, clusterId = "c"): Parameters<Nodes["learn"]>[1] {
  return { clusterId, commit, apis };
}

describe("the client's list of nodes", () => {
  it("has the configured URLs, starting with the node that last served a request", () => {
    const nodes = new Nodes([A, B, C]);
    expect(nodes.candidates()).toEqual([A, B, C]);
    nodes.prefer(B);
    expect(nodes.candidates()).toEqual([B, C, A]);
    nodes.failed(B, false);
    expect(nodes.candidates()).toEqual([A, B, C]);
  });

  it("puts an unresponsive node last until that node responds again", () => {
    const nodes = new Nodes([A, B, C]);
    nodes.failed(A, true);
    expect(nodes.candidates()).toEqual([B, C, A]);
    nodes.responded(A);
    expect(nodes.candidates()).toEqual([A, B, C]);
  });

  it("adds the URLs that the cluster advertises, normalized, and skips invalid URLs", () => {
    const nodes = new Nodes([A]);
    nodes.learn(A, members([`${A}/`, "http://B:1/", "not a url", C]));
    expect(nodes.candidates()).toEqual([A, B, C]);
  });

  it("drops a configured URL that is not a member once that URL stops responding", () => {
    const nodes = new Nodes([A, B]);
    nodes.learn(A, members([B, C]));
    expect(nodes.candidates()).toEqual([A, B, C]);
    nodes.failed(A, true);
    expect(nodes.candidates()).toEqual([B, C]);
  });

  it("brings back the configured URLs that it had dropped when no advertised member responds", () => {
    const nodes = new Nodes([A]);
    nodes.learn(A, members([B, C]));
    for (const url of [A, B, C]) nodes.failed(url, true);
    expect(nodes.candidates()).toEqual([A, B, C]);
  });

  it("drops a discovered URL as soon as it is no longer a member, even if it is the preferred node", () => {
    const nodes = new Nodes([A]);
    nodes.learn(A, members([A, B, C]));
    nodes.prefer(C);
    nodes.learn(A, members([A, B], 11));
    expect(nodes.candidates()).toEqual([A, B]);
    expect([nodes.knows(A), nodes.knows(C)]).toEqual([true, false]);
  });

  it("tries a leader that it knows only from a redirect first, and drops that leader once a request to it fails", () => {
    const nodes = new Nodes([A]);
    nodes.prefer(D);
    expect(nodes.candidates()).toEqual([D, A]);
    nodes.learn(D, members([A, B]));
    expect(nodes.candidates()).toEqual([D, A, B]);
    nodes.failed(D, true);
    expect(nodes.candidates()).toEqual([A, B]);
  });

  it("ignores a member list that is outdated or empty", () => {
    const nodes = new Nodes([A]);
    nodes.learn(A, members([A, B], 10));
    nodes.learn(B, members([A, C], 9));
    nodes.learn(B, members([], 11));
    expect(nodes.candidates()).toEqual([A, B]);
  });

  it("ignores the member list of another cluster, unless it comes from a configured URL", () => {
    const nodes = new Nodes([A]);
    nodes.learn(A, members([A, B], 10));
    nodes.learn(B, members([C], 99, "other"));
    expect(nodes.candidates()).toEqual([A, B]);
    // Where a given URL leads is for whoever gave it to say: the cluster was restored under a new id, say.
    nodes.learn(A, members([A, D], 1, "restored"));
    expect(nodes.candidates()).toEqual([A, D]);
  });
});

/** Nodes that serve increments and say who belongs to the cluster. */
class FakeCluster {
  nodes: FakeNode[] = [];
  commit = 0;

  async add(): Promise<FakeNode> {
    const node = await fakeNode(
      routes({
        "GET /v1/cluster": (asked, response) => json(200, this.#view())(asked, response),
        "POST /v1/counters": counted("1"),
      }),
    );
    this.nodes.push(node);
    this.commit += 1;
    return node;
  }

  async removeFirst(): Promise<void> {
    this.commit += 1;
    await this.nodes.shift()?.close();
  }

  #view(): string {
    const members = this.nodes.map(({ url }, at) => ({
      ...{ id: `n${at}`, incarnation: `${at}`, peer: `127.0.0.1:${at}`, api: url },
    }));
    const configuration = { voters: members.map(({ id }) => id), outgoing: [], learners: [], members };
    return JSON.stringify({ clusterId: "c", commit: this.commit, configuration });
  }

  /** How often anybody was asked who belongs to the cluster. */
  get looks(): number {
    return this.nodes.flatMap(({ asked }) => asked).filter(({ path }) => path === "/v1/cluster").length;
  }
}

describe.concurrent("a client with member discovery", () => {
  it("still reaches a cluster whose nodes were all replaced one after the other", async ({ expect }) => {
    const cluster = new FakeCluster();
    for (let i = 0; i < 3; i++) await cluster.add();
    const urls = cluster.nodes.map(({ url }) => url);
    const client = new RaftallyClient({ urls, discoverMs: 1, backoffMsMin: 1, timeoutMs: 10_000 });
    for (let i = 0; i < 6; i++) {
      await cluster.add();
      // It works until it has heard of the new one: the second look that begins from here on saw it.
      const looks = cluster.looks;
      const hasLooked = async (): Promise<boolean> => {
        await client.increment("k");
        return cluster.looks > looks + 1;
      };
      await expect.poll(hasLooked, { interval: 2 }).toBe(true);
      await cluster.removeFirst();
    }
    expect(cluster.nodes.some(({ url }) => urls.includes(url))).toBe(false);
    expect((await client.increment("k")).value).toBe(1n);
  });

  it("fails over to a member that it discovered from a status response with only the members' URLs", async ({
    expect,
  }) => {
    const other = await fakeNode(routes({ "": counted("1") }));
    const view = { clusterId: "c", commit: 1, configuration: { members: [{ api: other.url }] } };
    const node = await fakeNode(
      routes({ "GET /v1/cluster": json(200, JSON.stringify(view)), "POST ": counted("1") }),
    );
    const client = new RaftallyClient({ urls: [node.url], discoverMs: 1, timeoutMs: 2_000 });
    const looks = async (): Promise<number> => {
      await client.increment("k");
      return node.asked.filter(({ method }) => method === "GET").length;
    };
    // The first answer has arrived when the second look begins.
    await expect.poll(looks, { interval: 2 }).toBeGreaterThan(1);
    await node.close();
    expect((await client.increment("k")).value).toBe(1n);
  });

  it("refreshes the member list after a redirect to an unknown node, before discoverMs has passed", async ({
    expect,
  }) => {
    const cluster = new FakeCluster();
    const leader = await cluster.add();
    const follower = await fakeNode(routes({ "": redirect(() => leader.url) }));
    const now = performance.now();
    const client = new RaftallyClient({ urls: [follower.url], discoverMs: 3_600_000 });
    await expect.poll(async () => (await client.increment("k")) && cluster.looks, { interval: 20 }).toBe(1);
    expect(performance.now() - now).toBeGreaterThanOrEqual(1_000);
  });

  it("does not request the member list before discoverMs has passed, or if discoverMs is 0", async () => {
    const cluster = new FakeCluster();
    const { url } = await cluster.add();
    for (const discoverMs of [0, 3_600_000]) {
      const client = new RaftallyClient({ urls: [url], discoverMs });
      for (let i = 0; i < 5; i++) await client.increment("k");
    }
    expect(cluster.looks).toBe(0);
  });

  it("still completes increments when its requests for the member list fail or return malformed bodies", async ({
    expect,
  }) => {
    for (const answer of [
      problem("INTERNAL"),
      json(200, "<html>"),
      json(200, '{"configuration":{"members":[{}]}}'),
    ]) {
      const node = await fakeNode(routes({ "GET /v1/cluster": answer, "POST ": counted("1") }));
      const client = new RaftallyClient({ urls: [node.url], discoverMs: 1 });
      await expect
        .poll(
          async () => {
            await client.increment("k");
            return node.asked.filter(({ method }) => method === "GET").length;
          },
          { interval: 2 },
        )
        .toBeGreaterThan(1);
    }
  });

  it("refuses a negative discoverMs", () => {
    expect(() => new RaftallyClient({ urls: [A], discoverMs: -1 })).toThrow(/^discoverMs must be/);
  });
});
