/** Makes the wall clocks of nodes jump, with libfaketime from Debian. The monotonic clock is not affected. */

import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Launch } from "../cluster/node-process.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const LIBRARIES = ["/usr/lib/*/faketime/libfaketimeMT.so.1", "/usr/lib/faketime/libfaketimeMT.so.1"];
const HOUR_S = 3_600;
/** Offsets of the clocks, in seconds. */
const JUMPS_S = [HOUR_S, -HOUR_S, 24 * HOUR_S, 2, -2, -24 * HOUR_S, 0.4, 0];
/** A clock within this distance of the real time counts as unchanged, s. The Date header has whole seconds. */
const TOLERANCE_S = 1.9;

function library(): string | undefined {
  return LIBRARIES.flatMap((pattern) => globSync(pattern))[0];
}

export class Clocks {
  readonly #directory: string;
  readonly #library: string;

  constructor(directory: string, path: string) {
    this.#directory = directory;
    this.#library = path;
  }

  launch(id: string): Launch {
    this.set(id, 0);
    return {
      env: {
        LD_PRELOAD: this.#library,
        FAKETIME_TIMESTAMP_FILE: this.#file(id),
        FAKETIME_NO_CACHE: "1",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
        DONT_FAKE_MONOTONIC: "1",
      },
    };
  }

  /** Sets the offset of a node's clock, in seconds. */
  set(id: string, seconds: number): void {
    writeFileSync(this.#file(id), `${seconds < 0 ? "" : "+"}${seconds}\n`);
  }

  #file(id: string): string {
    return join(this.#directory, `${id}.clock`);
  }
}

/** Sets the clock of a node. @returns whether the node's Date header shows the new time. */
export async function shiftClock(
  clocks: Clocks,
  { id, url }: { readonly id: string; readonly url: string },
  seconds: number,
): Promise<boolean> {
  clocks.set(id, seconds);
  // The server updates the Date header once a second.
  await sleep(1_500);
  return Math.abs((await readOffset(url)) - seconds) < TOLERANCE_S;
}

/** The offset of a node's clock, taken from the Date header of its answers, s. */
async function readOffset(url: string): Promise<number> {
  const answer = await fetch(`${url}/livez`);
  await answer.body?.cancel();
  return (Date.parse(answer.headers.get("date") ?? "") - Date.now()) / 1_000;
}

async function jumpClocks(
  { cluster, nemesis, harness: { load, faults, random } }: ScenarioContext,
  clocks: Clocks,
): Promise<void> {
  await waitForWrites(load, 200);
  const before = await cluster.client().status();
  for (const [round, seconds] of JUMPS_S.entries()) {
    const leader = await cluster.leader();
    // Alternate between the leader and another node. Every third time change all clocks.
    const others = nemesis.ids.filter((id) => id !== leader);
    const ids = round % 3 === 2 ? nemesis.ids : [round % 3 === 0 ? leader : random.pick(others)];
    const was = await readOffset(cluster.node(ids[0] ?? leader).url);
    for (const id of ids) clocks.set(id, seconds);
    // The server updates the Date header once a second.
    await sleep(1_500);
    const is = await readOffset(cluster.node(ids[0] ?? leader).url);
    const jumped = Math.abs(seconds) < TOLERANCE_S || Math.abs(is - seconds) < TOLERANCE_S;
    const effective = jumped && Math.abs(is - was) > TOLERANCE_S;
    faults.recordInstant("clock-jump", ids, {
      effective,
      detail: `to ${seconds} s off; was ${was.toFixed(0)} s off`,
    });
    await waitForWrites(load, 150);
  }
  const after = await cluster.client().status();
  if (after.term !== before.term)
    throw new Error(`wall clocks jumped, and the term went from ${before.term} to ${after.term}`);
}

/** Long enough that a busy machine causes no elections. */
const FLAGS = ["--election-timeout", "2s"];

export const CLOCK_SCENARIO: Scenario = {
  name: "clock-jump",
  about: "shifts the nodes' wall clocks by up to a day in both directions; no election may follow",
  requiredFaults: { "clock-jump": 5 },
  ...onNodes((context) => jumpClocks(context, clocksIn(context.cluster.directory)), {
    flags: FLAGS,
    launch: (id, directory) => clocksIn(directory).launch(id),
  }),
  skipReason: needsFaketime,
};

export async function needsFaketime(): Promise<string | undefined> {
  return library() === undefined ? "needs libfaketime (Debian's faketime)" : undefined;
}

export function clocksIn(directory: string): Clocks {
  const path = library();
  if (path === undefined) throw new Error("libfaketime is not there");
  return new Clocks(directory, path);
}
