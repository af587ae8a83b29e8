/** Uses the cluster of docker-compose.yml as its users do. Started by run.ts, after the image has been built. */

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { DEMO_KEY } from "../../../src/dashboard/live/demo.ts";
import { until } from "../../support/until.ts";
import { Clients, openLocations } from "./clients.ts";
import { run } from "./programs.ts";
import { type Container, inside, mainCommand, Project, runToEnd } from "./project.ts";

const project = await Project.create();
const nodes = ["n1", "n2", "n3"].map((name) => project.container(name));
const [n1, n4, app] = [project.container("n1"), project.container("n4"), project.container("app")];
const secret = project.container("secret");
const locations = await openLocations(app);
const [host, otherContainer] = locations;

/** A failed check may wait for a timeout, so a broken cluster ends the run early. */
const FAILURES_MAX = 10;

let failures = 0;
let keys = 0;

function finish(): never {
  if (failures > 0) console.log(`${project.logs()}\n${failures} checks failed`);
  // This is the first process of its PID namespace, so its exit ends the nodes and the browsers.
  process.exit(failures > 0 ? 1 : 0);
}

/** Runs one check and prints its result. */
async function check(title: string, body: () => Promise<unknown>): Promise<void> {
  try {
    await body();
    console.log(`ok      ${title}`);
  } catch (error) {
    failures += 1;
    console.log(`FAILED  ${title}\n${error instanceof Error ? error.message : error}`);
    if (failures === FAILURES_MAX) finish();
  }
}

function newKey(): string {
  keys += 1;
  return `key${keys}`;
}

function clientsAt(targets: readonly Container[], token?: string): readonly Clients[] {
  return locations.flatMap((location) => targets.map((node) => new Clients(location, node, token)));
}

function responds(node: Container, path: string): Promise<boolean> {
  return new Clients(host, node).curl(path).then(Boolean, () => false);
}

/** Waits until all `members` are ready, and returns the leader. */
async function waitForLeader(members: readonly Container[]): Promise<Container> {
  for (const node of members) await until(() => responds(node, "/readyz"), `${node.name} is ready`);
  return until(async () => {
    for (const node of members) if (await responds(node, "/readyz?leader")) return node;
    return undefined;
  }, "a leader is elected");
}

/** Runs the command line in a node's container, where the secret gives it the operator's permissions. */
function operate(...args: readonly string[]): Promise<string> {
  return run(inside(n1, [...n1.image.Entrypoint, ...args]));
}

async function expectVerdict(page: Page, pattern: RegExp): Promise<void> {
  const verdict = page.locator("#verdict");
  await verdict
    .filter({ hasText: pattern })
    .waitFor()
    .catch(async () =>
      assert.fail(`expected ${pattern}, but the dashboard shows: ${await verdict.textContent()}`),
    );
}

/** Clicks the dashboard's increment button, and expects the demo counter to grow by one. */
async function expectClickCounts(clients: Clients, page: Page): Promise<void> {
  const before = Number(await clients.redis("GET", DEMO_KEY));
  await page.locator(".counter-one").click();
  await until(
    async () => Number(await clients.redis("GET", DEMO_KEY)) === before + 1,
    "the click is counted",
  );
}

async function checkEveryClient(access: string, token?: string): Promise<void> {
  for (const clients of clientsAt(nodes, token)) {
    const title = `${access}, ${clients.name}`;
    for (const [name, increment] of Object.entries(clients.incrementers))
      await check(`${title}: ${name} increments`, async () => assert.equal(await increment(newKey()), "1"));
    await check(`${title}: member list`, async () => {
      assert.match(await clients.cli("member", "list"), /^n1 .*^n2 .*^n3 /ms);
    });
    await check(`${title}: status`, async () => {
      const status = await clients.cli("status");
      const roles = [...status.matchAll(/^n\d +(\w+)/gm)].map(([, role]) => role);
      assert.deepEqual(roles.sort(), ["follower", "follower", "leader"], status);
    });
    await check(`${title}: doctor`, () => clients.cli("doctor"));
    await check(`${title}: dashboard`, async () => {
      await using page = await clients.dashboard();
      await expectVerdict(page, /3 of 3 nodes, n\d leads/);
      await expectClickCounts(clients, page);
    });
  }
}

