/** Runs the manual's billing scripts against a node, and makes them fail. Like a scheduler, the tests set no shell options. */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, type TestContext } from "vitest";
import { requires } from "../../support/capability.ts";
import { findBlock, ROOT } from "./blocks.ts";
import { Scene } from "./scene.ts";
import type { Printed } from "./tools.ts";

/** The block's last line only prints the result. */
const JOB = findBlock("docs/how-to/paid-api.md", "invoice-job.sh").replace(/ > invoices.jsonl\n.*/, "");
const CSV_JOB = findBlock("docs/how-to/billing.md", "csv-job.sh").replace("usage tokens", "usage spend");
const COPY = findBlock("docs/how-to/close-an-account.md", "events.jsonl");
const ERASE = findBlock("docs/how-to/close-an-account.md", "raftally erase");
const CHECKPOINT = "2026-02-01T00:00:00.000Z\n";

function open(context: TestContext): Promise<Scene> {
  requires(context, "curl", "jq");
  return Scene.open(1);
}

function run(scene: Scene, script: string): Promise<Printed> {
  return scene.shell(`set +e +o pipefail\n${script}`);
}

/** Runs commands that must succeed, and returns their output. */
async function prepare(scene: Scene, script: string): Promise<string> {
  const { exitCode, out, all } = await scene.shell(script);
  expect(exitCode, all).toBe(0);
  return out.trim();
}

/** The scene has reserved this port for a second node, which is not running. */
function atDeadNode(script: string): string {
  return script.replaceAll(":4000", ":4001");
}

function readCheckpoint(scene: Scene): string {
  return readFileSync(join(scene.directory, "checkpoint"), "utf8");
}

function record(policy: string, events: readonly object[]): string {
  const body = JSON.stringify({ events: events.map((event) => ({ policy, ...event })) });
  return `curl -fL -o /dev/null --json '${body}' http://127.0.0.1:4000/v1/usage`;
}

