import { expect, it } from "vitest";
import { locateNodes, type Reply, type Target } from "../../../src/client/doctor/index.ts";

type Network = (target: Target) => string | "refused" | "hangs";

/** Searches a cluster of n1 and n2. The network returns the responding node as "ID" or "ID CLUSTER". */
async function locate(
  urls: readonly string[],
  network: Network,
  apis = ["a1", "a2"],
): Promise<readonly string[]> {
  const members = apis.map((api, index) => ({ id: `n${index + 1}`, api }));
  const found = await locateNodes<string>(urls, {
    timeoutMs: 60_000,
    graceMs: 0,
    query: async (target): Promise<Reply<string>> => {
      const status = network(target);
      if (status === "hangs") return new Promise(() => undefined);
      return status === "refused" ? { status: undefined, reason: status } : { status };
    },
    identify: (status) => {
      const [id = "", clusterId = "c"] = status.split(" ");
      return { id, clusterId, incarnation: undefined, members };
    },
  });
  return found.map((node) => {
    const problem = "reason" in node ? node.reason : node.urlProblem?.reason;
    return `${node.status ?? "?"} ${node.relayed ? "via" : "at"} ${node.url}${problem ? `: ${problem}` : ""}`;
  });
}

it("the doctor queries each member directly, not through another node, while the advertised URLs work", async () => {
  const network: Network = ({ url, node }) => {
    expect(node).toBeUndefined();
    return url.replace("a", "n");
  };
  expect(await locate(["a2"], network)).toEqual(["n2 at a2", "n1 at a1"]);
});

it("reaches a member through the load balancer when its advertised URL hangs", async () => {
  expect(await locate(["lb"], ({ url, node = "n1" }) => (url === "lb" ? node : "hangs"))).toEqual([
    expect.toBeMessage("no response", "n1 at lb"),
    expect.toBeMessage("no response", "n2 via lb"),
  ]);
});

it("reports a member as missing if its URL leads to a node with the same ID in another cluster", async () => {
  const network: Network = ({ url, node }) =>
    url === "a2" ? "n2 other" : node === undefined ? "n1" : "refused";
  expect(await locate(["a1"], network)).toEqual([
    "n1 at a1",
    expect.toBeMessage("other cluster", "? at a2", "n2", '"other"'),
  ]);
});

it("if all members advertise the same URL, the doctor flags it, and queries the other member through the node that responds there", async () => {
  expect(await locate(["lb"], ({ node = "n2" }) => node, ["lb", "lb"])).toEqual([
    expect.toBeMessage("shared URL", "n2 at lb"),
    expect.toBeMessage("shared URL", "n1 via lb"),
  ]);
});

it("the doctor retries a status query that one node should forward to another if the load balancer picks a node that cannot reach the target", async () => {
  const relays = ["refused", "n2"];
  const network: Network = ({ url, node }) =>
    url !== "lb" ? "refused" : node ? (relays.shift() ?? "") : "n1";
  expect(await locate(["lb"], network)).toEqual(["n1 at lb: refused", "n2 via lb: refused"]);
});

it("if the advertised URLs fail and the nodes are too old to forward status queries, the doctor finds them at the configured URLs", async () => {
  const network: Network = ({ url, node }) =>
    node || url.startsWith("a") ? "refused" : url.replace("p", "n");
  expect(await locate(["p1", "p2"], network)).toEqual(["n1 at p1: refused", "n2 at p2: refused"]);
});
