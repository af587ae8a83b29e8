/** Tests the client for one node: it makes one request, and reports what happened to it. */

import { inspect } from "node:util";
import { describe, expect, it } from "vitest";
import { BadResponse, NodeClient, NoResponse } from "../../src/client/index.ts";
import { deadUrl, fakeNode, json, problem, redirect, silence } from "./fake-node.ts";

describe("NodeClient, the client for a single node,", () => {
  it("sends the API token with a status request, but not with a health probe", async () => {
    const node = await fakeNode(json(200, '{"id":"n1","clusterId":"c"}'), json(503, "not ready"));
    const client = new NodeClient(node.url, { token: "t" });
    expect(Date.parse((await client.status()).date ?? "")).not.toBeNaN();
    expect(await client.probe("readyz")).toEqual({ status: 503, text: "not ready" });
    expect(node.asked.map(({ path, headers }) => [path, headers.authorization])).toEqual([
      ["/v1/cluster", "Bearer t"],
      ["/readyz", undefined],
    ]);
  });

  it("leaves out the status fields that have an unexpected type", async () => {
    const peers = [{ id: "n2", reachable: true, state: 7 }];
    const node = await fakeNode(
      json(200, JSON.stringify({ id: "n1", clusterId: "c", term: "4", commit: 5, peers })),
    );
    const { status } = await new NodeClient(node.url).status();
    expect(status).toStrictEqual({
      id: "n1",
      clusterId: "c",
      commit: 5,
      peers: [{ id: "n2", reachable: true }],
    });
  });

  it("does not retry a refusal, and reports its status and detail", async () => {
    const node = await fakeNode(problem("NO_LEADER"));
    const error = await new NodeClient(node.url).backup().catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(BadResponse);
    expect(error).toMatchObject({ status: 503, message: "because of NO_LEADER" });
    expect(node.asked).toHaveLength(1);
  });

  it("throws BadResponse if a status request gets JSON that is not a node's status", async () => {
    const node = await fakeNode(json(200, '{"hello":"world"}'));
    await expect(new NodeClient(node.url).status()).rejects.toMatchObject({
      name: "BadResponse",
      status: 200,
    });
  });

  it("follows a redirect to the leader when it reports the next scheduled backup, but not when it requests metrics", async () => {
    const leader = await fakeNode(json(200, "{}"));
    const client = new NodeClient((await fakeNode(redirect(() => leader.url))).url);
    await expect(client.metrics()).rejects.toBeInstanceOf(NoResponse);
    await client.announceBackup("90s");
    expect(leader.asked).toMatchObject([{ method: "PUT", path: "/v1/backup", body: '{"next":"90s"}' }]);
  });

  describe("at the http: URL of a node with --tls-only", () => {
    /** Like the real `fetch`, this one drops the token when it follows the redirect. */
    const tlsOnly: typeof fetch = async (input, init) => {
      const url = String(input).replace("http:", "https:");
      const hasToken = new Headers(init?.headers).has("authorization");
      if (url === input) return new Response("{}", { status: hasToken ? 200 : 401 });
      if (init?.redirect === "manual") return Response.redirect(url, 307);
      const followed = await tlsOnly(url);
      return Object.defineProperties(followed, { redirected: { value: true }, url: { value: url } });
    };

    it("keeps its token when it follows the redirect to https to announce a backup", async () => {
      const client = new NodeClient("http://n1:4000", { token: "t", fetch: tlsOnly });
      await expect(client.announceBackup("90s")).resolves.toBeUndefined();
    });

    it("sends the token to the https URL for both of two concurrent requests that are redirected there", async () => {
      let earlier: Promise<string> | undefined;
      const client = new NodeClient("http://n1:4000", {
        token: "t",
        fetch: (input, init) => (earlier ?? Promise.resolve()).then(() => tlsOnly(input, init)),
      });
      const first = client.metrics();
      earlier = first;
      const second = client.metrics();
      earlier = undefined;
      expect(await Promise.all([first, second])).toEqual(["{}", "{}"]);
    });
  });

  it.each([
    ["a token with a line break", "", "hunter\n# production"],
    ["a URL with a password", "ann:hunter@", undefined],
    ["a URL that its password makes invalid", "ann:hunter/hunter@", undefined],
  ])("keeps the secret out of its error and the cause for %s", async (_, credentials, token) => {
    const url = (await deadUrl()).replace("//", `//${credentials}`);
    const error = await new NodeClient(url, { token }).status().catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(NoResponse);
    expect(inspect(error)).not.toContain("hunter");
  });

  it("sets timedOut on its error if the node is silent, but not if the connection is refused", async () => {
    const silent = new NodeClient((await fakeNode(silence)).url);
    await expect(silent.probe("livez", { timeoutMs: 20 })).rejects.toMatchObject({ timedOut: true });
    const refused = { timedOut: false, cause: { code: "ECONNREFUSED" } };
    await expect(new NodeClient(await deadUrl()).probe("livez")).rejects.toMatchObject(refused);
  });
});
