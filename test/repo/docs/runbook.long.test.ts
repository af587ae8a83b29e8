/**
 * Plays the runbooks of docs/operations/ on one cluster of several machines, in an order that a cluster can live through.
 * The commands come from the page, and their output must be what the page shows. Each test continues where the one before
 * ended.
 */

import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { RaftallyClient } from "../../../src/client/index.ts";
import { operatorToken } from "../../../src/node/access/index.ts";
import { requires } from "../../support/capability.ts";
import { until } from "../../support/until.ts";
import { type Block, blocksOf, dedented, documents, exchangesOf } from "./blocks.ts";
import { isPlayed, PLAYED } from "./exceptions.ts";
import { type Booted, Machines } from "./machines.ts";
import { Scene } from "./scene.ts";
import { difference } from "./tolerance.ts";
import type { Printed } from "./tools.ts";

const PATIENT_MS = 180_000;
const BLOCKS: readonly Block[] = documents().flatMap((file) => blocksOf(file));
const played: Set<string> = new Set();

/** The only block that contains this text. */
function block(part: string): string {
  const [found, ...more] = BLOCKS.filter((each) => isPlayed(each, part));
  if (found === undefined || more.length > 0)
    throw new Error(`${part} is in ${more.length} more blocks or none`);
  for (const listed of PLAYED) if (isPlayed(found, listed)) played.add(listed);
  return dedented(found);
}

interface TranscriptOptions {
  /** The program wraps long lines. */
  readonly wrapped?: boolean;
  /** Repeat the command until the output fits: the nodes need a moment to notice. */
  readonly again?: boolean;
}

/** Runs the commands of a transcript and compares their output. */
async function transcript(
  part: string,
  shell: (command: string) => Promise<Printed>,
  { wrapped = false, again = false }: TranscriptOptions = {},
): Promise<void> {
  for (const { command, printed } of exchangesOf(block(part))) {
    let wrong: string | undefined;
    const deadline = performance.now() + (again ? 30_000 : 0);
    do {
      wrong = difference(printed, (await shell(command)).all, wrapped);
    } while (wrong !== undefined && performance.now() < deadline);
    expect(wrong, command).toBeUndefined();
  }
}

/** Checks that a node has printed the line that the page shows, where `…` stands for any words. */
function heard(part: string, booted: Booted): void {
  const said = block(part);
  const lines = booted.text().split("\n");
  const wrongs = lines.map((line) => difference(said, line, true));
  expect(wrongs.includes(undefined), `${said}\nis not among\n${booted.text()}`).toBe(true);
}

/** Removes progress messages, whose number depends on the machine. */
function withoutProgress(text: string): string {
  return text.replaceAll(/^n\d is (?:catching up|unreachable).*\n/gm, "");
}

let machines: Machines;
beforeAll(async () => {
  machines = await Machines.make();
});
afterAll(() => machines.discard());

const FOUNDERS = ["n1", "n2", "n3"];
const TODAY = new Date().toISOString().slice(0, 10);

function founderLine(id: string): string {
  const host = (each: string): string => `10.0.0.${each.slice(1)}`;
  const members = FOUNDERS.map((each) => `${each}=${host(each)}:4100@http://${host(each)}:4000`).join(",");
  const own = `--id ${id} --cluster-id shop --data /var/lib/raftally --members ${members}`;
  return `raftally serve ${own} --listen ${host(id)}:4000 --listen-peer ${host(id)}:4100 --writes forward`;
}

const operator = (command: string): Promise<Printed> => machines.shell(command);

function client(): RaftallyClient {
  const hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const urls = hosts.map((host) => machines.here(`http://${host}:4000`, "desk"));
  return new RaftallyClient({ urls, token: operatorToken(machines.secret) });
}

async function listed(pattern: RegExp): Promise<void> {
  await until(async () => pattern.test((await operator("raftally member list")).out), `${pattern} is listed`);
}

/** Checks that a new cluster has all counters, and serves a client only after the page's command. */
async function resume(url: string): Promise<void> {
  const reader = await operator(
    `raftally token create reader-${new URL(url).hostname} --may read --url ${url}`,
  );
  const headers = { Authorization: `Bearer ${reader.out.trim()}` };
  const read = async (): Promise<unknown> =>
    (await fetch(machines.here(`${url}/v1/counters/visits`, "desk"), { headers })).json();
  expect((await operator(`raftally sum --url ${url} ''`)).out.trim()).toBe("40000");
  expect(await read()).toMatchObject({ code: "NO_LEADER", paused: true });
  const { exitCode, all } = await operator(`${block("raftally resume --yes")} --url ${url}`);
  expect(exitCode, all).toBe(0);
  expect(await read()).toMatchObject({ value: 1 });
}

