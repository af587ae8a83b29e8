/**
 * Follows the manual's instructions for the systemd service with real nodes that have the settings of examples/systemd.
 * Each machine is a directory and two loopback ports. systemd itself does not run.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { freePortRange, PEER_PORT_OFFSET, type Running } from "../../../chaos/index.ts";
import { listStretches } from "../../../src/store/archive/listing.ts";
import { run, start } from "../../cli/processes.ts";
import { contentsOf } from "../../store/backup-source.ts";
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
    .replaceAll("/var/lib/raftally", join(home(machine), "data"))
    .replaceAll("-o raftally", `-o ${userInfo().uid}`)
    .replaceAll("-g raftally", `-g ${userInfo().gid}`)
    .replace(/10\.0\.0\.(\d):(4[01]00)/g, (_, host: string, documented: string) => {
      return `127.0.0.1:${port + Number(host) - 1 + (documented === "4100" ? PEER_PORT_OFFSET : 0)}`;
    });
}

function url(machine: number): string {
  return localize(`http://10.0.0.${machine}:4000`, machine);
}

const PRELUDE = `umask 022
systemctl() { :; }
raftally() { "${process.execPath}" "${join(ROOT, "bin/raftally.js")}" "$@"; }
`;

function shell(script: string, machine: number): string {
  return execFileSync("sh", ["-e", "-c", PRELUDE + localize(script, machine)], {
    cwd: home(machine),
    encoding: "utf8",
  });
}

function settingsFile(machine: number): string {
  return localize("/etc/raftally.env", machine);
}

function readSettings(machine: number): Record<string, string> {
  return parseEnv(readFileSync(settingsFile(machine), "utf8")) as Record<string, string>;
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
  writeFileSync(settingsFile(machine), localize(settings, machine));
  return await startService(machine);
}

async function startService(machine: number): Promise<Running> {
  const variables = readSettings(machine);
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

it("the manual's steps make all systemd nodes switch to a new cluster secret without a restart", {
  timeout: PATIENT_MS,
}, async () => {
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

it("after a node is killed, a new machine with the manual's settings takes its place through `member replace`", {
  timeout: PATIENT_MS,
}, async () => {
  const page = "docs/operations/members.md";
  const [, failed] = await installCluster();
  const asOperator = { env: readSettings(1) };
  expect((await run(["incr", "visits", "--url", url(1)])).error).toContain("TOKEN_REQUIRED");
  expect((await run(["incr", "visits", "--url", url(1)], asOperator)).out).toBe("1\n");
  failed?.child.kill("SIGKILL");
  await failed?.ended;

  const changes = blocksOf(page).find(({ language }) => language === "ini")?.text;
  await install(REPLACEMENT, page, `${SETTINGS.replace(/^RAFTALLY_MEMBERS=.*$/m, "")}${changes}`);
  const replaced = await run(["member", "replace", "n2", "n6", "--url", url(1)], asOperator);
  expect(replaced, replaced.error).toMatchObject({ exitCode: 0 });

  const { out } = await run(["member", "list", "--url", url(1)], asOperator);
  expect(out.match(/^n\d(?= +voter.* yes )/gm)).toEqual(["n1", "n3", "n6"]);
  expect(out).not.toContain("n2");
  expect((await run(["get", "visits", "--url", url(REPLACEMENT)], asOperator)).out).toBe("1\n");
});

it("a cluster installed as in the manual gets TLS, API tokens and scheduled backups without a node restart", {
  timeout: PATIENT_MS,
}, async () => {
  const changes = blocksOf("docs/operations/install.md").find(({ language }) => language === "ini")?.text;
  await installCluster(changes);
  const settings = parseEnv(localize(SETTINGS + changes, 1)) as Record<string, string>;
  const env = { ...settings, RAFTALLY_URL: url(1).replace("http:", "https:") };
  for (const line of ["token create shop --may read,count,limit"])
    expect(await run(line.split(" "), { env })).toMatchObject({ exitCode: 0 });
  const before = await run(["doctor"], { env });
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

function findBlock(page: string, excerpt: string): string {
  const found = blocksOf(`docs/operations/${page}.md`).filter(({ text }) => text.includes(excerpt));
  expect(found).not.toEqual([]);
  return found[0]?.text ?? "";
}

it("the install page's first calls count at every node, with the token and the CA", {
  timeout: PATIENT_MS,
}, async () => {
  await installCluster(findBlock("install", "RAFTALLY_TLS_CERT"));
  shell(findBlock("install", "token create").replace("raftally doctor", "cp /etc/raftally/ca.pem ."), 1);
  for (const machine of INITIAL) {
    const call = findBlock("install", "curl -L --cacert").replace("10.0.0.1", `10.0.0.${machine}`);
    expect(JSON.parse(shell(call, 1))).toMatchObject({ key: "visits", value: machine });
  }
  const patient = `timeoutMs: ${PATIENT_MS}, urls:`;
  const program = localize(findBlock("install", "RaftallyClient"), 1).replace("urls:", patient);
  writeFileSync(
    join(home(1), "first.mjs"),
    program.replace("raftally-client", join(ROOT, "src/client/index.ts")),
  );
  expect(shell(`"${process.execPath}" first.mjs`, 1)).toBe("4\n");

  const signIn = `set -a; . /etc/raftally.env; RAFTALLY_URL=https://$RAFTALLY_LISTEN
    curl --silent --fail --cacert ca.pem -H "Authorization: Bearer $(raftally token operator)" $RAFTALLY_URL/v1/counters/visits`;
  expect(JSON.parse(shell(signIn, 1))).toMatchObject({ value: 4 });
});

function editSettings(machine: number, changes: string): void {
  const kept = readFileSync(settingsFile(machine), "utf8").replace(/^RAFTALLY_MEMBERS=.*$/gm, "");
  writeFileSync(settingsFile(machine), `${kept}\n${localize(changes, machine)}\n`);
}

it("the manual's steps restore a backup of a TLS-only cluster to three nodes, with the original's security settings", {
  timeout: 2 * PATIENT_MS,
}, async () => {
  const old = await installCluster(findBlock("install", "RAFTALLY_TLS_CERT"));
  // The doctor's exit code depends on the speed of the disk.
  shell(findBlock("install", "shop.token").replace("raftally doctor", ""), 1);
  const tokenFile = join(home(1), "shop.token");
  expect(statSync(tokenFile).mode & 0o777).toBe(0o600);
  const token = readFileSync(tokenFile, "utf8").trim();
  const urls = INITIAL.map((machine) => url(machine).replace("http:", "https:"));
  const env = { ...readSettings(1), RAFTALLY_URL: urls[0] ?? "" };
  const operator = async (line: string) => (await run([...line.split(" "), "--timeout", "1m"], { env })).out;
  const secret = /whsec_([\w+/]+)/.exec(await operator(`webhook add ${url(REPLACEMENT)}`))?.[1] ?? "";
  const folder = localize("/var/lib/raftally-backups", 1);
  const schedule = start(["backup", folder, "--every", "6h"], { env });
  await schedule.until(/verified/);
  const { index } = JSON.parse(await operator("incr visits --json"));
  const backup = join(home(1), "counts-2026-11-21.backup");
  await Promise.all([operator(`backup ${backup}`), operator("incr meanwhile")]);
  expect(readFileSync(backup).includes(secret)).toBe(true);

  const readLogEnd = (): number => listStretches(folder).at(-1)?.end.index ?? 0;
  await expect.poll(readLogEnd, { timeout: PATIENT_MS }).toBeGreaterThanOrEqual(index);
  for (const running of [...old, schedule]) running.child.kill("SIGKILL");
  await Promise.all([...old, schedule].map(({ ended }) => ended));
  const rclone = localize("/var/lib/raftally/.config/rclone", 1);
  mkdirSync(rclone, { recursive: true });
  for (const machine of INITIAL) shell(findBlock("backups", "systemctl stop"), machine);
  expect(statSync(rclone).isDirectory()).toBe(true);
  editSettings(1, findBlock("backups", "RAFTALLY_ID=r1"));
  const printed = shell(findBlock("backups", "set -a"), 1);
  const security =
    "--tls-cert /etc/raftally/n1.pem --tls-key /etc/raftally/n1.key --tls-ca /etc/raftally/ca.pem " +
    "--secret-file /etc/raftally/secret";
  expect(printed).toContain(localize(security, 1));
  expect(printed).not.toMatch(/^Warning/m);
  for (const machine of [2, 3])
    editSettings(machine, findBlock("backups", "RAFTALLY_ID=r2").replace("r2", `r${machine}`));
  await Promise.all(INITIAL.map(startService));

  const voters = async () => (await operator("member list")).match(/^r\d(?= +voter.*https:)/gm)?.sort();
  await expect.poll(voters, { timeout: PATIENT_MS }).toEqual(["r1", "r2", "r3"]);
  const early = await run(["incr", "visits", "--token", token, "--timeout", "3s"], { env });
  expect(early.error).toContain("raftally resume");
  await operator("resume --yes");
  expect(await operator(`incr visits --token ${token}`)).toBe("2\n");
  for (const [at, machine] of INITIAL.entries()) {
    const headers = { Authorization: `Bearer ${token}` };
    expect((await fetch(`${url(machine)}/v1/counters/visits`, { headers, redirect: "manual" })).status).toBe(
      400,
    );
    const plain = await fetch(`${url(machine)}/v1/counters/visits`, { redirect: "manual" });
    expect(plain.headers.get("Location")).toBe(`${urls[at]}/v1/counters/visits`);
  }

  const trial = join(directory, "trial");
  const rehearsal = `raftally restore ${backup} --data ${trial} --id t1 --cluster-id trial --without-webhooks`;
  expect(shell(rehearsal, 1)).toMatch(/^Warning[\s\S]*--tls-cert/m);
  const files = Object.keys(contentsOf(trial));
  expect(files.filter((name) => readFileSync(join(trial, name)).includes(secret))).toEqual([]);
});
