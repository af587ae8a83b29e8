/**
 * Follows docs/operations/kubernetes.md with real nodes that have the settings of the pods in examples/kubernetes.
 * Loopback addresses replace the pod names, and a list of those addresses replaces the DNS lookup.
 */

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Ended, freePortRange, freePorts, type Running } from "../../../chaos/index.ts";
import { RaftallyClient } from "../../../src/client/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { run, start } from "../../cli/processes.ts";
import { Authority } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";
import { expand, manifestsOf, mountSecret, SECRETS_MOUNT, type StatefulSet } from "./manifests.ts";
import { expectRotation } from "./rotation.ts";

const PODS = 4;
const PATIENT_MS = 240_000;
const SECRET = "only-for-this-test-and-its-pods";
const set = manifestsOf("raftally.yaml").find(({ kind }) => kind === "StatefulSet") as StatefulSet;

let volumes = "";
let port = 0;
let probePorts: readonly number[] = [];
const pods = new Map<number, Running>();

beforeEach(async () => {
  volumes = mkdtempSync(join(tmpdir(), "raftally-pods-"));
  mountSecret(secrets(), { secret: SECRET });
  port = await freePortRange(PODS);
  probePorts = await freePorts(PODS);
});

afterEach(async () => {
  for (const { child } of pods.values()) child.kill("SIGKILL");
  await Promise.all([...pods.values()].map(({ ended }) => ended));
  pods.clear();
  clusterId = undefined;
  rmSync(volumes, { recursive: true, maxRetries: 5 });
});

const secrets = (): string => join(volumes, "secrets");
const url = (ordinal: number): string => `http://127.0.0.1:${port + ordinal}`;
const peer = (ordinal: number): string => `127.0.0.1:${port + 100 + ordinal}`;
const probes = (ordinal: number): string => `127.0.0.1:${probePorts[ordinal]}`;
const ordinals = Array.from({ length: PODS }, (_, ordinal) => ordinal);
const everyone = (): string => ordinals.map(url).join(",");

/** What the settings of all pods say instead of the manifest. */
let clusterId: string | undefined;

function environmentOf(ordinal: number): Record<string, string> {
  const found: Record<string, string> = { POD_NAME: `raftally-${ordinal}`, POD_NAMESPACE: "default" };
  const here = (text: string): string =>
    text
      .replace(SECRETS_MOUNT, secrets())
      .replace(/http:\/\/raftally-(\d)\.raftally-peers:4000/g, (_, at: string) => url(Number(at)))
      .replace(/raftally-(\d)\.raftally-peers:4100/g, (_, at: string) => peer(Number(at)));
  for (const { name, value } of set.spec.template.spec.containers[0]?.env ?? [])
    if (value !== undefined) found[name] = here(expand(value, found));
  const { RAFTALLY_DISCOVER: discover, ...others } = found;
  expect(discover).toBe("dns:raftally-peers:4100");
  return {
    ...others,
    ...(clusterId === undefined ? {} : { RAFTALLY_CLUSTER_ID: clusterId }),
    RAFTALLY_JOIN: ordinals.map(peer).join(","),
    RAFTALLY_LISTEN: new URL(url(ordinal)).host,
    RAFTALLY_LISTEN_PEER: peer(ordinal),
    RAFTALLY_LISTEN_PROBES: probes(ordinal),
    RAFTALLY_LISTEN_REDIS: "off",
    RAFTALLY_DATA: join(volumes, String(ordinal)),
  };
}

/** Starts a pod under the id that the ConfigMap gives it, or its name. */
function startPod(ordinal: number, id = `raftally-${ordinal}`): Running {
  const pod = start(["serve", "--id", id], { env: environmentOf(ordinal) });
  pods.set(ordinal, pod);
  return pod;
}

async function ready(...wanted: readonly number[]): Promise<void> {
  for (const ordinal of wanted) {
    await until(
      async () => {
        const answer = await fetch(`http://${probes(ordinal)}/readyz`).catch(() => undefined);
        await answer?.body?.cancel();
        return answer?.status === 200;
      },
      `pod ${ordinal} is ready: ${pods.get(ordinal)?.text()}`,
    );
  }
}

async function stopPod(ordinal: number): Promise<Ended> {
  const pod = pods.get(ordinal);
  if (pod === undefined) throw new Error(`pod ${ordinal} does not run`);
  pod.child.kill("SIGTERM");
  pods.delete(ordinal);
  return await pod.ended;
}