async function checkRefusals(): Promise<void> {
  const key = newKey();
  for (const clients of clientsAt(nodes)) {
    await check(`without the required token, ${clients.name}: every client is refused`, async () => {
      for (const increment of Object.values(clients.incrementers))
        await assert.rejects(increment(key), /TOKEN_REQUIRED|NOAUTH|requires a token/);
      await using page = await clients.dashboard();
      await page.getByLabel("Token", { exact: true }).waitFor();
    });
  }
}

/** Increments over Redis connections without a pause, and expects consecutive values. */
async function incrementUntil(clients: Clients, key: string, done: AbortSignal): Promise<void> {
  for (let last = 0; !done.aborted; last += 200) {
    const values = await clients.redis("-r", "200", "-i", "0.005", "INCR", key);
    assert.deepEqual(
      values.split("\n"),
      Array.from({ length: 200 }, (_, index) => String(last + index + 1)),
    );
  }
}

async function checkLeaderKill(access: string, token?: string): Promise<void> {
  const leader = await waitForLeader(nodes);
  const survivors = nodes.filter((node) => node !== leader);
  const done = new AbortController();
  const sessions = [];
  for (const clients of clientsAt(survivors, token)) {
    const title = `${access}, leader killed, ${clients.name}`;
    const page = await clients.dashboard();
    const key = newKey();
    const stream = check(`${title}: a stream of INCR counts each once`, () =>
      incrementUntil(clients, key, done.signal),
    );
    await until(async () => (await clients.redis("GET", key)) !== "", "the stream has started");
    sessions.push({ clients, title, page, stream });
  }

  await project.stop(leader, "SIGKILL");
  // These start together, while the survivors still take the dead node for the leader.
  const writes = sessions.flatMap(({ clients, title }) =>
    Object.entries(clients.incrementers).map(([name, increment]) =>
      check(`${title}: ${name} increments`, async () => assert.equal(await increment(newKey()), "1")),
    ),
  );
  await Promise.all(writes);
  done.abort();
  for (const { clients, title, page, stream } of sessions) {
    await stream;
    await check(`${title}: the open dashboard shows the new leader`, async () => {
      await expectVerdict(page, new RegExp(`2 of 3 nodes, (?!${leader.name})n\\d leads`));
      await expectClickCounts(clients, page);
    });
    await page.close();
    await check(`${title}: doctor reports the dead node`, () =>
      assert.rejects(clients.cli("doctor"), new RegExp(`\\n.*\\b${leader.name}\\b`)),
    );
  }

  await project.start(leader);
  await waitForLeader(nodes);
}

async function checkApplication(access: string, token?: string): Promise<void> {
  const environment = {
    ...app.service.environment,
    ...(token === undefined ? {} : { RAFTALLY_TOKEN: token }),
  };
  const container = { ...app, service: { ...app.service, environment } };
  await check(`${access}: the service "app" counts, and its REDIS_URL works`, async () => {
    const value = await run(inside(container, mainCommand(container)));
    const url = new URL(app.service.environment["REDIS_URL"] ?? "");
    if (token !== undefined) Object.assign(url, { username: "default", password: token });
    const redis = [...otherContainer.prefix, "redis-cli", "-u", url.href];
    assert.equal(await run([...redis, "INCR", "visits"]), String(Number(value) + 1));
  });
}

/** Reads the file that a node is configured to read, as the node's user. */
function readSecret(node: Container): Promise<string> {
  return run(inside(node, ["sh", "-c", 'cat "$RAFTALLY_SECRET_FILE"']));
}

