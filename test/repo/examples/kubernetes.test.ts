/** Checks the manifests against the program's options and against each other, without Kubernetes. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join as joinPath } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, describe, expect, it } from "vitest";
import { NODE_FLAGS } from "../../../src/base/index.ts";
import { serveCommand } from "../../../src/cli/cluster/nodes.ts";
import { OPTIONS, parseCommandLine } from "../../../src/cli/index.ts";
import { strayVariables } from "../../../src/cli/run.ts";
import { type ServeConfig, serveConfig } from "../../../src/cli/serve/serve-config.ts";
import type { ParsedBy } from "../../../src/cli/shared/command.ts";
import type { SERVE_OPTIONS } from "../../../src/cli/shared/serve-options.ts";
import { listenForProbes } from "../../../src/front-end/index.ts";
import { LocalService } from "../../../src/node/index.ts";
import { get, makeBench } from "../../api/kits/kit.ts";
import { parseAs } from "../../cli/arguments.ts";
import { parseDockerfile, textsOf } from "../../cli/dockerfile.ts";
import { blocksOf, documents } from "../docs/blocks.ts";
import {
  type ConfigMap,
  expand,
  manifestsOf,
  mountSecret,
  runShell,
  SECRETS_MOUNT,
  type Secret,
  type Service,
  type StatefulSet,
} from "./manifests.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const SECRET = "a secret of more than sixteen characters";
const image = parseDockerfile(readFileSync(`${ROOT}/Dockerfile`, "utf8")).at(-1) ?? [];

const manifests = manifestsOf("raftally.yaml");
/** The one object of a kind, or of a kind and a name. */
function find<T>(kind: string, name?: string): T {
  const found = manifests.filter(
    (each) => each.kind === kind && (name ?? each.metadata.name) === each.metadata.name,
  );
  if (found.length !== 1) throw new Error(`expected one ${kind} ${name}, found ${found.length}`);
  return found[0] as T;
}

const set = find<StatefulSet>("StatefulSet");
const { spec: pod } = set.spec.template;
const [container] = pod.containers;
if (container === undefined) throw new Error("the pod has a container");
const peers = find<Service>("Service", set.spec.serviceName);
const clients = find<Service>("Service", "raftally");
const [secret] = manifestsOf("secret.yaml") as readonly Secret[];

function podName(ordinal: number): string {
  return `${set.metadata.name}-${ordinal}`;
}

const secrets = mkdtempSync(joinPath(tmpdir(), "raftally-secrets-"));
afterAll(() => rmSync(secrets, { recursive: true }));

/** Returns the variables of a pod's container, and mounts a Secret with the given keys where they point. */
function environmentOf(
  name: string,
  secretData: Secret["stringData"] = { secret: SECRET },
): Record<string, string> {
  mountSecret(secrets, secretData);
  const found: Record<string, string> = Object.fromEntries(
    textsOf(image, "ENV").map((text) => {
      const [key = "", ...value] = text.split("=");
      return [key, value.join("=")];
    }),
  );
  for (const { name: key, value, valueFrom } of container?.env ?? []) {
    if (valueFrom?.fieldRef?.fieldPath === "metadata.name") found[key] = name;
    else if (valueFrom?.fieldRef?.fieldPath === "metadata.namespace") found[key] = "billing";
    else if (value !== undefined) found[key] = expand(value, found).replace(SECRETS_MOUNT, secrets);
    else throw new Error(`${key} has no value`);
  }
  return found;
}

/** What a pod runs, as the program itself understands it; `ids` is the content of the ConfigMap. */
function parsedOf(name: string, ids: Readonly<Record<string, string>> = {}): ParsedBy<typeof SERVE_OPTIONS> {
  const environment = environmentOf(name);
  const command = container?.command.map((word) => expand(word, environment)) ?? [];
  const { calls, exitCode, error } = runShell(command, { environment, ids });
  expect({ exitCode, error, calls: calls.length }).toEqual({ exitCode: 0, error: "", calls: 1 });
  const [program, ...words] = calls[0] ?? [];
  expect(program).toBe("node");
  const [script, ...argv] = words.slice(words.findIndex((word) => !NODE_FLAGS.includes(word)));
  expect(existsSync(`${ROOT}/${script}`)).toBe(true);
  return parseAs(serveCommand, argv, environment);
}

