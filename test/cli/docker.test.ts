/** Checks the Dockerfile and docker-compose.yml against the program's options, without a container engine. */

import { spawnSync } from "node:child_process";
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it, onTestFinished } from "vitest";
import { parse } from "yaml";
import { defined, NODE_FLAGS } from "../../src/base/index.ts";
import { healthCommand } from "../../src/cli/cluster/diagnostics.ts";
import { serveCommand } from "../../src/cli/cluster/nodes.ts";
import { OPTIONS, parseCommandLine } from "../../src/cli/index.ts";
import { strayVariables } from "../../src/cli/run.ts";
import { type ServeConfig, serveConfig } from "../../src/cli/serve/serve-config.ts";
import { type Command, type ParsedBy, UsageError } from "../../src/cli/shared/command.ts";
import { COMPOSE_SECRET } from "../../src/cli/shared/secret.ts";
import type { SERVE_OPTIONS } from "../../src/cli/shared/serve-options.ts";
import { parseAs } from "./arguments.ts";
import { type Compose, overrideService, readCompose, type Service } from "./compose.ts";
import { onlyText, parseDockerfile, textsOf, words } from "./dockerfile.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const read = (path: string): string => readFileSync(`${ROOT}/${path}`, "utf8");

const stages = parseDockerfile(read("Dockerfile"));
const final = stages.at(-1) ?? [];
const imageEnvironment: Readonly<Record<string, string>> = Object.fromEntries(
  textsOf(final, "ENV").map((text) => {
    const [name = "", ...value] = text.split("=");
    return [name, value.join("=")];
  }),
);
const manifest = JSON.parse(read("package.json")) as {
  readonly dependencies: Readonly<Record<string, string>>;
  readonly engines: { readonly node: string };
  readonly scripts: Readonly<Record<string, string>>;
};

const compose = readCompose();
const { app, backup, secret: secretService, ...nodes } = compose.services;
const all = Object.entries(nodes);
/** Those that `docker compose up` starts. */
const services = all.filter(([, { profiles }]) => profiles === undefined);
/** Those that can be added later. */
const more = all.filter(([, { profiles }]) => profiles !== undefined);

/** What a container runs, as the program itself understands it. */
function understand<C extends Command>(
  command: C,
  argv: readonly string[],
  environment: Readonly<Record<string, string>>,
): ParsedBy<C["options"]> {
  const [program, ...words] = argv;
  expect(program).toBe("node");
  const [script, ...rest] = words.slice(words.findIndex((word) => !NODE_FLAGS.includes(word)));
  expect(existsSync(`${ROOT}/${script}`)).toBe(true);
  return parseAs(command, rest, environment);
}

function environmentOf(service: Service): Record<string, string> {
  return { ...imageEnvironment, ...service.environment };
}

function parsedOf(service: Service): ParsedBy<typeof SERVE_OPTIONS> {
  const command = [...words(onlyText(final, "ENTRYPOINT")), ...words(onlyText(final, "CMD"))];
  return understand(serveCommand, command, environmentOf(service));
}

/** The secret's file exists only in a container, so its path stands in for its content. */
function configOf(service: Service): ServeConfig {
  const { values } = parsedOf(service);
  const secret = values.secretFile && `the content of ${values.secretFile}`;
  return serveConfig({ ...values, secret, secretFile: undefined });
}