async function checkSecret(): Promise<void> {
  await check('the service "secret" generates 24 random bytes, and prints nothing', async () => {
    assert.equal(await runToEnd(secret), "");
    const first = await readSecret(n1);
    assert.match(first, /^[\da-f]{48}$/);
    await run(inside(secret, ["rm", "/secret/secret"]));
    await runToEnd(secret);
    assert.notEqual(await readSecret(n1), first);
  });
  await check("a given secret replaces the generated one, and stays if it is not given again", async () => {
    const given = `a "given" $ecret with 'quotes' and \\n`;
    await runToEnd(secret, { RAFTALLY_SECRET: given });
    assert.equal(await readSecret(n1), given);
    await runToEnd(secret);
    assert.equal(await readSecret(n1), given);
    await run(inside(secret, ["rm", "/secret/secret"]));
  });
  await check(
    "a rerun keeps the generated secret, which every node can read and none can change",
    async () => {
      await runToEnd(secret);
      const generated = await readSecret(n1);
      await runToEnd(secret);
      for (const node of [...nodes, n4]) assert.equal(await readSecret(node), generated);
      assert.equal(await run(inside(n1, ["stat", "--format=%U %a", "/secret/secret"])), "node 600");
      await assert.rejects(run(inside(n1, ["touch", "/secret/secret"])), /Read-only/);
    },
  );
}

async function checkOpenAccessLimits(): Promise<void> {
  for (const clients of clientsAt([n1])) {
    await check(`open access, ${clients.name}: a backup and a rebound host name need a token`, async () => {
      await assert.rejects(clients.curl("/v1/backup"), /TOKEN_REQUIRED/);
      await assert.rejects(clients.curl("/v1/counters", "--header", "Host: rebound.test"), /TOKEN_REQUIRED/);
      await clients.curl("/v1/counters", "--header", "Host: raftally:4000");
    });
  }
  await check("the token from the compose file's first comment downloads a backup", async () => {
    const token = await operate("token", "create", "backup", "--may", "operate");
    await new Clients(host, n1, token).curl("/v1/backup", "--output", "/dev/null");
  });
}

try {
  await checkSecret();
  for (const node of nodes) await project.start(node);
  await waitForLeader(nodes);
  for (const node of nodes) {
    await check(`${node.name} passes the image's health check, as the user "node"`, async () => {
      assert.equal(await run(inside(node, node.image.Healthcheck.Test.slice(1))), "ok");
      assert.equal(await run(inside(node, ["stat", "--format=%U", "/data/identity.json"])), "node");
    });
  }
  await checkOpenAccessLimits();
  await checkApplication("open access");
  await checkEveryClient("open access");
  await checkLeaderKill("open access");

  const token = await operate("token", "create", "tester", "--may", "read,write,operate");
  await operate("access", "require");
  for (const node of nodes)
    await until(async () => !(await responds(node, "/v1/counters")), `${node.name} requires a token`);
  await checkRefusals();
  await checkApplication("with a token", token);
  await checkEveryClient("with a token", token);
  await checkLeaderKill("with a token", token);

  await check("all nodes stop gracefully, and their volumes keep the counters", async () => {
    const before = await operate("get", "visits");
    for (const node of nodes) assert.equal(await project.stop(node), 0);
    for (const node of nodes) await project.start(node);
    await waitForLeader(nodes);
    assert.equal(await operate("get", "visits"), before);
  });
  await check("n4 joins and counts, and another container removes it through a follower", async () => {
    await project.start(n4);
    const leader = await waitForLeader([...nodes, n4]);
    for (const clients of clientsAt([n4], token)) assert.equal(await clients.redis("INCR", newKey()), "1");
    const follower = new Clients(otherContainer, nodes.find((node) => node !== leader) ?? n1, token);
    await until(async () => /^n4 +voter/m.test(await follower.cli("member", "list")), "n4 is a voter");
    await follower.cli("member", "remove", "n4");
    assert.doesNotMatch(await follower.cli("member", "list"), /^n4 +voter/m);
  });
} catch (error) {
  failures += 1;
  console.log(error);
}

finish();
