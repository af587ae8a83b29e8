/** A real schedule whose `--then` and `--then-log` fail, hang and change at random. After each step, the copy alone is restored. */

import { linkSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import timers from "node:timers/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { MetricsText, Prng } from "../../../src/base/index.ts";
import { NodeClient } from "../../../src/client/index.ts";
import { openSource } from "../../../src/store/index.ts";
import { startTestNode, type TestNode } from "../../../src/testing/index.ts";
import { type Ran, raftally } from "../../cli/terminal.ts";
import { ownSeed, sized } from "../../support/cases.ts";
import { listFiles, makeFolder } from "../schedule-kit.ts";

const MINUTE_MS = 60_000;
/** The threshold of the alert RaftallyBackupLogBehind. */
const ALERT_LAG_SECONDS = 300;
const TICK_MS = 20;
const OPTIONS = ["--then", "--then-log"] as const;
type Option = (typeof OPTIONS)[number];

/** What a command does with "$1". `$copy` is the destination. */
const DELIVER = 'cp "$1" "$copy/.$$" && mv "$copy/.$$" "$copy/$(basename "$1")"';
const BEHAVIORS = {
  works: DELIVER,
  fails: "exit 1",
  hangs: "sleep 600 & wait",
  deliversAndFails: `${DELIVER}; exit 1`,
} as const;
type Behavior = keyof typeof BEHAVIORS;

/** Returns a function that moves this process's clocks forward. A pause of up to a second lasts a tick, and a longer one follows the clocks. */
function speedUpTime(): (ms: number) => void {
  const sleep = timers.setTimeout;
  let aheadMs = 0;
  for (const clock of [Date, performance]) {
    const now = clock.now.bind(clock);
    vi.spyOn(clock, "now").mockImplementation(() => now() + aheadMs);
  }
  vi.spyOn(timers, "setTimeout").mockImplementation(async (ms = 0, value, options) => {
    if (options === undefined) return await sleep(ms, value);
    const endMs = ms > 1_000 ? performance.now() + ms : 0;
    do await sleep(TICK_MS, value, options);
    while (performance.now() < endMs);
    return value;
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  return (ms) => {
    aheadMs += ms;
  };
}

/** Unlike `until`, this measures its timeout in real time. */
async function poll(condition: () => Promise<boolean>, message: string): Promise<void> {
  await expect.poll(condition, { message, interval: 1 }).toBe(true);
}

/** Builds the state as `raftally restore` does, with the check of its digest. Returns its index, or undefined after a refusal. */
async function replay(folder: string, target: string): Promise<number | undefined> {
  try {
    const source = await openSource({ file: folder });
    return (await source.extract(target)).manifest.meta.index;
  } catch (error) {
    expect(error).toMatchObject({ name: "BackupError", code: expect.stringMatching(/uncovered|foreign/) });
    return undefined;
  }
}

class World {
  readonly root = makeFolder();
  readonly folder = join(this.root, "schedule");
  readonly config = { "--then": true, "--then-log": true, every: "1h", destination: 0, edit: 0 };
  readonly seen = { claims: 0, refusals: 0 };
  readonly #node: TestNode;
  readonly #client: NodeClient;
  readonly #moveClocks = speedUpTime();
  /** The log index of each write, and a cluster time after its acknowledgment. */
  readonly #writes: { readonly index: number; readonly time: number }[] = [];
  #schedule: Promise<Ran> | undefined;
  #restored: { readonly files: string; readonly index: number | undefined } = { files: "", index: undefined };

  constructor(node: TestNode) {
    this.#node = node;
    this.#client = new NodeClient(node.url, { token: node.token });
  }

  get copy(): string {
    return join(this.root, `copy-${this.config.destination}`);
  }

  setBehavior(option: Option, behavior: Behavior): void {
    writeFileSync(join(this.root, "script"), BEHAVIORS[behavior]);
    renameSync(join(this.root, "script"), join(this.root, option));
  }

  async advance(ms: number): Promise<void> {
    await this.#node.advance(ms);
    this.#moveClocks(ms);
  }

  /** Lets time pass until `condition` holds. */
  async advanceUntil(condition: () => boolean | Promise<boolean>, what: string, ms = 10_000): Promise<void> {
    await poll(async () => {
      for (let ticks = 0; ticks < 10; ticks++) {
        if (await condition()) return true;
        await timers.setTimeout(TICK_MS);
      }
      await this.advance(ms);
      return false;
    }, what);
  }

  async start(): Promise<void> {
    const { every, edit } = this.config;
    mkdirSync(this.copy, { recursive: true });
    const commands = OPTIONS.filter((option) => this.config[option]).flatMap((option) => [
      option,
      `copy=${this.copy}; . ${join(this.root, option)} # ${edit}`,
    ]);
    const flags = ["--every", every, "--keep", "1", "--timeout", "15m", ...commands];
    this.#schedule = raftally(["backup", this.folder, ...flags, "--url", this.#node.url], {
      RAFTALLY_TOKEN: this.#node.token,
    });
    // Until its first report, the cluster cannot know that the schedule has other commands.
    await this.awaitWrite("lagMs");
  }

  async stop(): Promise<void> {
    const schedule = this.#schedule;
    if (schedule === undefined) return;
    this.#schedule = undefined;
    let ran: Ran | undefined;
    void schedule.then((result) => {
      ran = result;
    });
    process.emit("SIGINT", "SIGINT");
    await this.advanceUntil(() => ran !== undefined, "the schedule's exit");
    expect(ran?.exitCode, ran?.error).toBe(0);
  }

  /** Returns the write's time. */
  async write(): Promise<number> {
    const response = await fetch(`${this.#node.url}/v1/counters/writes/increment`, { method: "POST" });
    const { index } = (await response.json()) as { index: number };
    expect(index).toBeGreaterThan(0);
    const time = await this.#readClock();
    this.#writes.push({ index, time });
    return time;
  }

  /** Writes, and waits until the status claims that the directory or the copy has the write. */
  async awaitWrite(lag: "lagMs" | "shippedLagMs", stepMs?: number): Promise<void> {
    const time = await this.write();
    await this.advanceUntil(async () => (await this.#readClaim(lag)) > time, `a ${lag} of 0`, stepMs);
  }

  async #readClock(): Promise<number> {
    return (await this.#node.now()).getTime();
  }

  /** Returns the time before which the status promises every write. */
  async #readClaim(lag: "lagMs" | "shippedLagMs"): Promise<number> {
    const now = await this.#readClock();
    return now - ((await this.#client.backupStatus()).log?.[lag] ?? now);
  }

  async hasAlertCondition(): Promise<boolean> {
    const metrics = new MetricsText(await this.#client.metrics());
    const lags = metrics.samples("raftally_backup_log_lag_seconds");
    return (
      lags.some(({ labels, value }) => labels["copy"] === "then-log" && value > ALERT_LAG_SECONDS) ||
      metrics.value("raftally_backup_due_timestamp_seconds") * 1_000 < (await this.#readClock())
    );
  }

  /** Returns the last index that a restore of the copy gets, or undefined if it fails. */
  async #restore(): Promise<number | undefined> {
    // Without --then-log, the copy is its latest backup.
    const names = this.config["--then-log"]
      ? [...listFiles(this.copy, ".backup"), ...listFiles(this.copy, ".log")]
      : listFiles(this.copy, ".backup").slice(-1);
    if (names.join() === this.#restored.files) return this.#restored.index;
    const scratch = join(this.root, "scratch");
    const source = join(scratch, "source");
    mkdirSync(source, { recursive: true });
    for (const name of names) linkSync(join(this.copy, name), join(source, name));
    const index = await replay(source, join(scratch, "state.db"));
    rmSync(scratch, { recursive: true });
    this.#restored = { files: names.join(), index };
    return this.#restored.index;
  }

  async check(steps: string): Promise<void> {
    if (!this.config["--then"] && !this.config["--then-log"]) return;
    const claim = await this.#readClaim("shippedLagMs");
    const index = await this.#restore();
    if (index === undefined) {
      // A report takes a moment, and a backup may arrive meanwhile.
      const isKnown = async () => (await this.hasAlertCondition()) || (await this.#restore()) !== undefined;
      await poll(isKnown, `an alert after ${steps}`);
      this.seen.refusals++;
      return;
    }
    const promised = this.#writes.findLast(({ time }) => time < claim);
    if (promised === undefined) return;
    expect(index, steps).toBeGreaterThanOrEqual(promised.index);
    this.seen.claims++;
  }
}

async function restart(world: World, change: () => void): Promise<void> {
  await world.stop();
  change();
  await world.start();
}

async function deleteOpenFile(world: World): Promise<string> {
  for (const name of readdirSync(world.folder))
    if (name.endsWith(".log.open")) rmSync(join(world.folder, name), { force: true });
  await world.awaitWrite("lagMs", MINUTE_MS);
  return "the open file is deleted";
}

/** Each step returns its description. */
function listSteps(world: World, prng: Prng): readonly (() => Promise<string>)[] {
  const { config, folder } = world;
  const behave = async (): Promise<string> => {
    const option = prng.pick(OPTIONS);
    const behavior = prng.pick(["works", "works", "works", "fails", "hangs", "deliversAndFails"] as const);
    world.setBehavior(option, behavior);
    return `${option} ${behavior}`;
  };
  const wait = async (): Promise<string> => {
    const minutes = prng.pick([1, 1, 2, 6, 11, 61]);
    await world.advance(minutes * MINUTE_MS);
    await world.awaitWrite("lagMs");
    return `${minutes} min pass`;
  };
  const changes: Readonly<Record<string, () => void>> = {
    "the same options": () => undefined,
    "another destination": () => config.destination++,
    "edited commands": () => config.edit++,
    "another --every": () => Object.assign(config, { every: config.every === "1h" ? "6h" : "1h" }),
    "both commands": () => Object.assign(config, { "--then": true, "--then-log": true }),
    "one command": () =>
      Object.assign(config, { "--then": true, "--then-log": true }, { [prng.pick(OPTIONS)]: false }),
    "a lost record": () => rmSync(join(folder, prng.pick(["shipped", "shipped-backups"])), { force: true }),
  };
  const reconfigure = async (): Promise<string> => {
    const [name, change] = prng.pick(Object.entries(changes));
    await restart(world, change);
    return `a restart with ${name}`;
  };
  return [behave, behave, behave, wait, wait, wait, reconfigure, reconfigure, () => deleteOpenFile(world)];
}

it.each(sized([1], [1, 2, 3, 4, 5, 6]))(
  "a restore of the copy loses no more than the status claims, and fails only while an alert's condition holds (seed %i)",
  async (seed) => {
    const node = await startTestNode({ args: ["--anonymous-from", "loopback"] });
    onTestFinished(() => node.stop());
    const world = new World(node);
    onTestFinished(() => world.stop());
    const prng = new Prng(ownSeed(seed));
    const steps = listSteps(world, prng);
    const done: string[] = [];
    const record = (step: string): Promise<void> => {
      done.push(step);
      return world.check(done.join(", "));
    };
    const repair = async (): Promise<void> => {
      for (const option of OPTIONS) world.setBehavior(option, "works");
      if (!world.config["--then"] || !world.config["--then-log"])
        await restart(world, () => Object.assign(world.config, { "--then": true, "--then-log": true }));
      await world.awaitWrite("shippedLagMs", MINUTE_MS);
      await world.advanceUntil(async () => !(await world.hasAlertCondition()), "the end of the alerts");
      await record("both commands work");
    };

    world.setBehavior("--then", "fails");
    world.setBehavior("--then-log", "works");
    await world.start();
    await world.advanceUntil(() => listFiles(world.copy, ".log").length > 0, "a log without a backup");
    await record("--then fails from the start");
    await repair();
    world.setBehavior("--then", "hangs");
    await record(await deleteOpenFile(world));
    const logs = listFiles(world.copy, ".log").length;
    await world.advanceUntil(
      () => listFiles(world.copy, ".log").length > logs + 1,
      "the log after the gap",
      MINUTE_MS,
    );
    await record("--then hangs after a gap");
    for (let round = 0; round < sized(2, 6); round++) {
      for (let step = 0; step < 8; step++) {
        await world.write();
        await record(await prng.pick(steps)());
      }
      await repair();
    }
    await world.stop();
    const identity = ["--data", join(world.root, "data"), "--id", "r1", "--cluster-id", "restored"];
    expect(await raftally(["restore", world.copy, ...identity])).toMatchObject({ exitCode: 0 });
    expect(world.seen.refusals).toBeGreaterThan(0);
    expect(world.seen.claims).toBeGreaterThan(3);
  },
);
