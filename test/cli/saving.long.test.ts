/** Backup, restore and recovery, as real processes on real directories. */

import {
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { freePortRange, type Running } from "../../chaos/index.ts";
import { flagsFromAddresses, startLines } from "../../src/cli/storage/restore.ts";
import { recoverDirectory } from "../../src/store/index.ts";
import { deadUrl, fakeNode, json, problem } from "../client/fake-node.ts";
import { oldBackup } from "../store/backup-source.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

/** Each starts several processes, on a machine that may have other things to do. */
const PROCESS_MS = 180_000;

const SECRET = "any secret of this test";

let directory = "";
let port = 0;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-saving-"));
  port = await freePortRange(3);
});
afterEach(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

const path = (name: string): string => join(directory, name);
const url = (at = 1): string => `http://127.0.0.1:${port + at - 1}`;
const peer = (at: number): string => `127.0.0.1:${port + at + 99}`;

function flags(id: string, at = 1): string[] {
  const where = ["--listen", `127.0.0.1:${port + at - 1}`, "--listen-peer", peer(at)];
  return ["--id", id, "--data", path(id), ...where];
}

async function serve(id: string, clusterId: string): Promise<Running> {
  const node = start(["serve", ...flags(id), "--cluster-id", clusterId, "--new-cluster"]);
  await node.until(/"msg":"ready"/);
  // Backups are not tried again.
  await node.until(/"event":"leader"/);
  return node;
}

/** Runs the start command that `restore` or `recover` has printed, and resumes. The node gets a secret for that. */
async function startAndResume(printed: string): Promise<Running> {
  const env = { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "loopback" };
  const node = start((/Start it: {2}raftally (.*)\n/.exec(printed)?.[1] ?? "").split(" "), { env });
  await node.until(/"msg":"ready"/);
  const { out } = await raftally(["resume", "--yes", "--json", "--url", url(), "--timeout", "60s"], env);
  expect(JSON.parse(out)).toMatchObject({ resumed: true });
  return node;
}

async function stop(node: Running): Promise<void> {
  node.child.kill("SIGTERM");
  expect((await node.ended).exitCode).toBe(0);
}

describe("raftally backup and restore", () => {
  it(
    "copy every counter into a new cluster, and never overwrite a backup or a data directory",
    async () => {
      const n1 = await serve("n1", "old");
      await raftally(["incr", "k", "--by", "9223372036854775807", "--url", url()]);
      const taken = await raftally(["backup", path("b"), "--url", `${await deadUrl()},${url()}`]);
      expect(taken.out).toMatch(
        /b: cluster old, index \d+ of term \d+\n1 counters, revision 1, digest \d+, verified$/,
      );
      const again = await raftally(["backup", path("b"), "--url", url()]);
      expect([again.exitCode, again.error]).toEqual([1, expect.stringContaining("b already exists.")]);
      const forPrograms = JSON.parse((await raftally(["backup", path("c"), "--json", "--url", url()])).out);
      expect(forPrograms).toMatchObject({ file: path("c"), clusterId: "old", counters: 1, revision: 1 });
      expect(readdirSync(directory).filter((name) => name.includes("part"))).toEqual([]);
      await stop(n1);

      const restored = await raftally(["restore", path("b"), ...flags("r1"), "--cluster-id", "new"]);
      expect(restored.out).toContain("cluster new, whose only member is r1\n1 counters, revision 1, digest");
      const r1 = await startAndResume(restored.out);
      expect((await raftally(["get", "k", "--url", url()])).out).toBe("9223372036854775807");
      await stop(r1);

      const told = await raftally(["recover", "--data", path("r1"), "--yes-lose-data", "--json"]);
      expect(told.error).toContain("THIS CAN LOSE COUNTS");
      expect(JSON.parse(told.out)).toMatchObject({
        id: "r1",
        counters: 1,
        paused: true,
        from: { clusterId: "new" },
      });

      const twice = await raftally(["restore", path("b"), ...flags("r1"), "--cluster-id", "new"]);
      expect([twice.exitCode, twice.error]).toEqual([2, expect.stringMatching(/^raftally: [^\n]*$/)]);
    },
    PROCESS_MS,
  );

  it("repeat --tls-only=false in the start command, and otherwise advertise https with a certificate", async () => {
    const { file } = await oldBackup(directory, 4);
    const restore = async (id: string, ...more: string[]): Promise<string> => {
      const tls = ["--tls-cert", "c.pem", "--tls-key", "k.pem", ...more];
      return (await raftally(["restore", file, ...flags(id), "--cluster-id", "new", ...tls])).out;
    };
    expect(await restore("r1", "--tls-only=false")).toMatch(/Start it: .* --tls-only=false\n/);
    expect(await restore("r2")).not.toContain("--tls-only");
    expect(readFileSync(path("r1/identity.json"), "utf8")).toContain(url());
    expect(readFileSync(path("r2/identity.json"), "utf8")).toContain(url().replace("http", "https"));
  });

  it(
    "refuse a corrupt backup file, and create no node from it",
    async () => {
      const n1 = await serve("n1", "old");
      await raftally(["backup", path("b"), "--url", url()]);
      await stop(n1);
      const bytes = readFileSync(path("b"));
      const middle = bytes.length >> 1;
      bytes[middle] = (bytes[middle] ?? 0) ^ 1;
      writeFileSync(path("b"), bytes);
      const { exitCode, error } = await raftally([
        "restore",
        path("b"),
        ...flags("r1"),
        "--cluster-id",
        "new",
      ]);
      expect([exitCode, error]).toEqual([2, expect.stringMatching(/^raftally: .*b is damaged[^\n]*$/)]);
      expect(existsSync(join(path("r1"), "identity.json"))).toBe(false);
    },
    PROCESS_MS,
  );

  it(
    "warn that restored API tokens are valid again, and omit them with --without-tokens",
    async () => {
      const { file } = await oldBackup(directory, 4, { settings: ["access", "token:a", "token:b"] });
      const restore = (id: string, ...more: string[]): ReturnType<typeof raftally> =>
        raftally(["restore", file, ...flags(id), "--cluster-id", "new", ...more]);
      const tokenLine = (out: string): string | undefined => /^2 access tokens .*/m.exec(out)?.[0];
      expect(tokenLine((await restore("r1")).out)).toBeMessage("restore: tokens", "--without-tokens");
      const without = await restore("r2", "--without-tokens");
      expect(tokenLine(without.out)).toBeMessage("restore: without tokens");
      expect(JSON.parse((await restore("r3", "--json")).out)).toMatchObject({ tokens: 2 });
    },
    PROCESS_MS,
  );

  it(
    "leave no file behind if the download is not a backup or the node refuses it",
    async () => {
      const wrong = await fakeNode(json(200, '{"hello":1}'));
      const first = await raftally(["backup", path("b"), "--url", wrong.url]);
      expect([first.exitCode, first.error]).toEqual([
        1,
        expect.toBeMessage("backup: corrupted", /b\.\d+\.part/),
      ]);
      const ready = json(200, "ok");
      const refusing = await fakeNode(ready, problem("SHUTTING_DOWN", { detail: "it is stopping" }));
      const second = await raftally(["backup", path("b"), "--url", refusing.url]);
      expect(second.error).toBeMessage("backup: refused", "it is stopping");
      const nowhere = await raftally(["backup", path("no/b"), "--url", refusing.url]);
      expect(nowhere.error).toBeMessage("backup: no directory", path("no"));
      expect(readdirSync(directory)).toEqual([]);
    },
    PROCESS_MS,
  );

  it.each([
    ["restore without --data", "restore b --id r1 --cluster-id new"],
    ["restore without --id", "restore b --data d --cluster-id new"],
    ["restore without --cluster-id", "restore b --data d --id r1"],
    ["recover without --data", "recover"],
    ["recover with a directory that does not exist", "recover --data /nowhere"],
  ])(
    "exit with 2 and a usage error that explains the mistake for %s",
    async (_, line) => {
      const { exitCode, error } = await raftally(line.split(" "));
      expect(error).toBeMessage(`usage: ${line}`);
      expect(exitCode).toBe(2);
    },
    PROCESS_MS,
  );
});

it(
  "restore and recover as root keep the directory's owner, and do not reuse RAFTALLY_CLUSTER_ID as the new ID",
  async (context) => {
    requires(context, "root");
    const USER = 12_345;
    const owners = (): readonly number[] => {
      const names = readdirSync(path("r1"), { recursive: true, encoding: "utf8" });
      return [...new Set(names.map((name) => statSync(join(path("r1"), name)).uid))];
    };
    const { file } = await oldBackup(directory, 4);
    mkdirSync(path("r1"));
    chownSync(path("r1"), USER, USER);
    const service = { RAFTALLY_CLUSTER_ID: "shop", RAFTALLY_DATA: path("r1") };
    expect((await raftally(["restore", file, ...flags("r1")], service)).exitCode).toBe(0);
    expect(owners()).toEqual([USER]);
    expect((await raftally(["recover"], service, "no")).exitCode).toBe(2);
    expect(owners()).toEqual([USER]);
    const recovered = await raftally(["recover"], service, "yes");
    expect(recovered.out).toContain("cluster recovered-");
    expect(owners()).toEqual([USER]);
  },
  PROCESS_MS,
);

describe("raftally recover", () => {
  it(
    "turns a stopped node into a one-node cluster with its counters once the operator confirms, and a former member cannot join it",
    async () => {
      const n1 = await serve("n1", "old");
      const n2 = start(["serve", ...flags("n2", 2), "--join", peer(1), "--join-as", "voter"]);
      const votes = async (): Promise<boolean> =>
        (await raftally(["member", "list", "--url", url()])).out.includes("2 voters");
      await until(votes, "two voters");
      await raftally(["incr", "k", "--by", "7", "--url", url()]);
      const running = await raftally(["recover", "--data", path("n1")]);
      expect([running.exitCode, running.error]).toEqual([
        2,
        expect.toBeMessage("recover: node is running", path("n1")),
      ]);
      await stop(n1);
      await stop(n2);

      const asked = await raftally(["recover", "--data", path("n1")]);
      expect(asked.exitCode).toBe(2);
      expect(asked.error.replaceAll(/\s+/g, " ")).toBeMessage(
        "recover: warning",
        path("n1"),
        /term \d+ at index \d+/,
        /index \d+/,
        /recovered-[0-9a-f]{8}/,
        "--yes-lose-data",
      );
      const hesitant = await raftally(["recover", "--data", path("n1")], {}, "no");
      expect([hesitant.exitCode, hesitant.error]).toEqual([
        2,
        expect.stringMatching(/\nNothing was done\.$/),
      ]);

      const recovered = await raftally(["recover", "--data", path("n1"), "--cluster-id", "new"], {}, " yes ");
      expect(recovered.exitCode).toBe(0);
      expect(recovered.out).toContain("cluster new, whose only member is n1");
      expect(recovered.out).toContain("can never join: n2");
      const again = await startAndResume(recovered.out);
      expect((await raftally(["get", "k", "--url", url()])).out).toBe("7");
      const fresh = flags("n2", 2).map((word) => word.replace(path("n2"), path("n2b")));
      const old = await start(["serve", ...fresh, "--join", peer(1), "--secret", SECRET]).ended;
      expect([old.exitCode, old.error]).toEqual([2, expect.stringMatching(/^raftally: n2 cannot join/)]);
      await stop(again);
    },
    PROCESS_MS,
  );

  it(
    "run again after an interruption finishes the recovery, with the cluster ID that the first attempt chose",
    async () => {
      const n1 = await serve("n1", "old");
      await raftally(["incr", "k", "--by", "7", "--url", url()]);
      await stop(n1);
      // As a power failure leaves it right after the decision: everything made, and nothing in its place.
      cpSync(path("n1"), path("made"), { recursive: true });
      const made = await recoverDirectory({ directory: path("made"), clusterId: "recovered-1" });
      mkdirSync(path("n1/recovered"));
      for (const part of ["log", "snapshots", "state.db", "identity.json"]) {
        renameSync(path(`made/${part}`), path(`n1/recovered/${part}`));
      }
      writeFileSync(path("n1/recovered/report.json"), JSON.stringify(made));
      cpSync(path("n1"), path("copy"), { recursive: true });

      const forPrograms = await raftally(["recover", "--data", path("copy"), "--json"]);
      expect([forPrograms.exitCode, forPrograms.error]).toEqual([0, ""]);
      expect(JSON.parse(forPrograms.out)).toMatchObject({ clusterId: "recovered-1", id: "n1", counters: 1 });
      const { exitCode, out } = await raftally(["recover", "--data", path("n1")]);
      expect([exitCode, out]).toEqual([0, expect.stringMatching(/^Finished an interrupted recovery\. /)]);
      const again = start((/Start it: {2}raftally (.*)\n/.exec(out)?.[1] ?? "").split(" "));
      await again.until(/"msg":"ready"/);
      expect((await raftally(["get", "k", "--url", url()])).out).toBe("7");
      await stop(again);
    },
    PROCESS_MS,
  );
});

describe("the serve command that restore and recover print", () => {
  const line = (peer: string, api: string): string =>
    startLines(
      { data: "d", clusterId: "c", self: { id: "n1", peer, api } },
      flagsFromAddresses({ id: "n1", peer, api }),
    ).join("\n");

  it("has --listen and --listen-peer if the node's addresses are IP addresses", () => {
    expect(line("10.0.0.1:4100", "http://10.0.0.1:4000")).toBe(
      "Start it:  raftally serve --data d --id n1 --cluster-id c --listen 10.0.0.1:4000 --listen-peer 10.0.0.1:4100",
    );
    expect(line("[::1]:4100", "http://[::1]:4000")).toContain("--listen [::1]:4000 --listen-peer [::1]:4100");
    expect(line("127.0.0.1:4100", "http://127.0.0.1:4000")).toMatch(/--cluster-id c$/);
  });

  it("has --advertise, and asks the operator to add --listen, if an address is a host name", () => {
    const named = line("n1.example:4100", "https://count.example/n1");
    expect(named).toContain(
      "--cluster-id c --advertise https://count.example/n1 --advertise-peer n1.example:4100\nAdd --listen and",
    );
    expect(named).not.toMatch(/--listen \S+:/);
    expect(line("10.0.0.1:4100", "http://n1.example:4000")).toMatch(
      /--advertise http:\/\/n1.example:4000 --listen-peer 10.0.0.1:4100\nAdd --listen to specify /,
    );
  });
});