/** As `kubectl exec raftally-0 -- node bin/raftally.js …` does. */
async function exec(...argv: readonly string[]): Promise<string> {
  const ended = await run(argv, { env: { RAFTALLY_URL: everyone(), ...environmentOf(0) } });
  expect(ended, ended.error).toMatchObject({ exitCode: 0 });
  return ended.out;
}

function member(...argv: readonly string[]): Promise<string> {
  return exec("member", ...argv);
}

/** Runs the `kubectl exec` command in the comments of a manifest. */
function execComment(file: string): Promise<string> {
  const [, line = ""] =
    /kubectl exec raftally-0 -- node bin\/raftally\.js (.*)/.exec(readExample(file)) ?? [];
  return exec(...line.split(" "));
}

function readExample(file: string): string {
  return readFileSync(new URL(`../../../examples/kubernetes/${file}`, import.meta.url), "utf8");
}

/** Reads a counter as a client in another pod does, which knows the Service's name. Resolves with the status. */
async function readThroughService(
  headers: Readonly<Record<string, string>> = {},
): Promise<number | undefined> {
  const request = get(`${url(0)}/v1/counters/visits`, { headers: { host: "raftally:4000", ...headers } });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  return response.resume().statusCode;
}

/** Ids of the voters, as a list. */
async function voters(): Promise<readonly string[]> {
  const list = await member("list");
  return [...list.matchAll(/^(raftally-\S+) +voter/gm)].map(([, id = ""]) => id).sort();
}

it(
  "the manual's steps add a pod, replace a pod that lost its volume, and remove a pod, without losing a count",
  async () => {
    for (const ordinal of [0, 1, 2]) startPod(ordinal);
    await ready(0, 1, 2);
    const client = new RaftallyClient({ urls: ordinals.map(url), token: operatorToken(SECRET) });
    expect((await client.increment("visits")).value).toBe(1n);

    const token = (await execComment("raftally.yaml")).trim();
    expect(await readThroughService()).toBe(401);
    expect(await readThroughService({ authorization: `Bearer ${token}` })).toBe(200);

    // More nodes: the fourth pod joins by itself, with the settings of all.
    startPod(3);
    await ready(3);
    await until(async () => (await voters()).length === 4, "raftally-3 has a vote");

    // An update: every pod is started again with the same settings, first member or not.
    for (const ordinal of [3, 2, 1, 0]) {
      expect((await stopPod(ordinal)).exitCode).toBe(0);
      startPod(ordinal);
      await ready(ordinal);
    }
    expect((await client.increment("visits")).value).toBe(2n);

    // A lost volume. Under its old id the pod does no harm, and says what is wrong.
    await stopPod(1);
    rmSync(join(volumes, "1"), { recursive: true });
    const lost = await startPod(1).ended;
    pods.delete(1);
    expect(lost.exitCode).toBe(2);
    expect(lost.out + lost.error).toMatch(/wiped or replaced after .+ `raftally member replace OLD NEW`/);
    rmSync(join(volumes, "1"), { recursive: true, force: true });
    startPod(1, "raftally-1b");
    await member("replace", "raftally-1", "raftally-1b");
    await ready(1);
    expect(await voters()).toEqual(["raftally-0", "raftally-1b", "raftally-2", "raftally-3"]);

    // Fewer nodes: first the cluster is told. The pod ends, and is started again in vain until it is scaled away.
    await member("remove", "raftally-3");
    expect((await pods.get(3)?.ended)?.exitCode).toBe(2);
    const again = await startPod(3).ended;
    pods.delete(3);
    expect(again.exitCode).toBe(2);
    expect(await voters()).toEqual(["raftally-0", "raftally-1b", "raftally-2"]);

    for (const ordinal of [0, 1, 2]) {
      const reading = await new RaftallyClient({ urls: [url(ordinal)], token: operatorToken(SECRET) }).get(
        "visits",
      );
      expect(reading?.value).toBe(2n);
    }
  },
  PATIENT_MS,
);

