/** Erases subjects on three real nodes, and follows docs/operations/remove-erased-names.md. */

import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster, SOURCE_EXECUTABLE } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { listStretches, readFrames } from "../../src/store/archive/listing.ts";
import { decodeEntries } from "../../src/store/archive/log-format.ts";
import { makeFolder, SAVED, startSchedule, stopSchedule } from "../backup/schedule-kit.ts";
import { run } from "../cli/processes.ts";
import { ROOT } from "../support/build-once.ts";
import { requires } from "../support/capability.ts";
import { findInFiles } from "../support/find-in-files.ts";
import { LATEST_RELEASE, RELEASE_1_0_1 } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import { Receiver } from "../support/webhook-receiver.ts";
import {
  type Customer,
  createRules,
  listPaths,
  NOW,
  retireRules,
  send,
  subjectPaths,
  succeed,
  useBilling,
  useBudgets,
  useLimits,
  useMeasures,
  useOldRules,
} from "./every-feature.ts";
import {
  expectEqualStates,
  makeLeader,
  NODES,
  OPERATOR,
  operator,
  programOf,
  SECRET,
  untilVersion,
} from "./mixed-cluster.ts";
import { startUnretriedLoad, startUsageLoad } from "./usage-load.ts";

const LONG = { timeout: 900_000 };
const env = { RAFTALLY_SECRET: SECRET };

const SHORT: Customer = { subject: "wayne", tag: "gotham", network: "2001:db8:aaaa:1" };
const LONGER: Customer = { subject: "wayne-europe", tag: "london", network: "2001:db8:bbbb:1" };
const UNUSED: Customer = { subject: "nobody", tag: "nowhere", network: "2001:db8:cccc:1" };

/** Fields that depend on the time of the read, the position of the log, or the latest restart. */
const VOLATILE = /"(\w+Ms|resetAt|since|closedTo|index|term)":("[^"]*"|\d+)/g;

function setWaited(directory: string, ms: number): void {
  writeFileSync(join(directory, "waited.new"), String(ms));
  renameSync(join(directory, "waited.new"), join(directory, "waited"));
}

