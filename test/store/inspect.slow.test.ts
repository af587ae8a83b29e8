/** A damaged data directory that passes the inspection must start without data loss. */

import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { inspectDirectory, loadIdentity } from "../../src/store/index.ts";
import type { Identity } from "../../src/store/types.ts";
import { form, hits, increments } from "./formed-directory.ts";
import { flip, temporaryDirectory } from "./real-log.ts";

const COUNT = 150;

let directory: ReturnType<typeof temporaryDirectory>;
let whole: string;
let identity: Identity;

/** A node with several segments, a snapshot behind which the log was cut, and a state that is ahead of it. */
beforeAll(async () => {
  directory = temporaryDirectory();
  whole = join(directory.path, "whole");
  identity = await form(whole, "n1");
  const store = await openStore({ directory: whole, identity, segmentBytes: 3_000 });
  const entries = increments(store.recovered.base, COUNT);
  const grow = async (from: number, to: number): Promise<void> => {
    const commit = (at: number): Promise<void> =>
      store.write({
        seq: at,
        hardState: { term: term(1), vote: nodeId("n1"), commit: index(at) },
        append: [],
      });
    await commit(from);
    for (let at = from; at < to; at += 10) await store.write({ seq: at, append: entries.slice(at, at + 10) });
    await commit(to);
    await store.apply(entries.slice(from, to), false);
  };
  await grow(0, 100);
  const { meta } = await store.takeSnapshot();
  await store.write({ seq: 101, append: [], compact: meta });
  await grow(100, COUNT);
  await store.close();
});

afterAll(() => directory.remove());

type Damage = readonly [string, (file: string) => void];

const DAMAGES: readonly Damage[] = [
  ["missing", (file) => rmSync(file)],
  ["empty", (file) => truncateSync(file, 0)],
  ["cut short", (file) => truncateSync(file, Math.floor(statSync(file).size / 2))],
  ...[0.2, 0.6].map(
    (part): Damage => [
      `changed at ${part * 100} %`,
      (file) => {
        const bytes = readFileSync(file);
        if (bytes.length > 0) writeFileSync(file, flip(bytes, Math.floor(bytes.length * part)));
      },
    ],
  ),
];

function filesOf(path: string): readonly string[] {
  const found = readdirSync(path, { recursive: true, encoding: "utf8" });
  return found.filter((name) => statSync(join(path, name)).isFile()).sort();
}

/** Whom an identity names. Where they are is in the log once there is one, and members move. */
function whoIs({ members, ...rest }: Identity): object {
  return { ...rest, members: members.map(({ id, incarnation }) => [id, incarnation]) };
}

/** What a start makes of it: the count, and whether its snapshots are what they say. */
async function started(path: string): Promise<string> {
  try {
    const known = await loadIdentity(path);
    if (known === undefined) return "a new node";
    const store = await openStore({ directory: path, identity: known });
    const { base, entries, applied } = store.recovered;
    await store.apply(
      entries.filter((entry) => entry.index > applied),
      false,
    );
    const isSound = await store.verifySnapshot(base);
    const count = await hits(store);
    await store.close();
    const isSame = JSON.stringify(whoIs(known)) === JSON.stringify(whoIs(identity));
    return `${count} counted${isSound ? "" : ", a damaged snapshot"}${isSame ? "" : ", another identity"}`;
  } catch (error) {
    return String(error);
  }
}

it("an offline check reports a data directory with a damaged file as healthy only if a node can start on it without data loss", async () => {
  const sound: string[] = [];
  const names = filesOf(whole);
  expect(names.filter((name) => name.startsWith("log/")).length).toBeGreaterThan(1);
  expect(names.map((name) => name.replace(/\d{19,}/g, "N"))).toEqual(
    expect.arrayContaining([
      "identity.json",
      "lock",
      "log/N.wal",
      "snapshots/N-1.db",
      "snapshots/N-1.json",
      "state.db",
    ]),
  );
  const look = async (name: string, [what, damage]: Damage): Promise<void> => {
    const copy = join(directory.path, `${names.indexOf(name)} ${what}`);
    cpSync(whole, copy, { recursive: true });
    damage(join(copy, name));
    const { damage: found, rebuilt, identity: who } = await inspectDirectory(copy);
    if (found.length > 0 || rebuilt.length > 0 || who === undefined) return;
    sound.push(`${name} ${what}: ${await started(copy)}`);
  };
  for (const name of names) await Promise.all(DAMAGES.map((damage) => look(name, damage)));
  expect(sound.filter((line) => !line.endsWith(`: ${COUNT} counted`))).toEqual([]);
  // What is only locked may be missing.
  expect(sound).toContain(`lock missing: ${COUNT} counted`);
  expect(sound.filter((line) => /^(snapshots|state)\S+ (missing|empty)/.test(line))).toEqual([]);
}, 60_000);