function configOf(name: string, ids: Readonly<Record<string, string>> = {}): ServeConfig {
  return serveConfig(parsedOf(name, ids).values, name);
}

describe("the nodes of examples/kubernetes", () => {
  const founders = Array.from({ length: set.spec.replicas }, (_, at) => podName(at));

  it("bootstrap a cluster from the first three pods, addressed through the headless service", () => {
    expect(founders.length).toBe(3);
    for (const name of founders) {
      const { id, members, join, clusterId, listen, listenPeer } = configOf(name);
      expect({ id, join, clusterId }).toEqual({ id: name, join: undefined, clusterId: "kubernetes" });
      expect(members).toEqual(
        founders.map((each) => ({
          id: each,
          peer: `${each}.${peers.metadata.name}:${listenPeer.port}`,
          api: `http://${each}.${peers.metadata.name}:${listen.port}`,
        })),
      );
    }
  });

  it("join as voters through the headless service if they are not among the initial members", () => {
    const name = podName(3);
    const { values } = parsedOf(name);
    const { id, members, join } = configOf(name);
    expect(id).toBe(name);
    expect(join).toMatchObject({ as: "voter", told: `dns:${peers.metadata.name}` });
    expect(values.discover).toEqual({ name: peers.metadata.name, port: values.listenPeer.port });
    const host = `${name}.${peers.metadata.name}`;
    expect(members).toEqual([
      { id, peer: `${host}:${values.listenPeer.port}`, api: `http://${host}:${values.listen.port}` },
    ]);
  });

  it("advertise a Redis address that includes their namespace, so that Sentinel clients in other namespaces can resolve it", () => {
    const { values } = parsedOf(podName(1));
    expect(values.advertiseRedis).toEqual({ host: `raftally-1.${peers.metadata.name}.billing`, port: 4300 });
  });

  it("join under a new ID at the same address if the ConfigMap assigns that ID to their pod", () => {
    const { id, join, members } = configOf("raftally-1", { "raftally-1": "raftally-1b" });
    expect(id).toBe("raftally-1b");
    expect(join).toBeDefined();
    expect(members[0]?.peer).toBe("raftally-1.raftally-peers:4100");
    expect(configOf("raftally-0", { "raftally-1": "raftally-1b" })).toMatchObject({
      id: "raftally-0",
      join: undefined,
    });
  });

  it("get only RAFTALLY_ variables that the program knows, and no Kubernetes service-link variables", () => {
    const environment = environmentOf(podName(0));
    expect(strayVariables(environment)).toEqual([]);
    const set = Object.keys(environment).filter((name) => name.startsWith("RAFTALLY_"));
    const known = OPTIONS.flatMap(({ env }) => env ?? []);
    expect(set.length).toBeGreaterThan(8);
    for (const name of set) expect(known).toContain(name);
    expect(pod.enableServiceLinks).toBe(false);
  });

  it("read the cluster secret from the mounted Secret, and refuse to start if it still has the manifest's placeholder value", () => {
    const volume = pod.volumes.find((each) => each.secret !== undefined);
    expect(volume?.secret).toEqual({ secretName: secret?.metadata.name, defaultMode: 0o440 });
    // Kubernetes would not update a mount with subPath.
    expect(container.volumeMounts).toContainEqual({
      name: volume?.name,
      mountPath: SECRETS_MOUNT,
      readOnly: true,
    });
    expect(configOf(podName(0)).secret).toBe(SECRET);
    const placeholder = secret?.stringData;
    expect(placeholder).toBeDefined();
    const { values } = parseAs(
      serveCommand,
      ["serve", "--id", podName(0)],
      environmentOf(podName(0), placeholder),
    );
    expect(() => serveConfig(values)).toThrow(expect.toBeMessage("placeholder secret", 16));
  });
});

