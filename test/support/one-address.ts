/** Real nodes with Kubernetes names whose advertised URLs do not work, and a TCP load balancer in front of them. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { freePorts, type Running, startProgram } from "../../chaos/index.ts";
import type { Pair } from "./certificates.ts";
import { until } from "./until.ts";

export interface Balancer {
  readonly url: string;
  /** Sends new connections to these URLs in turn. Open connections stay where they are. */
  route(urls: readonly string[]): void;
}

/** Starts a round-robin balancer, which is closed when the test ends. */
export async function startBalancer(urls: readonly string[]): Promise<Balancer> {
  let backends = urls;
  let next = 0;
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const node = connect(Number(new URL(backends[next++ % backends.length] ?? "").port), "127.0.0.1");
    for (const [from, to] of [
      [client, node],
      [node, client],
    ] as const) {
      sockets.add(from);
      from.on("error", () => undefined).on("close", () => to.destroy());
      from.pipe(to);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const route = (others: readonly string[]): void => {
    backends = others;
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, route };
}

export interface HiddenNode {
  readonly id: string;
  /** The URL at which the node really listens. */
  readonly url: string;
  /** Used only with the option `redis`. */
  readonly redisPort: number;
  readonly process: Running;
}

export interface HiddenOptions {
  readonly size: number;
  /** What listens at a node's advertised URL: nothing (`closed`), the next node (`rotated`), or the node itself (`own`). */
  readonly advertised: "closed" | "rotated" | "own";
  readonly writes: "redirect" | "forward";
  /** Whether the nodes open their Redis ports. */
  readonly redis?: boolean;
  /** The number of front-end threads of each node. */
  readonly threads?: number;
  /** With a certificate, the nodes advertise https URLs and accept both http and https. */
  readonly certificate?: Pair;
}

export const SECRET = "a-secret-for-one-address-tests";

/** Returns the flags that make a node use the certificate. */
function writeCertificate(directory: string, { cert, key }: Pair): Readonly<Record<string, string>> {
  const flags = { "tls-cert": join(directory, "cert.pem"), "tls-key": join(directory, "key.pem") };
  writeFileSync(flags["tls-cert"], cert);
  writeFileSync(flags["tls-key"], key);
  return flags;
}

/** Starts the nodes, which are killed when the test ends, and waits until each can report on all the others. */
export async function startHiddenNodes({
  size,
  advertised,
  writes,
  redis = false,
  threads,
  certificate,
}: HiddenOptions): Promise<readonly HiddenNode[]> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-one-address-"));
  const ports = await freePorts(4 * size);
  const address = (group: number, index: number): string =>
    `127.0.0.1:${ports[group * size + (index % size)]}`;
  const ids = Array.from({ length: size }, (_, index) => `raftally-${index}`);
  const tls = certificate && writeCertificate(directory, certificate);
  const members = ids.map((id, index) => {
    const api =
      advertised === "closed" ? address(2, index) : address(0, index + (advertised === "own" ? 0 : 1));
    return `${id}=${address(1, index)}@${tls ? "https" : "http"}://${api}`;
  });
  const nodes = ids.map((id, index): HiddenNode => {
    const flags = {
      ...{ id, data: join(directory, id), "cluster-id": "hidden", members: members.join(","), writes },
      ...{
        listen: address(0, index),
        "listen-peer": address(1, index),
        "listen-redis": redis ? address(3, index) : "off",
      },
      // The long election timeout keeps the leader in place on a busy machine.
      ...{ "founding-wait": "0s", "election-timeout": "1500ms" },
      ...tls,
      ...(threads !== undefined && { "http-threads": `${threads}` }),
    };
    const argv = ["serve", ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value])];
    if (size === 1) argv.push("--new-cluster");
    if (tls) argv.push("--tls-only=false");
    const process = startProgram(argv, {
      env: { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "loopback" },
    });
    return { id, url: `http://${address(0, index)}`, redisPort: ports[3 * size + index] ?? 0, process };
  });
  onTestFinished(async () => {
    for (const { process } of nodes) process.child.kill("SIGKILL");
    await Promise.all(nodes.map(({ process }) => process.ended));
    rmSync(directory, { recursive: true, maxRetries: 5 });
  });
  const isReady = async (url: string): Promise<boolean> => {
    const response = await fetch(url).catch(() => undefined);
    await response?.text();
    return response?.ok === true;
  };
  for (const { url } of nodes) {
    for (const id of ids) await until(() => isReady(`${url}/readyz?node=${id}`), `${url} reports on ${id}`);
  }
  return nodes;
}
