/**
 * Does the work of `docker compose`: runs each service from the built image, in its own network namespace. The
 * namespace of this process is the Docker host.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, openSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { pipeline } from "node:stream";
import { NamespaceNetwork } from "../../../chaos/index.ts";
import { readCompose, type Service } from "../../cli/compose.ts";
import { BUILDAH, buildah, run } from "./programs.ts";

const HOSTS = join(tmpdir(), "hosts");

/** The part of `buildah inspect` that says how to run an image. */
interface ImageConfig {
  readonly Entrypoint: readonly string[];
  readonly Cmd: readonly string[];
  readonly StopSignal: NodeJS.Signals;
  readonly WorkingDir: string;
  readonly Healthcheck: { readonly Test: readonly string[] };
}

export interface Container {
  readonly name: string;
  readonly service: Service & { readonly entrypoint?: readonly string[] };
  readonly image: ImageConfig;
  /** The name of buildah's working container. */
  readonly id: string;
  /** The root of the container's file system. */
  readonly root: string;
  readonly address: string;
  readonly namespace: string;
}

export class Project {
  readonly #containers: Map<string, Container> = new Map();
  /** The exit code of each container that has been started and not stopped. */
  readonly #running: Map<Container, Promise<unknown>> = new Map();

  /** Creates the containers, volumes and published ports of all services, and starts nothing. */
  static async create(): Promise<Project> {
    // This process has a private mount namespace, so the names of its network namespaces stay private too.
    mkdirSync("/run/netns", { recursive: true });
    await run(["mount", "-t", "tmpfs", "tmpfs", "/run/netns"]);
    await run(["ip", "link", "set", "lo", "up"]);
    const network = await NamespaceNetwork.open();
    const project = new Project();
    for (const [name, service] of Object.entries(readCompose().services))
      project.#containers.set(name, await createContainer(name, service, network));
    project.#writeHosts();
    return project;
  }

  container(name: string): Container {
    const container = this.#containers.get(name);
    if (container === undefined) throw new Error(`no service is called ${name}`);
    return container;
  }

  /** Like `docker compose start`. */
  async start(container: Container): Promise<void> {
    await setLink(container, "up");
    const log = openSync(logPath(container), "a");
    const [program = "", ...args] = inside(container, mainCommand(container));
    this.#running.set(
      container,
      once(spawn(program, args, { stdio: ["ignore", log, log] }), "exit").then(([code]) => code),
    );
    this.#writeHosts();
  }

  /** Signals the main process and returns its exit code. As in Docker, the address and the name disappear too. */
  async stop(container: Container, signal: NodeJS.Signals = container.image.StopSignal): Promise<unknown> {
    const pids = (await run(["ip", "netns", "pids", container.namespace])).split("\n");
    // The other processes in the namespace belong to buildah.
    const pid = pids.find((each) => basename(readlinkSync(`/proc/${each}/exe`)) === "node");
    if (pid === undefined) throw new Error(`${container.name} is not running`);
    process.kill(Number(pid), signal);
    const code = await this.#running.get(container);
    this.#running.delete(container);
    this.#writeHosts();
    await setLink(container, "down");
    return code;
  }

  /** The last lines that each container has printed. */
  logs(): string {
    const paths = [...this.#containers.values()].map(logPath).filter(existsSync);
    return paths.flatMap((path) => [path, ...readFileSync(path, "utf8").split("\n").slice(-15)]).join("\n");
  }

  /** A hosts file replaces Docker's DNS server. */
  #writeHosts(): void {
    const lines = [...this.#running.keys()].map(({ address, name, service }) =>
      [address, name, ...(service.networks?.default.aliases ?? [])].join(" "),
    );
    writeFileSync(HOSTS, ["127.0.0.1 localhost", ...lines, ""].join("\n"));
  }
}

/** The command of the service, after its own entry point or that of the image. */
export function mainCommand({ image, service }: Container): readonly string[] {
  return [...(service.entrypoint ?? image.Entrypoint), ...(service.command ?? image.Cmd)];
}

/** Like `docker compose run --rm`. Returns the output. @param variables - the environment of Compose. */
export function runToEnd(
  container: Container,
  variables: Readonly<Record<string, string>> = {},
): Promise<string> {
  const service = readCompose(variables).services[container.name] ?? container.service;
  const configured = { ...container, service };
  return run(inside(configured, mainCommand(configured)));
}

/** The command line that runs `command` in a container, with the user, environment and volumes of its service. */
export function inside(container: Container, command: readonly string[]): readonly string[] {
  const { environment, user, volumes = [] } = container.service;
  return [
    ...["ip", "netns", "exec", container.namespace, ...BUILDAH, "run", "--isolation", "chroot"],
    ...["--network", "host", "--no-hosts", "--volume", `${HOSTS}:/etc/hosts:ro`],
    ...(user === undefined ? [] : ["--user", user]),
    ...Object.entries(environment).flatMap(([name, value]) => ["--env", `${name}=${value}`]),
    ...volumes.flatMap((volume) => ["--volume", volumePath(volume)]),
    ...[container.id, "--", ...command],
  ];
}

/** The prefix that runs a program of this machine with the network and the host names of a container. */
export function onNetwork({ namespace }: Container): readonly string[] {
  // `ip netns exec` creates a mount namespace for its command.
  return ["ip", "netns", "exec", namespace, "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', HOSTS];
}

/** The address on the host at which a port of a container is published. */
export function published({ name, service }: Container, port: number): string {
  const mapping = service.ports?.find((each) => each.endsWith(`:${port}`));
  if (mapping === undefined) throw new Error(`${name} does not publish port ${port}`);
  return mapping.slice(0, mapping.lastIndexOf(":"));
}

async function createContainer(
  name: string,
  service: Service,
  network: NamespaceNetwork,
): Promise<Container> {
  const id = await buildah("from", "--pull-never", service.image);
  const root = await buildah("mount", id);
  const inspected = await buildah("inspect", "--type", "image", service.image);
  const image = (JSON.parse(inspected) as { Docker: { config: ImageConfig } }).Docker.config;
  const [address = ""] = (await network.allocate(name)).listen.split(":");
  for (const volume of service.volumes ?? []) {
    const [directory = "", mountPoint = ""] = volumePath(volume).split(":");
    // Docker initializes a new named volume from the image, including its owner.
    if (!existsSync(directory)) await run(["cp", "--archive", join(root, mountPoint), directory]);
    // Otherwise buildah also mounts an anonymous volume there, and either mount may hide the other.
    await buildah("config", "--volume", `${mountPoint}-`, id);
  }
  for (const mapping of service.ports ?? []) await publish(mapping, address);
  return { name, service, image, id, root, address, namespace: network.namespace(name) };
}

/** Publishes a port with a TCP proxy, as docker-proxy does for loopback addresses. */
async function publish(mapping: string, address: string): Promise<void> {
  const [host, hostPort, port] = mapping.split(":");
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const upstream = connect({ ...options, host: address, port: Number(port) });
    // An error destroys both sockets, which is how the client learns of it.
    pipeline(client, upstream, client, () => {});
  });
  await once(server.listen(Number(hostPort), host), "listening");
}

function setLink({ namespace }: Container, state: "up" | "down"): Promise<string> {
  return run(["ip", "-n", namespace, "link", "set", "eth0", state]);
}

/** Turns NAME:MOUNT_POINT into DIRECTORY:MOUNT_POINT. */
function volumePath(volume: string): string {
  return join(tmpdir(), `volume-${volume}`);
}

function logPath({ name }: Container): string {
  return join(tmpdir(), `${name}.log`);
}