describe("the invoice job", { timeout: 180_000 }, () => {
  it("fails and keeps its checkpoint without a token or a node, and then gets each month once", async (context) => {
    const scene = await open(context);
    // A page has 50 rows.
    const events = Array.from({ length: 60 }, (_, n) => ({
      subject: `c${n}`,
      event: "e",
      at: "2026-02-10T09:00:00Z",
    }));
    const token = await prepare(
      scene,
      `raftally policy set spend --max 100 --per month >&2
      ${record("spend", events)} >&2
      raftally policy update spend --late-events 3d --yes >&2
      ${/^raftally token create invoices.*/m.exec(findBlock("docs/how-to/paid-api.md", "token create"))?.[0]}
      raftally access require >&2`,
    );
    const job = `export RAFTALLY_TOKEN=${token}\n${JOB}`;
    writeFileSync(join(scene.directory, "checkpoint"), CHECKPOINT);
    const failures = [
      { script: JOB, exitCode: 22 },
      { script: atDeadNode(job), exitCode: 7 },
      { script: job.replace("&cursor=", "&cursor=damaged"), exitCode: 22 },
      {
        script: `mkdir checkpoint.new; trap 'rmdir checkpoint.new' EXIT\n${job}`,
        exitCode: expect.toBeOneOf([1, 2]),
      },
    ];
    for (const { script, exitCode } of failures) {
      expect(await run(scene, script), script).toMatchObject({ exitCode });
      expect(readCheckpoint(scene)).toBe(CHECKPOINT);
    }

    const first = await run(scene, job);
    expect(first.exitCode).toBe(0);
    expect(first.out.match(/spend:c\d+:2026-02/g)?.sort()).toEqual(
      events.map(({ subject }) => `spend:${subject}:2026-02`).sort(),
    );
    const second = await run(scene, job);
    expect([second.exitCode, second.out.trim()]).toEqual([0, ""]);
  });

  it("skips the imported months that the previous system has invoiced", async (context) => {
    const scene = await open(context);
    const events = ["01-31", "02-01"].map((day) => ({
      subject: "acme",
      event: day,
      at: `2026-${day}T09:00:00Z`,
    }));
    await prepare(
      scene,
      `raftally policy set spend --max 100 --per month
      ${record("spend", events)}
      raftally policy update spend --late-events 3d --yes`,
    );
    expect(JSON.parse(await prepare(scene, JOB))).toMatchObject({
      id: expect.any(String),
      key: "spend:acme:2026-02",
    });
  });

  it("fails if a month has expired, and continues from the checkpoint that it names", async (context) => {
    const scene = await open(context);
    await prepare(
      scene,
      `raftally policy set spend --max 100 --per month
      ${record("spend", [{ subject: "acme", event: "e", at: "2026-02-10T09:00:00Z" }])}
      raftally policy update spend --late-events 3d --expires 40d --yes
      raftally policy apply-expiry spend --yes`,
    );
    const { exitCode, error } = await run(scene, JOB);
    expect([exitCode, existsSync(join(scene.directory, "checkpoint"))]).toEqual([1, false]);
    writeFileSync(join(scene.directory, "checkpoint"), /\d{4}-\S+Z/.exec(error)?.[0] ?? "");
    expect(await run(scene, JOB)).toMatchObject({ exitCode: 0 });
  });

  it.for([
    ["with curl", JOB],
    ["with raftally usage", `${CSV_JOB}\nstatus=$?; cat invoices-*.csv; rm invoices-*.csv; (exit $status)`],
  ] as const)(
    "%s writes its rows, stores its checkpoint, and then fails once for a counter on no invoice",
    async ([, job], context) => {
      const scene = await open(context);
      const at = "2026-02-10T09:00:00Z";
      await prepare(
        scene,
        `raftally policy set spend --max 100 --per month
      ${record("spend", [{ subject: "globex", event: "e", at }])}
      raftally incr spend:acme --per month --anchor 2026-01-05 --at ${at}
      raftally policy update spend --late-events 3d --yes`,
      );
      writeFileSync(join(scene.directory, "checkpoint"), CHECKPOINT);
      expect(await run(scene, job.replace("spend", "missing"))).not.toMatchObject({ exitCode: 0 });
      expect(readCheckpoint(scene)).toBe(CHECKPOINT);

      expect(await run(scene, job)).toMatchObject({
        exitCode: 1,
        out: expect.stringContaining("spend:globex:2026-02"),
        error: expect.stringContaining("spend:acme:2026-02@05T000000"),
      });
      expect(await run(scene, job)).toMatchObject({
        exitCode: 0,
        all: expect.not.stringContaining("spend:"),
      });
    },
  );

  it("accepts the README's policy, and fails if the policy never closes", async (context) => {
    const scene = await open(context);
    await prepare(scene, "raftally policy set spend --max 100 --per month");
    expect(await run(scene, JOB)).toMatchObject({ exitCode: 22 });
    expect(existsSync(join(scene.directory, "checkpoint"))).toBe(false);

    await prepare(scene, `raftally policy delete spend --yes\n${findBlock("README.md", "policy set spend")}`);
    expect(await run(scene, JOB)).toMatchObject({ exitCode: 0 });
    expect(Date.parse(readCheckpoint(scene).trim())).toBeGreaterThan(Date.parse(CHECKPOINT.trim()));
  });
});

it("closing an account stops at a failed command, and leaves the invoice job's checkpoint alone", {
  timeout: 180_000,
}, async (context) => {
  const scene = await open(context);
  await prepare(scene, findBlock("docs/how-to/close-an-account.md", "policy set"));
  writeFileSync(join(scene.directory, "checkpoint"), CHECKPOINT);
  for (const command of ["export", "events"])
    expect(await run(scene, COPY.replace(`raftally ${command}`, "false")), command).toMatchObject({
      exitCode: 1,
    });
  expect(await run(scene, atDeadNode(ERASE))).toMatchObject({ exitCode: 7 });
  expect(await prepare(scene, "raftally get tokens:cus_42:2026-02")).toBe("400");

  const token = await prepare(
    scene,
    "raftally token create staff --may read,write,customers\nraftally access require >&2",
  );
  expect(await run(scene, `export RAFTALLY_TOKEN=${token}\n${ERASE}`)).toMatchObject({ exitCode: 0 });
  const list = await prepare(
    scene,
    `curl -f -H 'Authorization: Bearer ${token}' http://127.0.0.1:4000/v1/counters`,
  );
  expect(JSON.parse(list)).toMatchObject({ counters: [] });
  expect(readCheckpoint(scene)).toBe(CHECKPOINT);
});