describe("the objects of examples/kubernetes", () => {
  it("declare container and service ports that match the ports on which a node listens", () => {
    const { listen, listenPeer, listenProbes, listenRedis } = parsedOf(podName(0)).values;
    const named = Object.fromEntries(container.ports.map(({ name, containerPort }) => [name, containerPort]));
    expect(named).toEqual({
      api: listen.port,
      peer: listenPeer.port,
      probes: listenProbes?.port,
      redis: 4300,
    });
    expect(listenRedis).toEqual({ host: "0.0.0.0", port: named["redis"] });
    expect([listen.host, listenPeer.host]).toEqual(["0.0.0.0", "0.0.0.0"]);
    for (const { port, targetPort } of [...peers.spec.ports, ...clients.spec.ports])
      expect(named[targetPort]).toBe(port);
    expect(clients.spec.ports.map(({ targetPort }) => targetPort)).toEqual(["api", "redis"]);
  });

  it("configure followers to forward writes to the leader instead of redirecting them", () => {
    expect(parsedOf(podName(0)).values.writes).toBe("forward");
  });

  it("prefer a different host and zone for each pod, and leave the scheduler's default spread constraints in force", () => {
    const labelSelector = { matchLabels: set.spec.template.metadata.labels };
    expect(pod.affinity).toEqual({
      podAntiAffinity: {
        preferredDuringSchedulingIgnoredDuringExecution: [
          { weight: 100, podAffinityTerm: { topologyKey: "kubernetes.io/hostname", labelSelector } },
          { weight: 100, podAffinityTerm: { topologyKey: "topology.kubernetes.io/zone", labelSelector } },
        ],
      },
    });
    expect(pod).not.toHaveProperty("topologySpreadConstraints");
  });

  it("mount a volume claim at the data directory, and the ConfigMap where the node ID is read", () => {
    const mounts = Object.fromEntries(container.volumeMounts.map(({ name, mountPath }) => [name, mountPath]));
    const claims = set.spec.volumeClaimTemplates.map(({ metadata }) => metadata.name);
    expect(claims.map((name) => mounts[name])).toEqual([parsedOf(podName(0)).values.data]);
    const [ids] = pod.volumes;
    expect(ids?.configMap).toEqual({ name: find<ConfigMap>("ConfigMap").metadata.name, optional: true });
    expect(container.command.at(-1)).toContain(`"${mounts[ids?.name ?? ""]}/$POD_NAME"`);
    expect(Object.keys(mounts).length).toBe(claims.length + pod.volumes.length);
  });
});

