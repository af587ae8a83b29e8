import { describe, expect, it } from "vitest";
import { type DiscoveryOptions, discovery } from "../../../src/cli/shared/discovery.ts";

const A = { host: "10.0.0.1", port: 4100 };
const B = { host: "10.0.0.2", port: 4100 };
const PEERS = { name: "peers", port: 4100 };

function finder(options: Partial<DiscoveryOptions>): () => Promise<readonly string[]> {
  const nothing = { join: [], discover: undefined, own: [], interfaces: () => [] };
  return discovery({ ...nothing, ...options });
}

describe("the seed addresses of a joining node", () => {
  it("are the --join addresses in their order, without duplicates", async () => {
    expect(await finder({ join: [B, A, B] })()).toEqual(["10.0.0.2:4100", "10.0.0.1:4100"]);
  });

  it("are all DNS results of --discover with its port, with IPv6 addresses in brackets", async () => {
    const lookup = async () => ["10.0.0.1", "fd00::2"];
    expect(await finder({ discover: PEERS, lookup })()).toEqual(["10.0.0.1:4100", "[fd00::2]:4100"]);
  });

  it("are looked up in DNS again for each attempt", async () => {
    const answers = [["10.0.0.1"], ["10.0.0.1", "10.0.0.2"]];
    const find = finder({ discover: PEERS, lookup: async () => answers.shift() ?? [] });
    expect(await find()).toEqual(["10.0.0.1:4100"]);
    expect(await find()).toEqual(["10.0.0.1:4100", "10.0.0.2:4100"]);
  });

  it("exclude the node's own address on any local interface", async () => {
    const lookup = async () => ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
    const everywhere = { host: "0.0.0.0", port: 4100 };
    const interfaces = () => ["127.0.0.1", "10.0.0.2"];
    const find = finder({ discover: PEERS, lookup, interfaces, own: [everywhere] });
    expect(await find()).toEqual(["10.0.0.1:4100", "10.0.0.3:4100"]);
    expect(await finder({ discover: PEERS, lookup, own: [B] })()).toEqual(["10.0.0.1:4100", "10.0.0.3:4100"]);
  });

  it("keep a --join address of the same machine if its port or IP address differs from the node's own", async () => {
    const own = [{ host: "127.0.0.1", port: 4103 }];
    const interfaces = () => ["127.0.0.1"];
    const join = [
      { host: "127.0.0.1", port: 4100 },
      { host: "127.0.0.2", port: 4103 },
    ];
    expect(await finder({ join, own, interfaces })()).toEqual(["127.0.0.1:4100", "127.0.0.2:4103"]);
  });

  it("include 127.0.0.1 for --discover with the name localhost, which the system resolver looks up by default", async () => {
    const find = finder({ discover: { name: "localhost", port: 4100 } });
    expect(await find()).toContain("127.0.0.1:4100");
  });

  it("fall back to --join if the DNS lookup fails, and cause an error without --join", async () => {
    const lookup = () => Promise.reject(Object.assign(new Error("getaddrinfo"), { code: "ENOTFOUND" }));
    expect(await finder({ join: [A], discover: PEERS, lookup })()).toEqual(["10.0.0.1:4100"]);
    await expect(finder({ discover: PEERS, lookup })()).rejects.toThrow(
      "the DNS lookup of peers for --discover failed (ENOTFOUND)",
    );
  });
});
