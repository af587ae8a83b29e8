/**
 * Follows the manual's instructions for the systemd service with real nodes that have the settings of examples/systemd.
 * Each machine is a directory and two loopback ports. systemd itself does not run.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { freePortRange, PEER_PORT_OFFSET, type Running } from "../../../chaos/index.ts";
import { run, start } from "../../cli/processes.ts";
import { Authority } from "../../support/certificates.ts";
import { blocksOf, ROOT } from "../docs/blocks.ts";
import { expectRotation } from "./rotation.ts";

const PATIENT_MS = 180_000;
const SETTINGS = readFileSync(join(ROOT, "examples/systemd/raftally.env"), "utf8");
/** Machine N has the address 10.0.0.N in the manual. */
const INITIAL: readonly number[] = [1, 2, 3];
const REPLACEMENT = 6;
const AUTHORITY = new Authority();

let directory = "";
let port = 0;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-service-"));
  onTestFinished(() => rmSync(directory, { recursive: true, maxRetries: 5 }));
  port = await freePortRange(REPLACEMENT);
});

function home(machine: number): string {
  return join(directory, String(machine));
}

/** Replaces the addresses, paths and group of the manual with those of this test. */
function localize(text: string, machine: number): string {
  return text
    .replaceAll("/etc/raftally", join(home(machine), "etc"))
    .replaceAll("-g raftally", `-g ${userInfo().gid}`)
    .replace(/10\.0\.0\.(\d):(4[01]00)/g, (_, host: string, documented: string) => {
      return `127.0.0.1:${port + Number(host) - 1 + (documented === "4100" ? PEER_PORT_OFFSET : 0)}`;
    });
}

function url(machine: number): string {
  return localize(`http://10.0.0.${machine}:4000`, machine);
}

function shell(script: string, machine: number): void {
  execFileSync("sh", ["-e", "-c", localize(script, machine)], { cwd: home(machine) });
}

/** Installs the secret with the commands of a page, and starts a node with the given contents of raftally.env. */
async function install(machine: number, page: string, settings: string): Promise<Running> {
  mkdirSync(home(machine));
  writeFileSync(join(home(machine), "secret"), "the first secret of the cluster\n");
  const lines = blocksOf(page).flatMap(({ text }) => text.split("\n"));
  shell(lines.filter((line) => /^install .*-g raftally .*\/etc\/raftally/.test(line)).join("\n"), machine);
  const { cert, key } = AUTHORITY.issue();
  for (const [name, text] of Object.entries({ "n1.pem": cert, "n1.key": key, "ca.pem": AUTHORITY.cert }))
    writeFileSync(join(home(machine), "etc", name), text);
  const variables = parseEnv(localize(settings, machine)) as Record<string, string>;
  const env = { ...variables, RAFTALLY_DATA: join(home(machine), "data"), RAFTALLY_LISTEN_REDIS: "off" };
  const node = start(["serve"], { env });
  await node.until(/"msg":"ready"/);
  return node;
}

function installCluster(changes = ""): Promise<readonly Running[]> {
  return Promise.all(
    INITIAL.map((machine) => {
      const settings = SETTINGS.replace("RAFTALLY_ID=n1", `RAFTALLY_ID=n${machine}`).replace(
        /^(RAFTALLY_LISTEN\w*)=10\.0\.0\.1/gm,
        `$1=10.0.0.${machine}`,
      );
      return install(machine, "docs/operations/install.md", settings + changes);
    }),
  );
}

it("rotates the secret without restarting a node", { timeout: PATIENT_MS }, async () => {
  const nodes = await installCluster();
  for (const machine of INITIAL)
    writeFileSync(join(home(machine), "new-secret"), "the second secret of the cluster\n");
  await expectRotation({
    nodes,
    urls: INITIAL.map(url),
    secretFile: localize("/etc/raftally/secret", 1),
    commands: /\/etc\/raftally\//,
    runStep: (script) => {
      for (const machine of INITIAL) shell(script, machine);
    },
  });
});

it("replaces a failed machine with the settings that members.md shows", { timeout: PATIENT_MS }, async () => {
  const page = "docs/operations/members.md";
  const [, failed] = await installCluster();
  expect((await run(["incr", "visits", "--url", url(1)])).out).toBe("1\n");
  failed?.child.kill("SIGKILL");
  await failed?.ended;

  const changes = blocksOf(page).find(({ language }) => language === "ini")?.text;
  await install(REPLACEMENT, page, `${SETTINGS.replace(/^RAFTALLY_MEMBERS=.*$/m, "")}${changes}`);
  const replaced = await run(["member", "replace", "n2", "n6", "--url", url(1)]);
  expect(replaced, replaced.error).toMatchObject({ exitCode: 0 });

  const { out } = await run(["member", "list", "--url", url(1)]);
  expect(out.match(/^n\d(?= +voter.* yes )/gm)).toEqual(["n1", "n3", "n6"]);
  expect(out).not.toContain("n2");
  expect((await run(["get", "visits", "--url", url(REPLACEMENT)])).out).toBe("1\n");
});

it("starts with TLS, tokens and scheduled backups, without a restart", { timeout: PATIENT_MS }, async () => {
  const changes = blocksOf("docs/operations/install.md").find(({ language }) => language === "ini")?.text;
  await installCluster(changes);
  const settings = parseEnv(localize(SETTINGS + changes, 1)) as Record<string, string>;
  const env = { ...settings, RAFTALLY_URL: url(1).replace("http:", "https:") };
  for (const line of ["access require", "token create shop --may read,count,limit"])
    expect(await run(line.split(" "), { env })).toMatchObject({ exitCode: 0 });
  const before = await run(["doctor", "--url", url(1)], { env });
  expect(before.out).toMatch(/^Asked 3 nodes[\s\S]*No backups are scheduled/);
  expect(before.out).not.toMatch(/does not (?:answer|respond)|silent/);

  const unit = readFileSync(join(ROOT, "examples/systemd/raftally-backup.service"), "utf8");
  const line = /^ExecStart=\S+ (.*)/m.exec(unit)?.[1] ?? "";
  const local = line.replace("/var/lib", directory).replace(/\$\{(\w+)\}/, (_, name) => settings[name] ?? "");
  start(local.split(" "), { env: settings });
  const isScheduled = async () =>
    /^Asked 3 nodes(?![\s\S]*No backups)/.test((await run(["doctor"], { env })).out);
  await expect.poll(isScheduled, { timeout: PATIENT_MS }).toBe(true);
});