describe("the lifecycle of a pod", () => {
  it("uses /livez for the startup and liveness probes and /readyz for readiness, on the probe port", async () => {
    const { startupProbe, livenessProbe, readinessProbe } = container;
    const { listenProbes } = parsedOf(podName(0)).values;
    expect(container.ports.find(({ name }) => name === "probes")?.containerPort).toBe(listenProbes?.port);
    const service = new LocalService({ id: "n1", clusterId: "c", members: [], version: "1" });
    const { port } = await listenForProbes(service, {
      host: "127.0.0.1",
      port: 0,
      connectionsMax: 64,
      silentMs: () => 0,
    });
    for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
      expect(httpGet.port).toBe("probes");
      const answer = await (await fetch(`http://127.0.0.1:${port}${httpGet.path}`)).text();
      expect(answer).toMatch(httpGet.path === "/livez" ? /^ok/ : /^\[-\]started failed/m);
    }
    expect([startupProbe, livenessProbe].map(({ httpGet }) => httpGet.path)).toEqual(["/livez", "/livez"]);
    expect(readinessProbe.httpGet.path).toBe("/readyz");
    expect(readinessProbe.failureThreshold).toBeGreaterThan(1);
    expect(readinessProbe.failureThreshold * readinessProbe.periodSeconds).toBeLessThanOrEqual(2);
  });

  const preStop = container.lifecycle.preStop.exec.command;

  it("transfers leadership in preStop only on the leader, and then sleeps on every node", () => {
    const leader = runShell(preStop, { answers: { node: [0, 0] } });
    expect(leader).toMatchObject({ exitCode: 0, error: "" });
    expect(leader.calls.map(([name]) => name)).toEqual(["node", "node", "sleep"]);
    const [, script = "", ...argv] = leader.calls[1] ?? [];
    expect(existsSync(`${ROOT}/${script}`)).toBe(true);
    const request = parseCommandLine(argv, environmentOf(podName(0)));
    if (request.kind !== "run") throw new Error("expected a command to run");
    expect(request.parsed.command.name).toBe("member transfer");
    const port = container.ports.find(({ name }) => name === "api")?.containerPort;
    expect(request.parsed.values["url"]).toEqual([`http://127.0.0.1:${port}`]);

    const follower = runShell(preStop, { answers: { node: [1] } });
    expect(follower).toMatchObject({ exitCode: 0, error: "" });
    expect(follower.calls.map(([name]) => name)).toEqual(["node", "sleep"]);

    // A transfer that fails is no reason not to stop.
    const failed = runShell(preStop, { answers: { node: [0, 1] } });
    expect(failed).toMatchObject({ exitCode: 0, error: "" });
  });

  it("has a grace period longer than the preStop hook plus the node's stop timeout", () => {
    const { calls } = runShell(preStop, { answers: { node: [0, 0] } });
    const sleepMs = Number(calls.at(-1)?.[1]) * 1_000;
    const request = parseCommandLine(calls[1]?.slice(2) ?? [], {});
    if (request.kind !== "run") throw new Error("expected a command to run");
    const { stopTimeout } = parsedOf(podName(0)).values;
    const neededMs = sleepMs + Number(request.parsed.values["timeout"]) + stopTimeout;
    expect(neededMs).toBeGreaterThan(15_000);
    // Starting Node.js twice takes time as well.
    expect(neededMs + 5_000).toBeLessThan(pod.terminationGracePeriodSeconds * 1_000);
  });

  it("has a preStop leader check that exits with 0 if the local /readyz?leader returns 200, and with 1 on 503 or no connection", async () => {
    const { calls } = runShell(preStop, { answers: { node: [1] } });
    const [, flag = "", script = ""] = calls[0] ?? [];
    const port = container.ports.find(({ name }) => name === "api")?.containerPort;
    const url = `http://127.0.0.1:${port}/readyz?leader`;
    expect(script).toContain(url);
    expect((await get(makeBench(), "/readyz?leader")).status).not.toBe(400);
    let status = 200;
    const server = createServer((_asked, answer) => answer.writeHead(status).end()).listen(0, "127.0.0.1");
    await once(server, "listening");
    const moved = script.replace(
      url,
      `http://127.0.0.1:${(server.address() as AddressInfo).port}/readyz?leader`,
    );
    const exitCode = async (): Promise<unknown> => {
      const child = spawn(process.execPath, [flag, moved], { stdio: "ignore" });
      return ((await once(child, "exit")) as [number | null])[0];
    };
    expect(await exitCode()).toBe(0);
    status = 503;
    expect(await exitCode()).toBe(1);
    server.close();
    server.closeAllConnections();
    expect(await exitCode()).toBe(1);
  });
});

describe("the backup schedule of examples/kubernetes", () => {
  const [claim, deployment] = manifestsOf("backup.yaml");
  const { metadata, spec } = (deployment as StatefulSet).spec.template;
  const [schedule] = spec.containers;

  it("polls every initial member with the cluster's secret, and writes to its own volume", () => {
    const env = Object.fromEntries(schedule?.env.map(({ name, value = "" }) => [name, value]) ?? []);
    const line = parseCommandLine(schedule?.args ?? [], env);
    const { positionals: [folder] = [], values } = line.kind === "run" ? line.parsed : {};
    const url = [0, 1, 2].map((ordinal) => `http://${podName(ordinal)}.${peers.metadata.name}:4000`);
    expect(values).toMatchObject({ url, every: 21_600_000, secretFile: `${SECRETS_MOUNT}/secret` });
    expect(schedule?.volumeMounts).toMatchObject([{ mountPath: folder }, { mountPath: SECRETS_MOUNT }]);
    expect(spec.volumes).toEqual([
      { name: "backups", persistentVolumeClaim: { claimName: claim?.metadata.name } },
      pod.volumes.find(({ name }) => name === "secrets"),
    ]);
  });

  it("has the image and the security settings of the nodes, but not the label that the Services select", () => {
    expect(schedule).toMatchObject({ image: container.image, securityContext: container.securityContext });
    expect(spec).toMatchObject({ enableServiceLinks: false, securityContext: pod.securityContext });
    expect(metadata.labels).not.toMatchObject(clients.spec.selector);
  });
});

