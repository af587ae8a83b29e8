/**
 * Compares reservations under three budgets with a shadow policy and with Redis, and the checks of a customer with many keys with those
 * of a customer with few. bench/README.md describes the rows.
 *
 *     node bench/scale/budgets.ts
 */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { DURABLE_REDIS_COMMON } from "../contenders/redis.ts";
import { numberText, spreadText } from "../report/format.ts";
import { spreadOf } from "../report/statistics.ts";
import { type System, startManyKeys, startRedisScripts, startReservations } from "../spending/systems.ts";
import type { FigureName, Figures, StartContext, Timing } from "../types.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "10" },
    callers: { type: "string", default: "64,512" },
    scale: { type: "string", default: "1" },
  },
});

const FIGURES: readonly FigureName[] = ["rate", "clusterCost", "appCost"];
const FEW = 5;
const CHECK_CALLERS = 64;

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());

const world = { fsyncMs: 0, rttMs: 0 };
const timing: Timing = {
  seconds: Number(values.seconds),
  warmupSeconds: Number(values.seconds) / 2,
  quick: true,
  generator: "sockets",
  signal: interrupted.signal,
  progress: () => undefined,
};
const root = mkdtempSync(join(tmpdir(), "raftally-budgets-"));
const running: System[] = [];

const print = (cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);
const scaled = (count: number): number => Math.ceil(count * Number(values.scale));

async function start(launch: (context: StartContext) => Promise<System>): Promise<System> {
  const directory = join(root, String(running.length));
  mkdirSync(directory);
  const system = await launch({ directory, world, signal: interrupted.signal });
  running.push(system);
  return system;
}

function formatSpread(numbers: readonly number[]): string {
  const spread = spreadOf(numbers);
  return spread === undefined ? "" : spreadText(spread);
}

/** Runs the systems in turn. Each system after the first also gets a row with the first one's figures divided by its own, round by round. */
async function compare(systems: readonly System[], callers: number): Promise<void> {
  const rounds: Figures[][] = [];
  while (rounds.length < Number(values.rounds)) {
    const round: Figures[] = [];
    for (const system of systems) round.push(await system.run(callers, timing));
    rounds.push(round);
  }
  const printRow = (title: string, read: (round: Figures[], figure: FigureName) => number): void =>
    print([
      title,
      `${callers}`,
      ...FIGURES.map((figure) => formatSpread(rounds.map((round) => read(round, figure)))),
    ]);
  for (const [at, { name }] of systems.entries()) {
    printRow(name, (round, figure) => round[at]?.[figure] ?? 0);
    if (at > 0)
      printRow(
        `${systems[0]?.name} / ${name}`,
        (round, figure) => (round[0]?.[figure] ?? 0) / (round[at]?.[figure] ?? 0),
      );
  }
}

/** Returns a sentence about the stored bytes. */
async function compareReservations(): Promise<string> {
  const keys = scaled(2_000);
  const budgets = await start((context) => startReservations(context, "budgets", keys));
  const shadow = await start((context) => startReservations(context, "shadow", keys));
  const systems = [budgets, shadow];
  const redis = await DURABLE_REDIS_COMMON.probe(world);
  if (redis.available) systems.push(await start((context) => startRedisScripts(context, keys)));
  else process.stderr.write(`Redis is skipped: ${redis.reason}\n`);
  for (const callers of values.callers.split(",")) await compare(systems, Number(callers));
  const own = (await budgets.measureBytes?.()) ?? 0;
  const other = (await shadow.measureBytes?.()) ?? 0;
  await Promise.all(systems.map((system) => system.stop()));
  return `A call stores ${numberText(own)} bytes with budgets, and ${numberText(other)} with a shadow policy: ${numberText(own / other)} times as many.`;
}

async function compareKeys(): Promise<void> {
  const many = await start((context) => startManyKeys(context, scaled(50_000), scaled(5_000)));
  const fewBudgets = await start((context) => startManyKeys(context, scaled(50_000), FEW));
  const fewKeys = await start((context) => startManyKeys(context, FEW, FEW));
  await compare([many, fewBudgets, fewKeys], CHECK_CALLERS);
}

try {
  const parts = positionals.length > 0 ? positionals : ["reservations", "keys"];
  const titles = ["system", "callers", "calls per second", "servers' CPU, µs", "application's CPU, µs"];
  print(titles);
  print(titles.map(() => "---"));
  const bytes = parts.includes("reservations") ? await compareReservations() : undefined;
  if (parts.includes("keys")) await compareKeys();
  if (bytes !== undefined) process.stdout.write(`\n${bytes}\n`);
} finally {
  await Promise.all(running.map((system) => system.stop()));
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