describe("the runbook's commands on several machines", { timeout: PATIENT_MS }, () => {
  it("print the documented status of a healthy cluster, and the response to a write through a follower", async (context) => {
    requires(context, "curl");
    await Promise.all(FOUNDERS.map((id) => machines.bootUntil(founderLine(id), id, /ready/)));
    await operator("raftally member transfer n1");
    await listed(/n1 +voter, leads/);
    await transcript("$ curl -s -D - -X POST http://10.0.0.2:4000", operator);
    // The page shows 40,000 counters.
    const keys = Array.from({ length: 39_999 }, (_, at) => `shop:${at}`);
    while (keys.length > 0)
      await client().batch(keys.splice(0, 1_000).map((key) => ({ op: "increment", key })));
    await transcript("n1      voter         yes         10", operator, { again: true });
    await transcript("$ raftally status\n", operator, { again: true });
  });

  it("report no fault with doctor on a healthy cluster, and the documented findings after a node is killed", async () => {
    const [cluster = "", directory = ""] = block("raftally doctor --url http://10.0.0.1:4000\n").split("\n");
    // The doctor may warn about a slow disk, because other tests use it too.
    for (const line of [cluster, directory]) {
      const { exitCode, all } = await machines.shell(line, "n1");
      expect([0, 1]).toContain(exitCode);
      expect(all).not.toContain("FAULT");
    }
    await machines.end("n1", "SIGKILL");
    await transcript("$ raftally doctor --url http://10.0.0.2:4000", operator, {
      wrapped: true,
      again: true,
    });
    await machines.bootUntil(founderLine("n1"), "n1", /ready/);
  });

  it("add two nodes, so that the cluster has five voters", async () => {
    const line = block("raftally serve --id n4 --join 10.0.0.1:4100");
    const waits = line.replace("--join-as voter", "--join-as wait");
    const n4 = await machines.bootUntil(waits, "n4", /raftally member add/);
    heard("info  n4 waits until", n4);
    await transcript("$ raftally member add http://10.0.0.4:4000", async (command) => {
      const { all, ...ran } = await operator(command);
      return { ...ran, all: withoutProgress(all) };
    });
    await transcript("$ raftally member promote n4 --dry-run", operator);
    const fifth = line.replace("--id n4", "--id n5").replaceAll("10.0.0.4:", "10.0.0.5:");
    await machines.bootUntil(fifth, "n5", /ready/);
    await transcript("5 voters, 2 may fail.", operator, { again: true });
  });

  it("remove nodes permanently, and refuse a removal that would lose the majority", async () => {
    await operator("raftally member transfer n1");
    const n5 = machines.running("n5");
    await transcript("$ raftally member remove n5", operator);
    expect(await n5.ended).toBe(2);
    heard("raftally: n5 was removed", n5);
    expect((await operator("raftally member remove n4")).exitCode).toBe(0);
    await machines.end("n4", "SIGKILL");
    rmSync(machines.data("n4"), { recursive: true });
    const again = machines.boot(block("raftally serve --id n4 --join 10.0.0.1:4100"), "n4");
    expect(await again.ended).toBe(2);
    heard("raftally: n4 cannot join", again);
    await machines.end("n2", "SIGKILL");
    await listed(/^n2 +voter +no/m);
    await transcript("$ raftally member remove n3", operator);
  });

  it("replace a node with a damaged log, and refuse to start a wiped node under its old ID", async () => {
    damageLog("n2");
    const damaged = machines.boot(founderLine("n2"), "n2");
    expect(await damaged.ended).toBeGreaterThan(0);
    heard("raftally: log/00000000000000000001.wal", damaged);

    await machines.bootUntil(block("\nraftally serve --id n6"), "n6", /ready/);
    const replacing = machines.boot(block("raftally member replace n2 n6"), "operator");
    expect(await replacing.ended).toBe(0);
    expect(difference(block("replacing n2 with n6"), withoutProgress(replacing.text()))).toBeUndefined();

    await machines.end("n1", "SIGKILL");
    renameSync(machines.data("n1"), `${machines.data("n1")}-kept`);
    const wiped = machines.boot(founderLine("n1"), "n1");
    expect(await wiped.ended).toBe(2);
    heard("raftally: /var/lib/raftally was wiped", wiped);
    rmSync(machines.data("n1"), { recursive: true, force: true });
    renameSync(`${machines.data("n1")}-kept`, machines.data("n1"));
    await machines.bootUntil(founderLine("n1"), "n1", /ready/);

    const alone =
      "--id r1 --cluster-id x --data /var/lib/raftally --listen 10.0.0.31:4000 --listen-peer 10.0.0.31:4100";
    const founder = machines.boot(
      `raftally serve ${alone} --members r1=10.0.0.31:4100@http://10.0.0.31:4000`,
      "r1",
    );
    expect(await founder.ended).toBe(2);
    heard("raftally: the data directory /var/lib/raftally holds no node", founder);
  });

  it("move a node to another address", async () => {
    await machines.end("n3", "SIGTERM");
    const members = /--members (\S+)/.exec(founderLine("n3"))?.[1] ?? "";
    const line = block("raftally serve --id n3 --cluster-id shop").replace(
      "--members …",
      `--members ${members}`,
    );
    await machines.bootUntil(line, "n3", /ready/);
    await transcript("n3      voter         yes         25", operator, { again: true });
  });

  it("back up 40,000 counters, reject a damaged backup, and restore the intact backup", async () => {
    const file = join(machines.directory, "desk", `counts-${TODAY}.backup`);
    await transcript("$ raftally backup counts-$(date +%F).backup", operator);
    const bytes = readFileSync(file);
    bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 1;
    writeFileSync(join(machines.directory, "desk", "bad.backup"), bytes);
    const bad = await operator("raftally restore bad.backup --data elsewhere --id r9 --cluster-id bad");
    expect(bad.exitCode).not.toBe(0);
    expect(difference(block("raftally: bad.backup is damaged"), bad.all)).toBeUndefined();

    let start = "";
    await transcript("$ raftally restore", async (command) => {
      const ran = await machines.shell(command.replace("counts-2026-11-21", `../desk/counts-${TODAY}`), "r2");
      start = /^Start it: +(.*)$/m.exec(ran.out)?.[1] ?? "";
      return ran;
    });
    const restored = await machines.bootUntil(start, "r2", /leads/);
    expect(restored.text()).toContain("ready");
    await resume("http://10.0.0.31:4000");
    await machines.end("r2", "SIGTERM");
  });

  it("recover all counters from one surviving node after the majority is lost permanently", async () => {
    await Promise.all(["n1", "n6"].map((id) => machines.end(id, "SIGKILL")));
    await transcript("$ raftally status --url http://10.0.9.3:4000", operator, { again: true });
    await machines.end("n3", "SIGTERM");
    const line = block("raftally recover --data /var/lib/raftally");
    // Without a terminal it explains what it would do, and does nothing.
    const unasked = await machines.shell(line, "n3");
    expect(unasked.exitCode).not.toBe(0);
    const warning = block("THIS CAN LOSE COUNTS").replace(/Type "yes".*/, "");
    const [refusal = ""] = /.*\n?$/.exec(unasked.error) ?? [];
    expect(refusal.trimEnd()).toBeMessage("recover: no terminal", "--yes-lose-data");
    expect(difference(`${warning}${refusal}`, unasked.error, true)).toBeUndefined();
    const done = await machines.shell(`${line} --yes-lose-data`, "n3");
    expect(difference(warning, done.error, true)).toBeUndefined();
    expect(difference(block("/var/lib/raftally: cluster recovered-"), done.out, true)).toBeUndefined();
    const start = /^Start it: +(.*)$/m.exec(done.out)?.[1] ?? "";
    await machines.bootUntil(start, "n3", /n3 leads/);
    await resume("http://10.0.9.3:4000");
  });
});