describe("docs/operations/kubernetes.md", () => {
  const text = readFileSync(`${ROOT}/docs/operations/kubernetes.md`, "utf8");

  it("adds and removes nodes through the manifest, and uses kubectl scale only to stop all pods", () => {
    for (const title of ["Add nodes", "Remove nodes"]) {
      const section = text.split("\n## ").find((each) => each.startsWith(title));
      expect(section).toContain(" &&\n  kubectl apply -f examples/kubernetes/raftally.yaml");
    }
    expect(text.match(/--replicas \d+/g)).toEqual(["--replicas 0"]);
  });

  it("backs up through a port that is forwarded to a pod", () => {
    const [, name, port] = /^kubectl port-forward pod\/(\S+) (\d+):4000$/m.exec(text) ?? [];
    const argv = /^ +raftally (backup .+)$/m.exec(text)?.[1]?.split(" ") ?? [];
    expect([name, argv.at(-1)]).toEqual([podName(0), `http://127.0.0.1:${port}`]);
    expect(parseCommandLine(argv, {}).kind).toBe("run");
  });

  it("shows only kubectl exec commands that the CLI accepts, in pods that the manifests define", () => {
    const commands = text.replaceAll(/ \\\n +/g, " ").replaceAll(/ &&\n +/g, "\n");
    const lines = [...commands.matchAll(/^kubectl exec (?:-it )?(\S+) -- (.+)$/gm)];
    expect(lines.length).toBe(text.match(/kubectl exec /g)?.length);
    for (const [, name = "", line = ""] of lines) {
      expect([podName(0), manifestsOf("repair.yaml")[0]?.metadata.name]).toContain(name);
      const [program, script = "", ...argv] = line.split(" ");
      if (program === "sh") continue;
      expect([program, existsSync(`${ROOT}/${script}`)]).toEqual(["node", true]);
      expect(parseCommandLine(argv, {}).kind).toBe("run");
    }
  });
});

describe("a recipe of the manual or the examples that can replace running pods", () => {
  const ROLLOUT =
    /kubectl (?:apply .*raftally\.yaml|rollout (?:restart|undo)|set |(?:edit|patch) (?:statefulset|sts))/;
  // The recipe that creates the Secret starts a new cluster, which has no pods yet.
  const recipes = documents()
    .flatMap((file) => blocksOf(file))
    .filter(({ text }) => ROLLOUT.test(text) && !text.startsWith("kubectl create secret "));

  it("exists for adding nodes, removing nodes, restarting and upgrading", () => {
    expect(recipes.length).toBeGreaterThanOrEqual(4);
  });

  it.for(recipes)("runs kubectl rollout status first, and stops if it fails: $file:$line", ({ text }) => {
    // Without a timeout, the command would wait forever instead of failing.
    const check = ["kubectl", "rollout", "status", "statefulset", set.metadata.name, "--timeout", "1m"];
    const unready = runShell(["/bin/sh", "-c", text], { answers: { kubectl: [1] } });
    expect(unready).toEqual({ exitCode: 1, error: "", calls: [check] });

    const ready = runShell(["/bin/sh", "-c", text]);
    expect(ready).toMatchObject({ exitCode: 0, error: "" });
    expect(ready.calls.some((call) => ROLLOUT.test(call.join(" ")))).toBe(true);
  });
});
