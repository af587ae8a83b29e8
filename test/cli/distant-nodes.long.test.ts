/** Real nodes behind proxies that delay every link. */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { freePorts, type Network, type NodeAddresses, ProcessCluster } from "../../chaos/index.ts";
import { until } from "../support/until.ts";
import { raftally } from "./terminal.ts";

/** Puts a proxy in front of each peer port. The chaos scenarios have a more capable network, which needs Linux. */
class DelayingNetwork implements Network {
  oneWayMs = 0;
  readonly #proxies: Server[] = [];

  async allocate(): Promise<NodeAddresses> {
    const [port, peerPort = 0] = await freePorts(2);
    const proxy = createServer({ noDelay: true }, (near) => {
      const far = connect({ host: "127.0.0.1", port: peerPort, noDelay: true });
      this.#forward(near, far);
      this.#forward(far, near);
    });
    this.#proxies.push(proxy);
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const peer = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    return { listen: `127.0.0.1:${port}`, listenPeer: `127.0.0.1:${peerPort}`, peer };
  }

  #forward(from: Socket, to: Socket): void {
    from.on("data", (chunk) => setTimeout(() => to.write(chunk), this.oneWayMs));
    from.on("error", () => to.destroy());
    from.on("close", () => to.destroy());
  }

  launch(): Record<string, never> {
    return {};
  }

  started(): void {}

  async close(): Promise<void> {
    for (const proxy of this.#proxies) proxy.close();
  }
}

it("raftally doctor recommends a longer election timeout than 600 ms if a round trip takes 250 ms", {
  timeout: 180_000,
}, async () => {
  const network = new DelayingNetwork();
  const cluster = await ProcessCluster.start({ network, flags: ["--election-timeout", "600ms"] });
  onTestFinished(() => cluster.stop());
  network.oneWayMs = 125;
  const finding = await until(async () => {
    const { out } = await raftally(["doctor", "--url", cluster.urls.join(","), "--json"]);
    const { findings } = JSON.parse(out) as { findings: { code: string; what: string; todo: string }[] };
    return findings.find(({ code }) => code === "short-timeout");
  }, "the nodes have measured the delay");
  expect(finding.what).toContain("election timeout of 600 ms");
  expect(finding.todo).toMatch(/--election-timeout \d+ms --heartbeat-interval \d+ms/);
});