it(
  "recovers the cluster from one volume after the other two are lost, with new IDs for their pods",
  async () => {
    for (const ordinal of [0, 1, 2]) startPod(ordinal);
    await ready(0, 1, 2);
    expect(
      (
        await new RaftallyClient({ urls: ordinals.map(url), token: operatorToken(SECRET) }).increment(
          "visits",
        )
      ).value,
    ).toBe(1n);
    for (const ordinal of [2, 1, 0]) await stopPod(ordinal);
    for (const ordinal of [1, 2]) rmSync(join(volumes, String(ordinal)), { recursive: true });

    const { exitCode, out } = await run(
      ["recover", "--data", join(volumes, "0"), "--yes-lose-data", "--json"],
      { env: environmentOf(0) },
    );
    expect(exitCode).toBe(0);
    clusterId = (JSON.parse(out) as { readonly clusterId: string }).clusterId;
    expect(clusterId).toMatch(/^recovered-/);
    startPod(0);
    startPod(1, "raftally-1b");
    startPod(2, "raftally-2b");
    await ready(0, 1, 2);
    await until(async () => (await voters()).length === 3, "all have votes");
    expect(await readThroughService()).toBe(503);
    await execComment("repair.yaml");
    expect(
      (await new RaftallyClient({ urls: [url(2)], token: operatorToken(SECRET) }).get("visits"))?.value,
    ).toBe(1n);
  },
  PATIENT_MS,
);

it(
  "with a certificate and the manifest's commented line, the probes and the commands of preStop work",
  async () => {
    const authority = new Authority();
    const { cert, key } = authority.issue();
    const [, name = "", value = ""] =
      /#- \{ name: (\w+), value: "(.*)" \}/.exec(readExample("raftally.yaml")) ?? [];
    const withTls = (ordinal: number): Record<string, string> => {
      const entries = Object.entries(environmentOf(ordinal));
      const env = Object.fromEntries(
        entries.map(([each, text]) => [each, text.replaceAll("http:", "https:")]),
      );
      for (const file of ["CERT", "KEY", "CA"]) env[`RAFTALLY_TLS_${file}`] = join(volumes, file);
      return { ...env, [name]: expand(value, env) };
    };
    for (const [file, text] of Object.entries({ CERT: cert, KEY: key, CA: authority.cert }))
      writeFileSync(join(volumes, file), text);
    for (const ordinal of [0, 1, 2])
      pods.set(ordinal, start(["serve", "--id", `raftally-${ordinal}`], { env: withTls(ordinal) }));
    await ready(0, 1, 2);

    const leader = await until(async () => {
      for (const ordinal of [0, 1, 2])
        if ((await fetch(`${url(ordinal)}/readyz?leader`, { redirect: "manual" })).ok) return { ordinal };
      return undefined;
    }, "a pod leads");
    const transferred = await run(["member", "transfer"], { env: withTls(leader.ordinal) });
    expect(transferred, transferred.error).toMatchObject({ exitCode: 0 });
  },
  PATIENT_MS,
);

type PatchOperation =
  | { readonly op: "add"; readonly path: string; readonly value: string }
  | { readonly op: "copy"; readonly path: string; readonly from: string }
  | { readonly op: "remove"; readonly path: string };

/** Runs a `kubectl patch secret` command in a shell, and applies its JSON patch to the decoded keys of the Secret. */
function patchSecret(data: Map<string, string>, script: string): void {
  const kubectl = `kubectl() { printf '%s\\0' "$@"; }`;
  const words = execFileSync("sh", ["-e", "-c", `${kubectl}\n${script}`], { encoding: "utf8" }).split("\0");
  expect(words.slice(0, 6)).toEqual(["patch", "secret", "raftally", "--type", "json", "--patch"]);
  const key = (path: string): string => path.replace("/data/", "");
  for (const operation of JSON.parse(words[6] ?? "") as readonly PatchOperation[]) {
    if (operation.op === "add") data.set(key(operation.path), atob(operation.value));
    else if (operation.op === "copy") data.set(key(operation.path), data.get(key(operation.from)) ?? "");
    else data.delete(key(operation.path));
  }
}

it(
  "the manual's kubectl steps make all pods switch to a new cluster secret without a restart",
  async () => {
    const nodes = [0, 1, 2].map((ordinal) => startPod(ordinal));
    await ready(0, 1, 2);
    const data = new Map([["secret", SECRET]]);
    await expectRotation({
      nodes,
      urls: [0, 1, 2].map(url),
      secretFile: join(secrets(), "secret"),
      commands: /^kubectl /,
      runStep: (script) => {
        patchSecret(data, script);
        mountSecret(secrets(), Object.fromEntries(data));
      },
    });
  },
  PATIENT_MS,
);
