/** Loads a system in steps, and prints a row of a Markdown table for each. */

import { readFileSync } from "node:fs";
import { numberText } from "../report/format.ts";
import type { Checks } from "./checks.ts";
import type { EventLoad } from "./load.ts";

export type Print = (line: string) => void;

interface ProcessCosts {
  readonly cpuMicros: number;
  readonly writtenBytes: number;
}

export interface Reading {
  readonly nodes: readonly ProcessCosts[];
  readonly databaseBytes: number;
  readonly peakMb?: number;
  readonly snapshots?: number;
}

interface Measured {
  readonly load: EventLoad;
  readonly checks?: Checks;
  read(): Promise<Reading>;
}

interface Steps {
  readonly events: number;
  readonly step: number;
  /** No step begins after this value of `performance.now()`. */
  readonly untilMs?: number;
}

const MICROS_PER_TICK = 10_000;
const COLUMNS = [
  "total events",
  "events/s",
  "CPU µs/event",
  "generator µs/event",
  "written B/event",
  "database B/event",
  "peak RSS MiB",
  "snapshots",
  "checks p50 / p99 / max ms",
];

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

/** The costs of processes so far, including their children that have exited (proc_pid_stat(5), proc_pid_io(5)). */
export function readCosts(pids: readonly (number | undefined)[]): ProcessCosts {
  const read = (name: string): string[] => pids.map((pid) => readFileSync(`/proc/${pid}/${name}`, "utf8"));
  const ticks = read("stat").flatMap((text) => text.slice(text.lastIndexOf(")")).split(" ").slice(12, 16));
  return {
    cpuMicros: sum(ticks.map(Number)) * MICROS_PER_TICK,
    writtenBytes: sum(read("io").map((text) => Number(/^write_bytes: (\d+)/m.exec(text)?.[1]))),
  };
}

function formatRow(cells: readonly (number | string | undefined)[]): string {
  const texts = cells.map((cell) => (typeof cell === "number" ? numberText(cell) : (cell ?? "")));
  return `| ${texts.map((text, index) => text.padStart(COLUMNS[index]?.length ?? 0)).join(" | ")} |`;
}

/** @returns the events per second of each step */
export async function measureSteps(
  system: Measured,
  { events, step, untilMs = Infinity }: Steps,
  print: Print,
): Promise<readonly number[]> {
  const { load, checks } = system;
  print(formatRow(COLUMNS));
  print(formatRow(COLUMNS.map(({ length }) => ":".padStart(length, "-"))));
  const rates: number[] = [];
  let before = await system.read();
  await checks?.lap();
  while (load.sent < events && performance.now() < untilMs) {
    const count = Math.min(step, events - load.sent);
    const [beganMs, ownCpu] = [performance.now(), process.cpuUsage()];
    await load.run(count);
    const rate = (count * 1_000) / (performance.now() - beganMs);
    const generatorMicros = sum(Object.values(process.cpuUsage(ownCpu)));
    const [after, latencies] = await Promise.all([system.read(), checks?.lap()]);
    const perEvent = (name: keyof ProcessCosts): number[] =>
      after.nodes.map((node, index) => (node[name] - (before.nodes[index]?.[name] ?? 0)) / count);
    print(
      formatRow([
        load.sent,
        rate,
        sum(perEvent("cpuMicros")),
        generatorMicros / count,
        Math.max(...perEvent("writtenBytes")),
        after.databaseBytes / load.sent,
        after.peakMb,
        after.snapshots && after.snapshots - (before.snapshots ?? 0),
        latencies,
      ]),
    );
    rates.push(rate);
    before = after;
  }
  print("");
  return rates;
}