describe("the Dockerfile", () => {
  it("uses the project's major version of Node.js in every stage", () => {
    const major = /"node": ">=(\d+)/.exec(read("package.json"))?.[1];
    for (const stage of stages)
      expect(onlyText(stage, "FROM")).toMatch(new RegExp(`^node:${major}-slim(?: AS \\w+)?$`));
  });

  it("can run npm ci, because the lock file has the optional dependencies of all platforms", () => {
    // Where a registry lacks one, npm leaves it out of the lock file, and later `npm ci` refuses that file.
    const lock = JSON.parse(read("package-lock.json")) as {
      readonly packages: Readonly<
        Record<string, { readonly optionalDependencies?: Readonly<Record<string, string>> }>
      >;
    };
    const named = Object.values(lock.packages).flatMap((each) =>
      Object.keys(each.optionalDependencies ?? {}),
    );
    expect(named.length).toBeGreaterThan(10);
    expect(named.filter((name) => lock.packages[`node_modules/${name}`] === undefined)).toEqual([]);
  });

  it("installs every package that the sources import", () => {
    const files = globSync("src/**/*.ts", { cwd: ROOT, exclude: ["src/dashboard/**"] });
    const imported = new Set<string>();
    for (const file of files) {
      for (const [, name = ""] of read(file).matchAll(/^(?:import|export)\b[^;]*?from "([^."][^"]*)";/gm)) {
        if (name.startsWith("node:") || builtinModules.includes(name)) continue;
        imported.add(
          name
            .split("/")
            .slice(0, name.startsWith("@") ? 2 : 1)
            .join("/"),
        );
      }
    }
    expect(imported.has("pino")).toBe(true);
    for (const name of imported) expect(Object.keys(manifest.dependencies)).toContain(name);
  });

  it("sets only known RAFTALLY_ variables, with valid values", () => {
    const ours = Object.entries(imageEnvironment).filter(([name]) => name.startsWith("RAFTALLY_"));
    expect(ours.length).toBeGreaterThan(0);
    for (const [name, value] of ours) {
      const option = OPTIONS.find(({ env }) => env === name);
      expect(option?.read(value).ok, name).toBe(true);
    }
  });

  it("exposes the ports on which the node listens", () => {
    const addresses = ["", "_PEER", "_REDIS"].map((suffix) => imageEnvironment[`RAFTALLY_LISTEN${suffix}`]);
    const exposed = onlyText(final, "EXPOSE").split(" ");
    expect(addresses).toEqual(exposed.map((port) => `0.0.0.0:${port}`));
  });

  it("runs raftally health against the node's port, with a timeout below that of HEALTHCHECK", () => {
    const text = onlyText(final, "HEALTHCHECK");
    const [options = "", command = ""] = text.split(/\s*CMD\s*/);
    const parsed = understand(healthCommand, words(command), imageEnvironment);
    const port = imageEnvironment["RAFTALLY_LISTEN"]?.split(":").at(-1);
    expect(parsed.values.url).toEqual([`http://127.0.0.1:${port}`]);
    const timeoutMs = Number(/--timeout=(\d+)s/.exec(options)?.[1]) * 1_000;
    expect(parsed.values.timeout).toBeLessThan(timeoutMs);
  });
});