/** @param programs - by node. A node without an entry runs this program. */
async function startCluster(
  programs: ReadonlyMap<string, string> = new Map(),
  flags: readonly string[] = [],
): Promise<ProcessCluster> {
  const offset = NOW - Date.now();
  const cluster = await ProcessCluster.start({
    flags,
    launch: (id, directory) => {
      const program = programs.get(id) ?? SOURCE_EXECUTABLE;
      const waited = join(directory, "waited");
      writeFileSync(waited, "", { flag: "a" });
      return {
        program,
        node: [`--import=${import.meta.resolve("./moved-clocks.ts")}`],
        env: {
          ...env,
          TEST_CLOCK_OFFSET: String(offset),
          TEST_WAITED_FILE: waited,
          TEST_EXECUTABLE: program,
        },
      };
    },
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function runCommand(argv: readonly string[], executable?: string): Promise<string> {
  const { exitCode, out, error } = await run(argv, { env, ...(executable && { executable }) });
  expect(exitCode, `${argv.join(" ")}: ${out}${error}`).toBe(0);
  expect(error).not.toContain("warning");
  return out;
}

/** Returns the responses of all nodes, with placeholders for the customer's name and address. */
async function readSubject(cluster: ProcessCluster, customer: Customer): Promise<readonly string[]> {
  const read = async (url: string, path: string): Promise<string> => {
    const { status, text } = await send(url, `GET ${path}`);
    expect([200, 404], `${path}: ${text}`).toContain(status);
    return `${url}${path} ${status} ${text}`
      .replaceAll(customer.subject, "NAME")
      .replaceAll(customer.network, "NETWORK")
      .replaceAll(customer.network.replaceAll(":", "%3A"), "NETWORK")
      .replace(/~\d+/g, "")
      .replace(VOLATILE, '"$1":0');
  };
  return await Promise.all(
    cluster.urls.flatMap((url) => subjectPaths(customer).map((path) => read(url, path))),
  );
}

async function expectListed(
  cluster: ProcessCluster,
  { subject, hasReturned }: Customer,
  isListed: boolean,
): Promise<void> {
  for (const url of cluster.urls)
    for (const path of listPaths(SHORT.subject)) {
      const text = JSON.stringify(await succeed(url, `GET ${path}`));
      // A ranking leaves out a period whose name was taken, and says so.
      if (hasReturned && path.startsWith("/v1/top")) expect(JSON.parse(text)).toMatchObject({ leftOut: 1 });
      else
        expect(new RegExp(`[":]${subject}[":]`).test(text), `${subject} in ${path}: ${text}`).toBe(isListed);
    }
}

/** Repeats the request until it is done. Returns whether the first response has found data. */
async function erase(url: string, subject: string): Promise<boolean> {
  const responses: { changed: boolean; done: boolean }[] = [];
  await until(async () => {
    const { status, text } = await send(url, `DELETE /v1/subjects/${subject}?force=true`);
    if (status >= 500) return false;
    expect(status, text).toBe(200);
    responses.push(JSON.parse(text));
    return responses.at(-1)?.done;
  }, `${subject} is erased`);
  return responses[0]?.changed === true;
}

/** Erases the customer's name and address, and compares the routes with those of an unused name. */
async function expectErasure(
  cluster: ProcessCluster,
  erased: Customer,
  kept: Customer,
  first?: () => Promise<void>,
) {
  const before = await readSubject(cluster, kept);
  await expectListed(cluster, erased, true);
  await first?.();
  for (const subject of [erased.subject, `${erased.network}::2`])
    expect(await erase(cluster.node("n2").url, subject), subject).toBe(true);
  expect(await readSubject(cluster, erased)).toEqual(await readSubject(cluster, UNUSED));
  await expectListed(cluster, erased, false);
  expect(await readSubject(cluster, kept)).toEqual(before);
  await expectListed(cluster, kept, true);
}

async function killLeaderDuringErasure(cluster: ProcessCluster, { subject }: Customer): Promise<void> {
  await makeLeader(cluster, "n1");
  const { url } = cluster.node("n1");
  const interrupted = send(url, `DELETE /v1/subjects/${subject}?force=true`).catch(() => undefined);
  const hasBegun = async (): Promise<boolean> =>
    (await send(url, `GET /v1/counters/api:${subject}:extra-0`)).status === 404;
  await until(hasBegun, "the erasure has begun");
  await cluster.kill("n1");
  await interrupted;
  await cluster.startNode("n1");
}

async function shrinkNode(cluster: ProcessCluster, id: string): Promise<void> {
  expect(await cluster.terminate(id)).toBe(0);
  await runCommand(["shrink", "--data", cluster.data(id)]);
  await cluster.startNode(id);
}

/** Takes the commands and the metric of steps 1 and 2 from the manual. */
async function followManual(cluster: ProcessCluster): Promise<void> {
  const page = readFileSync(join(ROOT, "docs/operations/remove-erased-names.md"), "utf8");
  const lines = [...page.matchAll(/```sh\n(.*?)\n```/gs)].flatMap(([, block = ""]) => block.split("\n"));
  expect(lines.map((line) => line.split(" ")[0])).toEqual([
    "raftally",
    "sleep",
    "raftally",
    "raftally",
    "curl",
  ]);
  for (const [program, ...argv] of lines.map((line) => line.split(" "))) {
    if (program === "raftally") await runCommand([...argv, "--url", cluster.urls.join(",")]);
    if (program === "sleep") setWaited(cluster.directory, 1_000 * Number(argv[0]));
    if (program !== "curl") continue;
    const pattern = new RegExp(argv.at(-1)?.slice(1, -1) ?? "", "m");
    await expectEqualStates(cluster);
    for (const url of cluster.urls)
      await until(async () => !pattern.test((await send(url, "GET /metrics")).text), "the backlog has ended");
  }
  for (const id of NODES) {
    await shrinkNode(cluster, id);
    await expectEqualStates(cluster);
  }
}

/** Returns the nodes' files that contain each text. */
function searchDisks(cluster: ProcessCluster, texts: readonly string[]): (readonly [string, string[]])[] {
  for (const id of NODES) cluster.pause(id);
  try {
    return NODES.flatMap((id) =>
      texts.map((text) => [`${text} at ${id}`, findInFiles(cluster.data(id), text)] as const),
    );
  } finally {
    for (const id of NODES) cluster.resume(id);
  }
}

async function searchBackup(cluster: ProcessCluster, texts: readonly string[], executable?: string) {
  const file = join(cluster.directory, `${crypto.randomUUID()}.backup`);
  await runCommand(["backup", file, "--url", cluster.node("n2").url, "--token", OPERATOR], executable);
  const bytes = readFileSync(file);
  return { file, found: texts.filter((text) => bytes.includes(text)) };
}

/** Returns the texts that are in a schedule's backups, or in its compressed log. */
function searchArchive(folder: string, texts: readonly string[]): string[] {
  const frames = listStretches(folder).flatMap(({ files }) => files.flatMap((file) => readFrames(file)));
  const log = Buffer.concat(
    frames.flatMap(decodeEntries).flatMap((entry) => (entry.kind === "command" ? [entry.data] : [])),
  );
  return texts.filter((text) => log.includes(text) || findInFiles(folder, text).length > 0);
}

async function expectReleasedCommands(cluster: ProcessCluster, traces: readonly string[]): Promise<void> {
  const fromCluster = ["export", "--format", "csv", "--url", cluster.node("n2").url, "--token", OPERATOR];
  const exported = await runCommand(fromCluster);
  expect(exported).toContain(`tokens:${SHORT.subject}:`);
  const withoutTimes = (csv: string): string[] => csv.split("\n").map((line) => line.split(",", 2).join());
  const program = programOf(LATEST_RELEASE);
  const { file, found } = await searchBackup(cluster, traces, program);
  expect(found).toEqual([]);
  expect(await runCommand(fromCluster, program)).toBe(exported);
  const fromBackup = await runCommand(["export", "--format", "csv", "--from-backup", file], program);
  expect(withoutTimes(fromBackup)).toEqual(withoutTimes(exported));
}

it(
  "an erased subject reads like an unused one at every node, its neighbour is unchanged, and the manual's steps remove it from every file",
  LONG,
  async (context) => {
    requires(context, "history");
    const cluster = await startCluster();
    await untilVersion(cluster, NEWEST_VERSION);
    // The test kills n1, which would lose the refusals that it has logged.
    await makeLeader(cluster, "n1");
    const { url } = cluster.node("n2");
    const receiver = await Receiver.start();
    const webhook = { url: receiver.url, from: "2030-01-01T00:00:00Z" };
    receiver.secret = String((await succeed(url, "POST /v1/webhooks", webhook))["secret"]);
    const archive = makeFolder();
    const schedule = startSchedule(archive, cluster.urls, "--token", OPERATOR);
    await schedule.until(SAVED);
    await createRules(url);
    for (const customer of [SHORT, LONGER]) await useOldRules(url, customer);
    await retireRules(url, [SHORT, LONGER]);
    for (const customer of [SHORT, LONGER])
      for (const use of [useLimits, useBilling, useMeasures]) await use(url, customer);
    // The latest release reads this cluster's backups below, which it cannot do once a call has labels.
    await succeed(url, "PUT /v1/policies/spend", { max: 1, per: "month" });
    // The session of this client remembers its last response.
    await cluster.client().limit({ policy: "api", subject: LONGER.subject, cost: 0 });
    await until(() => receiver.fields("period.closed", "subject").length >= 2, "both periods are delivered");
    const kinds = ["event", "label", "grant", "slot", "seat", "once", "hold", "user", "reading"];
    const traces = [LONGER.subject, "db8%3Abbbb", ...kinds.map((kind) => `${LONGER.tag}-${kind}`)];
    expect((await searchBackup(cluster, traces)).found).toEqual(traces);

    // One name is a prefix of the other, so each is erased beside the other. Only the longer one can be searched for.
    await expectErasure(cluster, SHORT, LONGER, () => killLeaderDuringErasure(cluster, SHORT));
    await useLimits(url, SHORT);
    await useBilling(url, SHORT, true);
    await useMeasures(url, SHORT);
    await succeed(url, "POST /v1/usage", { policy: "closing", subject: SHORT.subject, event: "again" });
    await expectErasure(cluster, LONGER, { ...SHORT, hasReturned: true });

    expect(searchDisks(cluster, traces).filter(([, files]) => files.length === 0)).toEqual([]);
    await followManual(cluster);
    expect(searchDisks(cluster, traces).filter(([, files]) => files.length > 0)).toEqual([]);
    await stopSchedule(schedule);
    expect(searchArchive(archive, traces)).toContain(LONGER.subject);
    const newArchive = makeFolder();
    const newSchedule = startSchedule(newArchive, cluster.urls, "--token", OPERATOR);
    await newSchedule.until(SAVED);
    await stopSchedule(newSchedule);
    expect(searchArchive(newArchive, traces)).toEqual([]);
    await expectReleasedCommands(cluster, traces);

    // A node that needs the entries which its peers have dropped gets a snapshot.
    await cluster.terminate("n3");
    await cluster.client(0, { timeoutMs: 60_000 }).increment("missed");
    for (const id of ["n1", "n2"]) await shrinkNode(cluster, id);
    await cluster.startNode("n3");
    await expectEqualStates(cluster);
    expect(cluster.crashes).toEqual([]);
  },
);

it(
  "a loaded cluster erases a customer that 1.0.1 has stored, and keeps the other totals",
  LONG,
  async (context) => {
    requires(context, "history");
    const programs = new Map(NODES.map((id) => [id, programOf(RELEASE_1_0_1)]));
    // On a busy machine, the load could exceed the default timeouts.
    const cluster = await startCluster(programs, LONG_TIMEOUTS);
    await untilVersion(cluster, RELEASE_1_0_1.clusterVersion);
    const [{ url }, customers] = [cluster.node("n2"), [SHORT, LONGER]];
    await createRules(url);
    for (const customer of customers) await useOldRules(url, customer);
    await retireRules(url, customers);
    for (const customer of customers) for (const use of [useLimits, useBilling]) await use(url, customer);
    const sumUsage = (subject: string): Promise<bigint[]> =>
      Promise.all(
        ["tokens", "hourly", "zoned"].map(
          async (policy) => (await operator(cluster).sum({ prefix: `${policy}:${subject}:` })).sum,
        ),
      );
    const stored = await sumUsage(LONGER.subject);
    expect(stored).toEqual([235n, 250n, 60n]);

    for (const id of NODES) expect(await cluster.terminate(id)).toBe(0);
    programs.clear();
    await cluster.startAll();
    await untilVersion(cluster, NEWEST_VERSION);
    for (const customer of customers) for (const use of [useMeasures, useBudgets]) await use(url, customer);

    const retried = await startUsageLoad(cluster);
    // The erased customer has its own calendar in this policy, so the erasure outdates the calendars of these callers too.
    const unretried = await startUnretriedLoad(cluster, "zoned");
    const advance = (): Promise<unknown> => Promise.all([retried.advance(), unretried.advance()]);
    await advance();

    // The restarts have emptied the logs of refusals.
    for (const { subject } of customers)
      expect(await succeed(url, "POST /v1/limit", { policy: "api", subject })).toMatchObject({
        allowed: false,
      });
    expect(await sumUsage(SHORT.subject)).toEqual(stored);
    await expectErasure(cluster, SHORT, LONGER);
    expect(await sumUsage(LONGER.subject)).toEqual(stored);
    await advance();
    await context.annotate(
      JSON.stringify({ unretried: await unretried.stop(), retried: await retried.stop() }),
    );
    // The other label names a budget, so remembered responses have it until they expire.
    const projects = customers.map(({ tag }) => `project=${tag}-project`);
    expect((await searchBackup(cluster, projects)).found).toEqual([`project=${LONGER.tag}-project`]);
    await expectEqualStates(cluster);
    expect(cluster.crashes).toEqual([]);
  },
);
