import { execFile } from "node:child_process";
import { createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as fc from "fast-check";
import { afterAll, describe, expect, it } from "vitest";
import { isLoopback } from "../../src/base/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import { parseAddress } from "../../src/transport/address.ts";
import { openTransport, type TransportOptions } from "../../src/transport/index.ts";
import { TransportError } from "../../src/transport/types.ts";
import { type Heard, World } from "./nodes.ts";

const world = await World.of("n1", "n2");
afterAll(() => world.close());

function options(changes: Partial<TransportOptions> = {}): TransportOptions {
  const heard: Heard = {
    packets: [],
    links: [],
    requestConnections: [],
    upAtMs: [],
    versions: new Map(),
    contacts: [],
    refusals: [],
    notices: [],
  };
  return { ...world.optionsOf("n1", {}, heard), ...changes };
}

async function refusalOf(changes: Partial<TransportOptions>): Promise<[string, string]> {
  try {
    const transport = await openTransport(options(changes));
    await transport.close();
    return ["opened", ""];
  } catch (error) {
    if (!(error instanceof TransportError)) throw error;
    return [error.code, error.message];
  }
}

describe("opening the transport between nodes", () => {
  it("requires a secret if the listen address, its own address or a peer's address is not loopback", async () => {
    const exposed = { id: nodeId("n2"), address: "10.0.0.7:4100", incarnation: undefined };
    const [code, message] = await refusalOf({ secret: "", peers: [exposed] });
    expect(code).toBe("secretRequired");
    expect(message).toBeMessage("secret is required", "10.0.0.7");
    expect((await refusalOf({ secret: "", listen: { host: "0.0.0.0", port: 0 } }))[0]).toBe("secretRequired");
    expect((await refusalOf({ secret: "", listen: { host: "", port: 0 } }))[0]).toBe("secretRequired");
    const self = { id: nodeId("n1"), incarnation: "1".repeat(32), address: "10.0.0.7:4100" };
    expect((await refusalOf({ secret: "", self }))[0]).toBe("secretRequired");
    expect((await refusalOf({ secret: () => [""], self }))[0]).toBe("secretRequired");
    expect((await refusalOf({ secret: "" }))[0]).toBe("opened");
  });

  it.each<[string, Partial<TransportOptions>, ...values: string[]]>([
    ["an empty cluster id", { clusterId: "" }],
    ["a malformed incarnation", { self: { id: nodeId("n1"), incarnation: "x" } }],
    [
      "a malformed local address",
      { self: { id: nodeId("n1"), incarnation: "1".repeat(32), address: "here" } },
      "here",
    ],
    [
      "an address without a port",
      { peers: [{ id: nodeId("n2"), address: "there", incarnation: undefined }] },
      "there",
    ],
    [
      "a peer with the local node's ID",
      { peers: [{ id: nodeId("n1"), address: "127.0.0.1:1", incarnation: undefined }] },
      "n1",
    ],
    [
      "a malformed peer incarnation",
      { peers: [{ id: nodeId("n2"), address: "127.0.0.1:1", incarnation: "z" }] },
      "n2",
    ],
    [
      "a maximum reconnect delay below the minimum",
      { settings: { reconnectMsMin: 10, reconnectMsMax: 9 } },
      "reconnectMsMax",
    ],
    ["a setting that is not positive", { settings: { keepaliveMs: 0 } }, "keepaliveMs"],
    ["a port above 65535", { listen: { host: "127.0.0.1", port: 70_000 } }, "70000"],
  ])("rejects %s with an explanatory error", async (title, changes, ...values) => {
    const [code, message] = await refusalOf(changes);
    expect(code).toBe("invalidOptions");
    expect(message).toBeMessage(`open with ${title}`, ...values);
    expect(message).toMatch(/^[A-Z"0-9].*\.$/);
  });

  it("fails with addressInUse if the port is taken, and with cannotListen if the address does not belong to this machine", async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = server.address();
    const port = typeof address === "object" && address !== null ? address.port : 0;
    const refusal = await refusalOf({ listen: { host: "127.0.0.1", port } });
    expect(refusal).toEqual(["addressInUse", expect.toBeMessage("port in use", port)]);
    await new Promise((resolve) => server.close(resolve));
    expect((await refusalOf({ listen: { host: "192.0.2.1", port: 0 } }))[0]).toBe("cannotListen");
  });

  it("treats 127.x.x.x, ::1 and localhost as loopback, but not 0.0.0.0 or names such as localhost.example.org", () => {
    for (const host of ["127.0.0.1", "127.8.9.10", "::1", "[::1]", "localhost"])
      expect(isLoopback(host)).toBe(true);
    for (const host of [
      "0.0.0.0",
      "::",
      "",
      "10.0.0.1",
      "localhost.example.org",
      "127.0.0.1.example.org",
      "node1",
    ]) {
      expect(isLoopback(host)).toBe(false);
    }
  });

  it("parses host:port addresses, including IPv6, and rejects malformed addresses", async () => {
    expect(parseAddress("[::1]:4100")).toEqual({ host: "::1", port: 4100 });
    await fc.assert(
      fc.property(fc.domain(), fc.integer({ min: 1, max: 65_535 }), (host, port) => {
        expect(parseAddress(`${host}:${port}`)).toEqual({ host, port });
      }),
    );
    for (const address of [
      "",
      ":1",
      "a",
      "a:",
      "a:0",
      "a:65536",
      "a:1:2",
      "a b:1",
      "http://a:1",
      "::1:80",
      "a:1x",
    ]) {
      expect(parseAddress(address)).toBeUndefined();
    }
  });
});

describe("closing a transport", () => {
  it("during a snapshot download and a join leaves no timer or socket that would keep the process alive", async () => {
    const script = fileURLToPath(new URL("./open-and-close.ts", import.meta.url));
    // The child fails if a timer is left, and never exits if a socket is left.
    const { stdout } = await promisify(execFile)(process.execPath, [script], { timeout: 60_000 });
    expect(stdout).toBe("a packet arrived, a snapshot and a join were under way, all are closed\n");
  });
});
