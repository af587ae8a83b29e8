/** Clusters that change while they run, as real processes: join, promote, replace, move, remove. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange, type Running } from "../../chaos/index.ts";
import { until } from "../support/until.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

/** Each starts several processes, on a machine that may have other things to do. */
const PROCESS_MS = 180_000;

let directory = "";
let port = 0;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-growing-"));
  port = await freePortRange(6);
});
afterEach(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

/** Where node number `at`, 1 to 6, answers clients and peers. */
const url = (at: number): string => `http://127.0.0.1:${port + at - 1}`;
const peer = (at: number): string => `127.0.0.1:${port + at + 99}`;

/** @param at which ports; @param id whose directory. */
function serve(id: string, at: number, ...more: readonly string[]): Running {
  const where = ["--listen", `127.0.0.1:${port + at - 1}`, "--listen-peer", peer(at)];
  return start(["serve", "--id", id, "--data", join(directory, id), ...where, ...more]);
}

/** A cluster of one, and what joins it. */
async function founded(): Promise<Running> {
  const node = serve("n1", 1, "--cluster-id", "c", "--new-cluster");
  await node.until(/"msg":"ready"/);
  return node;
}

async function stop(node: Running): Promise<void> {
  node.child.kill("SIGTERM");
  expect((await node.ended).exitCode).toBe(0);
}

interface Listed {
  readonly members: readonly {
    readonly id: string;
    readonly role: string;
    readonly leads: boolean;
    readonly api: string;
    readonly reachable: boolean;
  }[];
}

async function members(at: number): Promise<Listed["members"]> {
  const { out } = await raftally(["member", "list", "--json", "--url", url(at)]);
  return out === "" ? [] : (JSON.parse(out) as Listed).members;
}

async function roles(at: number): Promise<string> {
  return (await members(at)).map(({ id, role }) => `${id} ${role}`).join(", ");
}

describe("a growing cluster", () => {
  it(
    "keeps its counter while member commands add a second node, promote it, make it the leader and remove the first, which cannot rejoin",
    async () => {
      const n1 = await founded();
      await raftally(["incr", "k", "--by", "5", "--url", url(1)]);
      const n2 = serve("n2", 2, "--join", peer(1), "--join-as", "wait");
      await n2.until(/raftally member add/);
      expect((await raftally(["health", "--url", url(2)])).exitCode).toBe(1);

      const added = await raftally(["member", "add", url(2), "--url", url(1)]);
      expect(added.out).toBeMessage("member add: done, one voter", "n2");
      expect(await roles(1)).toBe("n1 voter, n2 learner");
      expect((await raftally(["member", "promote", "n2", "--url", url(1)])).out).toBeMessage(
        "member promote: done",
        "n2",
        "2 voters",
      );
      expect((await raftally(["member", "transfer", "n2", "--url", url(1)])).out).toBeMessage(
        "member transfer: done",
        "n2",
      );

      const removed = await raftally(["member", "remove", "n1", "--url", url(2)]);
      expect(removed.out).toContain("n1 was removed.");
      const ended = await n1.ended;
      expect(ended.exitCode).toBe(2);
      expect(ended.error).toBeMessage("removed node exits", "n1");
      expect((await raftally(["get", "k", "--url", url(2)])).out).toBe("5");

      // Neither its directory nor its id comes back.
      expect((await serve("n1", 1, "--cluster-id", "c").ended).exitCode).toBe(2);
      rmSync(join(directory, "n1"), { recursive: true });
      const again = await serve("n1", 1, "--join", peer(2)).ended;
      expect([again.exitCode, again.error]).toEqual([2, expect.stringMatching(/^raftally: .*new id\.?\n$/)]);
      await stop(n2);
    },
    PROCESS_MS,
  );

  it(
    "replaces a killed voter with a node that joins while member replace is waiting",
    async () => {
      await founded();
      const others = ["n2", "n3"].map((id, at) => serve(id, at + 2, "--join", peer(1), "--join-as", "voter"));
      await until(async () => (await roles(1)) === "n1 voter, n2 voter, n3 voter", "three voters");
      const [n2] = others;
      n2?.child.kill("SIGKILL");
      await n2?.ended;

      const replacing = raftally(["member", "replace", "n2", "n4", "--url", `${url(3)},${url(1)}`]);
      serve("n4", 4, "--join", `${peer(2)},${peer(3)}`);
      const { exitCode, out, error } = await replacing;
      expect(error).toMatch(/^waiting for n4 to join/);
      expect(out).toBeMessage("member replace: done", "n4", "n2", "3 voters, 1 may fail");
      expect(exitCode).toBe(0);
      expect(await roles(1)).toBe("n1 voter, n3 voter, n4 voter");
    },
    PROCESS_MS,
  );

  it(
    "records the new address of a learner that restarts on other ports, and makes it a voter when it restarts with --join-as voter",
    async () => {
      await founded();
      const before = serve("n2", 2, "--join", peer(1));
      await until(async () => (await roles(1)) === "n1 voter, n2 learner", "a learner");
      await before.until(/"msg":"ready"/);
      await stop(before);
      const isMember = async (wanted: string): Promise<boolean> =>
        (await members(1)).some(({ id, api, role }) => id === "n2" && api === url(5) && role === wanted);
      // Its directory knows its cluster, and even its name.
      const where = ["--listen", `127.0.0.1:${port + 4}`, "--listen-peer", peer(5)];
      const moved = start(["serve", "--data", join(directory, "n2"), ...where]);
      await until(() => isMember("learner"), "n2 at its new address");
      await stop(moved);
      const voter = serve("n2", 5, "--join", peer(1), "--join-as", "voter");
      await until(() => isMember("voter"), "n2 with a vote");
      await voter.until(/"voters n1, n2"/);
      await stop(voter);
      // Each line says what it is, from the one on that tells of its vote.
      const said = [...voter.text().matchAll(/"role":"(\w+)".*"msg":"([^"]*)"/g)].map(([, role, msg]) => ({
        role,
        msg,
      }));
      const promoted = said.findIndex(({ msg }) => msg === "voters n1, n2");
      expect(said[0]?.role).toBe("learner");
      expect(said.slice(promoted).map(({ role }) => role)).not.toContain("learner");
    },
    PROCESS_MS,
  );

  it(
    "admits a node that finds it through DNS (--discover), and that node forwards writes to the leader with --writes forward",
    async () => {
      await founded();
      const found = `dns:localhost:${port + 100}`;
      const forwarding = serve("n2", 2, "--discover", found, "--writes", "forward");
      await forwarding.until(/"msg":"ready"/);
      const increment = `${url(2)}/v1/counters/k/increment`;
      const answered = async (): Promise<boolean> => {
        const answer = await fetch(increment, { method: "POST", redirect: "manual" });
        return answer.status === 200 && answer.headers.get("raftally-forwarded-by") === "n2";
      };
      await until(answered, "an answer of the leader through n2");
    },
    PROCESS_MS,
  );
});

describe("a node that cannot join", () => {
  it(
    "exits with 2 and a one-line error if its ID is already in use",
    async () => {
      const n1 = await founded();
      const other = start([
        ...["serve", "--id", "n1", "--data", join(directory, "other"), "--join", peer(1)],
        ...["--listen", `127.0.0.1:${port + 1}`, "--listen-peer", peer(2)],
      ]);
      const { exitCode, error } = await other.ended;
      expect(error).toMatch(/^raftally: n1 cannot join: [^\n]*\n$/);
      expect(exitCode).toBe(2);
      await stop(n1);
    },
    PROCESS_MS,
  );

  it(
    "keeps retrying while no peer responds, is live but not ready, and stops on SIGTERM",
    async () => {
      const node = serve("n2", 2, "--join", peer(1));
      await node.until(/"event":"joining"/);
      expect((await raftally(["health", "--live", "--url", url(2)])).exitCode).toBe(0);
      expect((await raftally(["health", "--url", url(2)])).exitCode).toBe(1);
      const status = await raftally(["status", "--url", url(2)]);
      expect(status.out).toMatch(/^n2 +joining/m);
      await stop(node);
    },
    PROCESS_MS,
  );
});