/** Flips a bit in the first append of a log that has several. */
function damageLog(machine: string): void {
  const file = join(machines.data(machine), "log", "00000000000000000001.wal");
  const bytes = readFileSync(file);
  bytes[100] = (bytes[100] ?? 0) ^ 1;
  writeFileSync(file, bytes);
}

/** What `npm start` prints. */
const LAUNCHED = `raftally 5.0.0: created a cluster of 3 in ./data

  node  role      url                      pid
  n1    follower  http://127.0.0.1:4000  13530
  n2    leader    http://127.0.0.1:4001  13531
  n3    follower  http://127.0.0.1:4002  13532

Open:  http://127.0.0.1:4000
Try:   curl -L -X POST http://127.0.0.1:4000/v1/counters/visits/increment
       redis-cli -p 4300 INCR visits
Break: raftally local kill leader
Stop:  Ctrl-C
`;

describe("the runbook's commands on a local cluster", { timeout: PATIENT_MS }, () => {
  it("print the documented output for a rolling restart, a leadership transfer and injected faults", async () => {
    const scene = await Scene.open(3, "--chaos");
    const shell = (command: string): Promise<Printed> => scene.shell(command);
    // The first line goes to standard error, so its place differs.
    const [first = ""] = /^Starting .*\n/m.exec(scene.launched) ?? [];
    expect(first).toBeMessage("cluster: starting", "3 nodes", "./data");
    expect(difference(LAUNCHED, scene.launched.replace(first, ""))).toBeUndefined();
    await transcript("$ raftally rolling-restart", shell);
    await transcript("$ raftally member transfer", shell);
    await shell("raftally member transfer n3");
    await transcript("$ raftally local", patient(shell));
  });
});

/**
 * A shell in which a wipe waits until the election is over that the death of the leader began, and, once the node that was
 * missing has been started, until it is up.
 */
function patient(shell: (command: string) => Promise<Printed>): (command: string) => Promise<Printed> {
  let isStarted = false;
  return async (command) => {
    let ran = await shell(command);
    // On a busy machine, the launcher has restarted the killed node by itself.
    if (command.startsWith("raftally local start") && ran.all.includes("runs already")) {
      await shell(command.replace("start", "kill"));
      ran = await shell(command);
    }
    const deadline = performance.now() + 30_000;
    const mayPass = (): boolean => (isStarted ? ran.exitCode !== 0 : ran.all.includes("without a leader"));
    while (mayPass() && performance.now() < deadline) ran = await shell(command);
    isStarted ||= command.startsWith("raftally local start");
    return ran;
  };
}

it("the runbook tests have run every code block of the manual that is assigned to them", (context) => {
  requires(context, "curl");
  expect(PLAYED.filter((part) => !played.has(part))).toEqual([]);
});
