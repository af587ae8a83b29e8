/**
 * Runs each node in its own network namespace on one bridge. Nodes have real addresses, and nftables drops real
 * packets. Needs root.
 */

import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { promisify } from "node:util";
import type { Launch } from "../cluster/node-process.ts";
import type { FaultableNetwork, LinkFault, Links, LinkTraffic, NodeAddresses } from "./types.ts";

const run = promisify(execFile);
const PORT = 4000;
const PEER_PORT = 4100;
/** The host part of this machine's own address on the bridge. */
const HOST_NUMBER = 254;

/** A counter in the output of `nft --json list counters`. */
interface Counter {
  readonly name: string;
  readonly packets: number;
  readonly bytes: number;
}

export class NamespaceNetwork implements FaultableNetwork {
  readonly links: Links;
  readonly inconclusiveReasons: readonly string[] = [];
  readonly #bridge: string;
  /** The first three numbers of each address. */
  readonly #subnet: string;
  readonly #secret: string = randomBytes(16).toString("hex");
  /** The last number of each node's address. */
  readonly #numbers: Map<string, number> = new Map();
  readonly #linkFaults: Map<string, Map<string, LinkFault>> = new Map();

  private constructor(name: string, subnet: string) {
    this.#bridge = name;
    this.#subnet = subnet;
    this.links = {
      setFault: (from, to, linkFault) => this.#setFault(from, to, linkFault),
      traffic: (from, to) => this.#traffic(from, to),
      reset: async () => {
        throw new Error("connections between namespaces are not reset");
      },
    };
  }

  /** Creates the bridge with an unused name and unused addresses. */
  static async open(): Promise<NamespaceNetwork> {
    const name = `rf${randomBytes(4).toString("hex")}`;
    const [second = 0, third = 0] = randomBytes(2);
    const network = new NamespaceNetwork(name, `10.${second}.${third}`);
    await run("ip", ["link", "add", name, "type", "bridge"]);
    await run("ip", ["address", "add", `${network.#subnet}.${HOST_NUMBER}/24`, "dev", name]);
    await run("ip", ["link", "set", name, "up"]);
    return network;
  }

  /** Why this machine cannot create the network, or undefined if it can. Finds out by creating a namespace. */
  static async skipReason(): Promise<string | undefined> {
    if (process.getuid?.() !== 0) return "needs root, for network namespaces";
    const name = `rf${randomBytes(4).toString("hex")}`;
    try {
      await run("ip", ["netns", "add", name]);
    } catch {
      return "needs ip (Debian's iproute2) and the right to make network namespaces";
    }
    try {
      await run("ip", ["netns", "exec", name, "nft", "add", "table", "inet", "probe"]);
      return undefined;
    } catch {
      return "needs nft (Debian's nftables)";
    } finally {
      await run("ip", ["netns", "delete", name]);
    }
  }

  async allocate(id: string): Promise<NodeAddresses> {
    const number = this.#numbers.size + 1;
    this.#numbers.set(id, number);
    const namespace = this.namespace(id);
    const outside = `${this.#bridge}v${number}`;
    await run("ip", ["netns", "add", namespace]);
    await run("ip", ["link", "add", outside, "type", "veth", "peer", "name", "eth0", "netns", namespace]);
    await run("ip", ["link", "set", outside, "master", this.#bridge, "up"]);
    await run("ip", ["-n", namespace, "address", "add", `${this.#address(id)}/24`, "dev", "eth0"]);
    // With segmentation offload, nftables would see up to 64 KB as one packet.
    await run("ip", ["-n", namespace, "link", "set", "eth0", "gso_max_segs", "1"]);
    for (const device of ["lo", "eth0"]) await run("ip", ["-n", namespace, "link", "set", device, "up"]);
    await this.#filter(
      id,
      "add table inet chaos\nadd chain inet chaos incoming { type filter hook input priority 0; }",
    );
    for (const other of this.#numbers.keys()) {
      await this.#rule(other);
      if (other !== id) await this.#rule(id);
    }
    const peer = `${this.#address(id)}:${PEER_PORT}`;
    return { listen: `${this.#address(id)}:${PORT}`, listenPeer: peer, peer };
  }

  launch(id: string): Launch {
    return {
      under: ["ip", "netns", "exec", this.namespace(id)],
      // These are not loopback addresses, so the nodes need a secret, and their clients are not local.
      env: { RAFTALLY_SECRET: this.#secret, RAFTALLY_ANONYMOUS_FROM: "network" },
    };
  }

  started(): void {}

  async close(): Promise<void> {
    const ids = [...this.#numbers.keys()];
    this.#numbers.clear();
    for (const id of ids) await run("ip", ["netns", "delete", this.namespace(id)]);
    await run("ip", ["link", "delete", this.#bridge]).catch(() => undefined);
  }

  /** The name of the network namespace of a node. */
  namespace(id: string): string {
    return `${this.#bridge}-${id}`;
  }

  #address(id: string): string {
    return `${this.#subnet}.${this.#numbers.get(id)}`;
  }

  async #setFault(from: string, to: string, linkFault: LinkFault): Promise<void> {
    const { cut, loss, blocksDials, packetMaxBytes, ...others } = linkFault;
    if (Object.keys(others).length > 0)
      throw new Error("between namespaces ways are only cut, or lose packets");
    const linkFaults = this.#linkFaults.get(to) ?? new Map<string, LinkFault>();
    this.#linkFaults.set(to, linkFaults);
    linkFaults.set(from, linkFault);
    await this.#rule(to);
  }

  /** Replaces the rules for packets to a node in one transaction. The counters keep their values. */
  async #rule(to: string): Promise<void> {
    const lines = ["flush chain inet chaos incoming"];
    for (const from of this.#numbers.keys()) {
      if (from === to) continue;
      for (const count of ["passed", "held", "lost"])
        lines.unshift(`add counter inet chaos ${count}-${from}`);
      const { cut, loss = 0, blocksDials, packetMaxBytes } = this.#linkFaults.get(to)?.get(from) ?? {};
      const rule = `add rule inet chaos incoming ip saddr ${this.#address(from)}`;
      if (cut === true) lines.push(`${rule} counter name "held-${from}" drop`);
      const lose = `counter name "lost-${from}" drop`;
      if (blocksDials === true) lines.push(`${rule} tcp dport ${PEER_PORT} ${lose}`);
      if (packetMaxBytes !== undefined) lines.push(`${rule} meta length > ${packetMaxBytes} ${lose}`);
      const share = Math.round(loss * 1_000);
      if (share > 0) lines.push(`${rule} numgen random mod 1000 < ${share} ${lose}`);
      lines.push(`${rule} counter name "passed-${from}" accept`);
    }
    await this.#filter(to, lines.join("\n"));
  }

  async #filter(id: string, commands: string): Promise<void> {
    await run("ip", ["netns", "exec", this.namespace(id), "nft", commands]);
  }

  async #traffic(from: string, to: string): Promise<LinkTraffic> {
    const args = ["netns", "exec", this.namespace(to), "nft", "--json", "list", "counters"];
    const { stdout } = await run("ip", args);
    const listed = JSON.parse(stdout) as { readonly nftables: readonly { readonly counter?: Counter }[] };
    const counterOf = (name: string): Counter | undefined =>
      listed.nftables.find(({ counter }) => counter?.name === `${name}-${from}`)?.counter;
    return {
      bytes: counterOf("passed")?.bytes ?? 0,
      messages: 0,
      held: counterOf("held")?.packets ?? 0,
      lost: counterOf("lost")?.packets ?? 0,
      doubled: 0,
      damaged: 0,
    };
  }
}