describe("docker-compose.yml", () => {
  it("defines three nodes, each with a valid configuration", () => {
    expect(services.map(([name]) => name)).toEqual(["n1", "n2", "n3"]);
    for (const [name, service] of services) {
      expect(configOf(service).id).toBe(name);
      expect(strayVariables(environmentOf(service))).toEqual([]);
    }
  });

  it("builds the image only for the service secret, and never pulls it", () => {
    const { secret, ...others } = compose.services;
    expect(existsSync(`${ROOT}/${secret?.build}/Dockerfile`)).toBe(true);
    expect(secret?.pull_policy).toBe("never");
    for (const { image, build, pull_policy } of Object.values(others))
      expect([image, build, pull_policy]).toEqual([secret?.image, undefined, "never"]);
  });

  it("lets each node start without the others, once the secret is written", () => {
    for (const [, service] of all)
      expect(service.depends_on).toEqual({ secret: { condition: "service_completed_successfully" } });
  });

  it("gives all nodes the same cluster ID, members and secret", () => {
    const shared = services.map(([, service]) => {
      const { clusterId, members, secret } = configOf(service);
      return { clusterId, members, secret };
    });
    expect(shared[0]?.secret.length).toBeGreaterThanOrEqual(16);
    for (const each of shared) expect(each).toEqual(shared[0]);
  });

  it("lists every service as a member, under its name and the peer port on which it listens", () => {
    for (const [name, service] of services) {
      const { members, listenPeer } = configOf(service);
      expect(members.map(({ id }) => id)).toEqual(services.map(([each]) => each));
      expect(members.find(({ id }) => id === name)?.peer).toBe(`${name}:${listenPeer.port}`);
    }
  });

  it("publishes the advertised HTTP port and the Redis port on the host's loopback, and no peer port", () => {
    for (const [at, [name, service]] of services.entries()) {
      const { members, listen } = configOf(service);
      expect(service.ports).toEqual([`127.0.0.1:${4000 + at}:${listen.port}`, `127.0.0.1:${4300 + at}:4300`]);
      expect(members.find(({ id }) => id === name)?.api).toBe(`http://127.0.0.1:${4000 + at}`);
    }
  });

  it("makes every node forward writes and accept Redis clients from other containers", () => {
    for (const [, service] of all) {
      const { writes, listenRedis } = parsedOf(service).values;
      expect({ writes, listenRedis }).toEqual({
        writes: "forward",
        listenRedis: { host: "0.0.0.0", port: 4300 },
      });
    }
  });

  it("points its example application at the nodes by their service names, and at Redis by an alias that all nodes share", () => {
    const { command = [], environment = {} } = app ?? {};
    const request = parseCommandLine(command, environment);
    const urls = services.map(([name, service]) => `http://${name}:${configOf(service).listen.port}`);
    expect(request.kind === "run" && request.parsed.values["url"]).toEqual(urls);
    const redis = new URL(environment["REDIS_URL"] ?? "");
    expect(redis.port).toBe("4300");
    for (const [, service] of all) expect(service.networks?.default.aliases).toContain(redis.hostname);
  });

  it("mounts a separate named volume at each node's data directory, and the shared secret read-only", () => {
    for (const [name, service] of all) {
      const { data, secretFile = "" } = parsedOf(service).values;
      expect(secretService?.volumes).toEqual([`secret:${dirname(secretFile)}`]);
      expect(service.volumes).toEqual([`${name}:${data}`, `secret:${dirname(secretFile)}:ro`]);
      expect(Object.keys(compose.volumes)).toContain(name);
    }
  });

  it("defines an optional fourth node that joins through the first three's peer ports, with the same secret", async () => {
    expect(more.map(([name]) => name)).toEqual(["n4"]);
    const [first] = services.map(([, service]) => configOf(service));
    for (const [at, [name, service]] of more.entries()) {
      const { id, members, listen, listenPeer, join, secret } = configOf(service);
      expect(id).toBe(name);
      const api = `http://127.0.0.1:${4000 + services.length + at}`;
      expect(members).toEqual([{ id, peer: `${name}:${listenPeer.port}`, api }]);
      expect(service.ports).toEqual([
        `127.0.0.1:${4000 + services.length + at}:${listen.port}`,
        `127.0.0.1:${4300 + services.length + at}:4300`,
      ]);
      expect(await join?.seeds()).toEqual(first?.members.map(({ peer }) => peer));
      expect(secret).toBe(first?.secret);
      expect(strayVariables(environmentOf(service))).toEqual([]);
    }
  });

  it("defines an optional backup schedule that polls every node, and has a volume that the image's user can write", () => {
    const line = parseCommandLine(backup?.command ?? [], backup ? environmentOf(backup) : {});
    const { positionals: [folder] = [], values } = line.kind === "run" ? line.parsed : {};
    const url = services.map(([name, service]) => `http://${name}:${configOf(service).listen.port}`);
    expect(values).toMatchObject({ url, every: 21_600_000, secretFile: "/secret/secret" });
    expect(backup).toMatchObject({
      profiles: ["backup"],
      volumes: [`backups:${folder}`, "secret:/secret:ro"],
    });
    expect(Object.keys(compose.volumes)).toContain("backups");
    expect(/chown node:node (.+)/.exec(read("Dockerfile"))?.[1]?.split(" ")).toContain(folder);
  });

  it("mentions only raftally commands that the CLI's argument parser accepts", () => {
    const found = [
      ...read("docker-compose.yml").matchAll(/(?:npx raftally|bin\/raftally\.js) ([a-z0-9 -]+)/g),
    ];
    const requests = found.map(([, line = ""]) => parseCommandLine(line.split(" "), {}));
    expect(requests.map((request) => request.kind === "run" && request.parsed.command.name)).toEqual([
      "token create",
      "member list",
      "member replace",
    ]);
    expect(read("docker-compose.yml")).toContain(`--profile ${more[0]?.[1].profiles?.[0]} up`);
  });

  it("restarts nodes automatically, with a stop grace period longer than their stop timeout", () => {
    for (const [, service] of all) {
      expect(service.restart).toBe("unless-stopped");
      const graceMs = Number(/^(\d+)s$/.exec(service.stop_grace_period ?? "")?.[1]) * 1_000;
      expect(graceMs).toBeGreaterThan(parsedOf(service).values.stopTimeout);
    }
  });
});

