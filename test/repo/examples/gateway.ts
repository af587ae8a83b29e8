/** Runs the configurations of examples/gateways with the real programs on free ports. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { freePorts } from "../../../chaos/index.ts";
import { TRAEFIK } from "../../support/capability.ts";
import { until } from "../../support/until.ts";

const FOLDER = join(import.meta.dirname, "../../../examples/gateways");

export type Gateway = "nginx" | "caddy" | "traefik";

const COMMANDS: Readonly<Record<Gateway, (directory: string) => readonly [string, ...string[]]>> = {
  nginx: (directory) => ["nginx", "-p", directory, "-c", join(directory, "nginx.conf")],
  caddy: () => ["caddy", "run", "--config", "Caddyfile"],
  traefik: () => [TRAEFIK, "--configFile=traefik.yaml"],
};

export interface GatewaySetup {
  /** The ports of three nodes. */
  readonly nodes: readonly number[];
  readonly application: number;
  readonly token?: string;
  readonly failsOpen?: boolean;
  /** Keeps the example's timeouts for a response and its retries. All other timeouts are always raised, because the machine may be busy. */
  readonly timesOut?: boolean;
  /** Replaces `header=X-Real-IP` in the check's URL, and passes on `X-Api-Key` as the manual says. */
  readonly keyQuery?: string;
}

const RESPONSE_TIMEOUT = /read_timeout|upstream_timeout|header_timeout|try_duration|HeaderTimeout/;

const MANUAL = readFileSync(join(import.meta.dirname, "../../../docs/how-to/gateways.md"), "utf8");
const NGINX_KEY_LINE = /proxy_set_header X-Api-Key [^`]+/.exec(MANUAL)?.[0];

function withApiKey(text: string, query: string): string {
  return text
    .replace("header=X-Real-IP", query)
    .replace(/proxy_set_header X-Real-IP .*/g, (line) => `${line}\n${NGINX_KEY_LINE}`)
    .replace("authRequestHeaders: [", "$&X-Api-Key, ");
}

/** @throws {Error} if an example has a port that the test does not replace. */
function configure(
  text: string,
  ports: Readonly<Record<string, number | undefined>>,
  setup: GatewaySetup,
): string {
  const { token = "none", failsOpen = false, timesOut = false, keyQuery } = setup;
  return (keyQuery === undefined ? text : withApiKey(text, keyQuery))
    .replace(/(?<=127\.0\.0\.1:|http:\/\/:)\d+/g, (port) => {
      if (ports[port] === undefined) throw new Error(`the port ${port} is unknown`);
      return String(ports[port]);
    })
    .replace(/^.* (?:500ms|1s);?$/gm, (line) =>
      timesOut && RESPONSE_TIMEOUT.test(line) ? line : line.replace(/500ms|1s/, "60s"),
    )
    .replace(/(To fail open.*\n\s*)# /, (commented, before: string) => (failsOpen ? before : commented))
    .replace("Raftally-Token none", `Raftally-Token ${token}`);
}

/** Starts a gateway for the running test, and returns its port. The gateway has then made at least one check. */
export async function startGateway(gateway: Gateway, setup: GatewaySetup): Promise<number> {
  const [front = 0, inner] = await freePorts(2);
  const [first, second, third] = setup.nodes;
  const ports = { 8080: front, 8081: inner, 3000: setup.application, 4000: first, 4001: second, 4002: third };
  const directory = mkdtempSync(join(tmpdir(), "raftally-gateway-"));
  // The worker processes of nginx run as the user nobody.
  chmodSync(directory, 0o755);
  for (const file of readdirSync(FOLDER))
    writeFileSync(join(directory, file), configure(readFileSync(join(FOLDER, file), "utf8"), ports, setup));
  const [command, ...flags] = COMMANDS[gateway](directory);
  // Caddy writes to the home directory.
  const env = { PATH: process.env["PATH"], HOME: directory, RAFTALLY_GATEWAY_TOKEN: setup.token };
  const child = spawn(command, flags, { cwd: directory, env, stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
  const exit = once(child, "exit");
  onTestFinished(async () => {
    // Caddy and Traefik would wait for their connections. The workers of nginx would outlive a killed master.
    child.kill(gateway === "nginx" ? "SIGTERM" : "SIGKILL");
    await exit;
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  await until(async () => {
    if (child.exitCode !== null) throw new Error(`${gateway} exited: ${output}`);
    const response = await fetch(`http://127.0.0.1:${front}/`).catch(() => undefined);
    await response?.body?.cancel();
    // Traefik responds with 404 until it has loaded its routes.
    return response !== undefined && response.status !== 404;
  }, `${gateway} serves requests`);
  return front;
}