const SECRET = "export RAFTALLY_SECRET='the secret of the restored cluster'";
/** The operator's shell for the cluster that {@link restore} starts. */
const RESTORED = `${SECRET} RAFTALLY_URL=http://127.0.0.1:4001`;

/** Restores counts.backup, and starts its paused cluster. */
async function restore(scene: Scene): Promise<void> {
  const node =
    "--data restored --id r1 --cluster-id shop-2 --listen 127.0.0.1:4001 --listen-peer 127.0.0.1:4101";
  await prepare(scene, `raftally restore counts.backup ${node}`);
  await scene.begin(
    `${SECRET}\nraftally serve ${node} --listen-redis off`,
    /r1 (?:leads|is the leader)|"event":"leader"/,
  );
}

it("after a restore, the manual's commands free an ended call's slot, and keep the subject's seat", {
  timeout: 180_000,
}, async (context) => {
  const scene = await open(context);
  await prepare(
    scene,
    `raftally policy set jobs --max 2 --algorithm concurrent
    raftally limit jobs acme --event ended --hold 1h
    raftally limit jobs acme --event seat --hold forever
    raftally backup counts.backup`,
  );
  await restore(scene);
  const page = readFileSync(join(ROOT, "docs/operations/backups.md"), "utf8");
  const [list, release] = (page.match(/(?<=`)raftally \w+ POLICY[^`]+/g) ?? []).map(
    (line) =>
      `${RESTORED}\n${line.replace("POLICY", "jobs").replace("SUBJECT", "acme").replace("ID", "ended")}`,
  );
  const listHolds = async () => (await prepare(scene, list ?? "")).match(/ended|seat/g)?.sort();
  expect(await listHolds()).toEqual(["ended", "seat"]);
  await prepare(scene, release ?? "");
  expect(await listHolds()).toEqual(["seat"]);
});

it("after a restore, the import repairs the usage exactly, and fails for a missing event of a closed period", {
  timeout: 180_000,
}, async (context) => {
  const scene = await open(context);
  const events = [400, 70, 5].map((by, n) => ({
    subject: "acme",
    event: `e${n}`,
    by,
    at: "2026-02-10T09:00:00Z",
  }));
  const rows = events.map(({ event, subject, at, by }) => `${event},${subject},${at},${by}\n`);
  const file = join(scene.directory, "events.csv");
  writeFileSync(file, `event_id,customer,timestamp,tokens\n${rows.join("")}`);
  const readRow = (port: number): Promise<string> =>
    prepare(
      scene,
      `${port === 4001 ? RESTORED : ""}
      curl -f -H "Authorization: Bearer $(raftally token operator)" \\
        'http://127.0.0.1:${port}/v1/usage?policy=tokens&at=2026-02-11T00:00:00Z' | jq -c .usage`,
    );
  await prepare(
    scene,
    `raftally policy set tokens --max 450 --per month
    ${record("tokens", events.slice(0, 1))}
    raftally backup counts.backup
    ${record("tokens", events.slice(1))}`,
  );
  await restore(scene);
  expect(JSON.parse(await readRow(4001))).toMatchObject([{ used: 400, overage: 0 }]);

  const repair = `${RESTORED}\n${findBlock("docs/operations/backups.md", "--usage")}`;
  await prepare(scene, repair);
  expect(JSON.parse(await readRow(4001))).toMatchObject([{ used: 475, overage: 25 }]);
  expect(await readRow(4001)).toBe(await readRow(4000));

  await prepare(scene, `${RESTORED}\nraftally policy update tokens --late-events 3d --yes`);
  await prepare(scene, repair);
  const now = new Date().toISOString();
  writeFileSync(file, `e3,acme,2026-02-10T09:00:00Z,9\ne4,acme,${now},8\n`, { flag: "a" });
  expect(await run(scene, repair)).toMatchObject({ exitCode: 1 });
  expect(
    await prepare(scene, `${repair} --skip-bad-rows >&2\nraftally get tokens:acme:${now.slice(0, 7)}`),
  ).toBe("8");
  expect(JSON.parse(await readRow(4001))).toMatchObject([{ used: 475, closed: true }]);
});