describe("the service secret", () => {
  const CURRENT = "current-0123456789";

  it.for([
    ["", true],
    ["0123456789abcdef", true],
    [`${COMPOSE_SECRET}-x7Kp`, true],
    ["0123456789abcde", false],
    [" 0123456789abcde\n", false],
    [" ", false],
    [COMPOSE_SECRET, false],
    [`"${COMPOSE_SECRET}"\r`, false],
  ] as const)("with RAFTALLY_SECRET=%j, leaves a secret that nodes accept", ([given, isAccepted]) => {
    const folder = mkdtempSync(join(tmpdir(), "raftally-secret-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const secretFile = join(folder, "secret");
    writeFileSync(secretFile, CURRENT);
    const script = secretService?.command?.[0]?.replaceAll('"/secret', `"${folder}`) ?? "";
    const { status } = spawnSync(process.execPath, ["--eval", script], { env: { RAFTALLY_SECRET: given } });
    expect(status).toBe(isAccepted ? 0 : 2);
    const { values } = parsedOf(defined(nodes["n1"], "test: n1 is a service"));
    const readAsNode = (): string => serveConfig({ ...values, secretFile }).secret;
    expect(readAsNode()).toBe((isAccepted && given) || CURRENT);
    if (isAccepted) return;
    writeFileSync(secretFile, given);
    expect(readAsNode).toThrow(UsageError);
  });
});

describe("the manual's upgrade with Compose", () => {
  const [, recipe] =
    /### Upgrade with Compose.*?```sh\n(.*?)```/s.exec(read("docs/operations/install.md")) ?? [];

  /** Returns the recipe's calls. A node is ready at its second check, and the Docker command `failing` fails. */
  function upgrade(failing = ""): readonly string[] {
    const standIns = `
      docker() { echo "$*"; checks=0; [ "$*" != "${failing}" ]; }
      curl() { for url; do :; done; echo "$url"; [ $((checks += 1)) = 2 ] || [ "$1" != --fail ]; }
      sleep() { :; }`;
    return spawnSync("sh", ["-c", `${standIns}\n${recipe}`], { encoding: "utf8" })
      .stdout.trim()
      .split("\n");
  }

  it("builds, and replaces each node once the previous node is ready", () => {
    const calls = services.flatMap(([name, { ports }]) => {
      const check = `http://${ports?.[0]?.replace(/:4000$/, "")}/readyz`;
      return [`compose up --detach --no-deps ${name}`, check, check];
    });
    expect(upgrade()).toEqual([
      "compose build",
      "compose run --rm secret",
      "compose up --no-start secret",
      ...calls,
    ]);
  });

  it.each([
    "compose build",
    "compose run --rm secret",
    "compose up --no-start secret",
    "compose up --detach --no-deps n2",
  ])("stops if docker %s fails", (failing) => {
    expect(upgrade(failing).at(-1)).toBe(failing);
  });
});

describe("the manual's backups with Compose", () => {
  const page = read("docs/operations/compose-backups.md");
  const [copying, restoring] = [...page.matchAll(/```yaml\n(.*?)```/gs)].map(
    ([, text = ""]) => parse(text.replaceAll("$$", "$"), { merge: true }) as Compose,
  );
  const merge = (file: Compose | undefined, name: string): Service =>
    overrideService(defined(compose.services[name], "test: the service exists"), file?.services[name] ?? {});
  const parseIn = (service: Service, words: readonly string[]) => {
    const request = parseCommandLine(words, environmentOf(service));
    return request.kind === "run" ? request.parsed : expect.fail("it is no command");
  };

  it("adds only the two copy commands to the schedule, and escapes their argument", () => {
    const service = merge(copying, "backup");
    const usual = backup?.command ?? [];
    const copy = 'rclone copy "$1" remote:raftally';
    expect(service.command).toEqual([...usual, "--then", copy, "--then-log", copy]);
    expect(parseIn(service, service.command ?? []).command.name).toBe("backup");
    expect(page).not.toContain('"$1"');
  });

  it("restores the schedule's volume as the node that n1 then runs", () => {
    const service = merge(restoring, "n1");
    const [, line = ""] = /docker compose run --rm n1 (.*) &&/.exec(page) ?? [];
    const { command, positionals, values } = parseIn(service, line.split(" "));
    const { id, clusterId, data, members } = configOf(service);
    expect(command.name).toBe("restore");
    expect(service.volumes).toContain(`backups:${positionals[0]}:ro`);
    expect(values).toMatchObject({ id, clusterId, data, advertise: members[0]?.api });
  });

  it("lets every node join the new cluster at its old addresses, with a new ID and volume", () => {
    for (const [name, old] of services) {
      const service = merge(restoring, name);
      const { id, clusterId, members, join } = configOf(service);
      expect(members).toEqual([{ ...configOf(old).members.find((member) => member.id === name), id }]);
      expect([clusterId, join?.as]).toEqual(["compose-2", "voter"]);
      expect(service.volumes).toContain(`${id}:/data`);
      expect([id in compose.volumes, id in (restoring?.volumes ?? {})]).toEqual([false, true]);
    }
  });
});
