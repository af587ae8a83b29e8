/** Other users of the machine cannot read counters or secrets, whatever the umask of the process. */

import { execFileSync } from "node:child_process";
import {
  chmodSync,
  cpSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { freePortRange, type StartOptions } from "../../../chaos/index.ts";
import { run, start } from "../../cli/processes.ts";
import { ROOT } from "../../support/build-once.ts";
import { requires } from "../../support/capability.ts";

const underUmask = (mask: string): StartOptions => ({
  under: ["sh", "-c", `umask ${mask}; exec "$@"`, "sh"],
});

function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "raftally-modes-"));
  onTestFinished(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  return folder;
}

/** Everything below `folder` that has one of the mode bits in `mask`, except symbolic links. */
function namesWith(folder: string, mask: number): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => {
    const stats = lstatSync(join(folder, name), { throwIfNoEntry: false });
    return stats !== undefined && !stats.isSymbolicLink() && (stats.mode & mask) !== 0;
  });
}

/** Starts a node, increments a counter, and takes a backup, which leaves a snapshot. */
async function serve(
  folder: string,
  { flags = [], backup, options }: { flags?: readonly string[]; backup: string; options: StartOptions },
): Promise<{ readonly url: string; kill(): Promise<unknown> }> {
  const port = await freePortRange(2);
  const url = `http://127.0.0.1:${port}`;
  const listen = ["--listen", `127.0.0.1:${port}`, "--listen-peer", `127.0.0.1:${port + 100}`];
  const own = ["--id", "n1", "--cluster-id", "c", "--data", join(folder, "n1")];
  const node = start(["serve", ...own, ...listen, ...flags], options);
  await node.until(/"msg":"ready"/);
  expect((await run(["incr", "k", "--url", url])).exitCode).toBe(0);
  expect((await run(["backup", join(folder, backup), "--url", url], options)).exitCode).toBe(0);
  const kill = (): Promise<unknown> => {
    node.child.kill("SIGKILL");
    return node.ended;
  };
  return { url, kill };
}

describe("the file permissions that a node and the CLI set", { timeout: 180_000 }, () => {
  it("deny other users access to a new, restored or recovered data directory, a backup and an export, even with umask 000", async () => {
    const folder = makeFolder();
    const options = underUmask("000");
    const node = await serve(folder, { flags: ["--new-cluster"], backup: "backup", options });
    const succeeds = async (...argv: string[]): Promise<void> => {
      const { exitCode, error } = await run(argv, options);
      expect(exitCode, error).toBe(0);
      expect(namesWith(folder, 0o007), argv[0]).toEqual([]);
    };
    expect(namesWith(folder, 0o400)).toEqual(expect.arrayContaining(["n1/state.db-wal", "n1/state.db-shm"]));
    await succeeds("export", join(folder, "counters.csv"), "--url", node.url);
    await node.kill();
    const restored = ["--data", join(folder, "restored"), "--id", "n1", "--cluster-id", "d"];
    const addresses = ["--advertise", "http://127.0.0.1:1", "--advertise-peer", "127.0.0.1:2"];
    await succeeds("restore", join(folder, "backup"), ...restored, ...addresses);
    await succeeds("recover", "--data", join(folder, "n1"), "--cluster-id", "e", "--yes-lose-data");
  });

  it("deny other users access to a world-readable data directory once its node starts, and leave a symbolic link's target unchanged", async () => {
    const [folder, outside] = [makeFolder(), join(makeFolder(), "public")];
    const options = underUmask("022");
    await (await serve(folder, { flags: ["--new-cluster"], backup: "first", options })).kill();
    const exposed = namesWith(folder, 0o400).filter((name) => name.startsWith("n1"));
    expect(exposed).toContainEqual(expect.stringMatching(/^n1\/snapshots\/.*\.db$/));
    for (const name of exposed) chmodSync(join(folder, name), 0o755);
    writeFileSync(outside, "");
    chmodSync(outside, 0o644);
    symlinkSync(outside, join(folder, "n1", "link"));
    await (await serve(folder, { backup: "second", options })).kill();
    expect(namesWith(folder, 0o007)).toEqual([]);
    expect(lstatSync(join(folder, "n1", "state.db")).mode & 0o777).toBe(0o750);
    expect(lstatSync(outside).mode & 0o777).toBe(0o644);
  });

  it("deny the group access too if the process runs with umask 077", async () => {
    const folder = makeFolder();
    await (
      await serve(folder, { flags: ["--new-cluster"], backup: "backup", options: underUmask("077") })
    ).kill();
    expect(namesWith(folder, 0o077)).toEqual([]);
  });
});

describe("the dashboard that one user has built in a clone", { timeout: 300_000 }, () => {
  /** The user whose folder contains `path`, or root. Only that user is sure to reach the packages, because a home may be private. */
  function findOwner(path: string): number {
    return statSync(path).uid || (path === "/" ? 0 : findOwner(dirname(path)));
  }

  /** Without its capabilities, root too has only the permissions of other users on files that it does not own. */
  function asUser(uid: number): StartOptions {
    return { under: ["setpriv", `--reuid=${uid}`, "--inh-caps=-all", "--bounding-set=-all"] };
  }

  async function openPage(clone: string, options: StartOptions) {
    const port = await freePortRange(1);
    const executable = join(clone, "bin/raftally.js");
    const node = start(["dev", "--port", String(port)], { ...options, executable });
    await node.until(new RegExp(`http://127.0.0.1:${port}`));
    const response = await fetch(`http://127.0.0.1:${port}`, { headers: { Accept: "text/html" } });
    const hasPage = (await response.text()).includes("<title>");
    node.child.kill();
    await node.ended;
    return { status: response.status, hasPage, hasWarned: node.text().includes("EACCES") };
  }

  it.for([
    { mask: "022", modes: [0o755, 0o644], hasPage: true, result: "serves it" },
    { mask: "077", modes: [0o700, 0o600], hasPage: false, result: "starts with a warning" },
  ])(
    "follows the umask $mask, and another user's node $result",
    async ({ mask, modes, hasPage }, context) => {
      requires(context, "root");
      const clone = makeFolder();
      for (const name of ["bin", "src", "package.json", "vite.config.ts", "tsconfig.base.json"])
        cpSync(join(ROOT, name), join(clone, name), { recursive: true });
      symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
      expect(await openPage(clone, underUmask(mask))).toEqual({
        status: 200,
        hasPage: true,
        hasWarned: false,
      });
      const dist = join(clone, "dist");
      const found = ["", ...namesWith(dist, 0o777)].map((name) => lstatSync(join(dist, name)).mode & 0o777);
      expect(new Set(found)).toEqual(new Set(modes));
      const reader = findOwner(ROOT);
      execFileSync("chown", ["-R", `${reader}`, clone]);
      execFileSync("chown", ["-R", `${reader + 1}:${reader + 1}`, dist]);
      expect(await openPage(clone, asUser(reader))).toEqual({ status: 200, hasPage, hasWarned: !hasPage });
    },
  );
});
