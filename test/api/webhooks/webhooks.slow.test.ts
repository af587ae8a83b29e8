/** The sender beside the real API and state machine, with waits of milliseconds. The time starts on 10 March 2030. */

import { Webhook } from "standardwebhooks";
import { expect, it, onTestFinished, vi } from "vitest";
import { WebhookSender } from "../../../src/api/index.ts";
import { defined } from "../../../src/base/index.ts";
import { InvalidWebhook, verifyWebhook } from "../../../src/client/index.ts";
import {
  Delivery,
  findLagMs,
  PARKED_MAX,
  parseWebhooks,
  readUndelivered,
  type StoredWebhook,
  WEBHOOKS_MAX,
} from "../../../src/node/service/index.ts";
import { raftally } from "../../cli/terminal.ts";
import { type MemoryCluster, memoryCluster } from "../../client/memory-cluster.ts";
import { until as untilFound } from "../../support/until.ts";
import { Receiver } from "../../support/webhook-receiver.ts";
import { OPERATOR } from "../kits/kit.ts";
import { storeShortExpiry } from "../kits/limit-kit.ts";

const until = (look: () => boolean | Promise<boolean>) => untilFound(look, String(look));
const at = (day: string): string => `2030-${day}T00:00:00.000Z`;

async function readStored({ service }: MemoryCluster): Promise<StoredWebhook> {
  const read = await service.read({ kind: "settings" }, "stale");
  const [stored] =
    read.kind === "answer" && read.answer.kind === "settings" ? parseWebhooks(read.answer.settings) : [];
  return defined(stored, "test: there is a webhook");
}

async function start(policy: object = {}, tickMs = 2) {
  const cluster = memoryCluster();
  const { client, service } = cluster;
  service.onEntry = () => queueMicrotask(() => service.cluster.publish());
  await client.policies.put("tokens", {
    max: 100,
    per: "month",
    lateEvents: "3d",
    notifyAt: [80],
    ...policy,
  });
  const errors: unknown[] = [];
  const startSender = () => new WebhookSender(service, (error) => errors.push(error), tickMs);
  let sender = startSender();
  onTestFinished(() => {
    sender.close();
    expect(errors).toEqual([]);
  });
  let events = 0;
  return {
    cluster,
    client,
    async add(options = {}) {
      const receiver = await Receiver.start();
      receiver.secret = (await client.webhooks.add(receiver.url, options)).secret;
      return receiver;
    },
    use: (subject: string, by: number, others = {}) =>
      client.usage.record({ policy: "tokens", subject, by, event: `e${++events}`, ...others }),
    async pass(day: string) {
      service.time = Date.parse(at(day));
      await client.increment("tick");
    },
    async resetClock(day: string) {
      service.time = Date.parse(at(day));
      await service.write({ operation: { kind: "resetClock" } });
    },
    async status(name = "default") {
      return (await client.webhooks.list()).find((webhook) => webhook.name === name);
    },
    /** Like a change of leader. */
    async restart(meanwhile?: () => Promise<unknown>) {
      sender.close();
      await meanwhile?.();
      sender = startSender();
    },
  };
}

it("a webhook receives a usage alert and a closed billing period with the same data as GET /v1/notices and GET /v1/usage return", async () => {
  const { client, add, use, pass } = await start();
  const receiver = await add();
  await use("a/é", 130, { label: "large" });
  await pass("04-05");
  await until(() => receiver.accepted.length === 2);
  const [notice, period] = await Promise.all(
    receiver.accepted.map(({ body, headers }) => verifyWebhook(receiver.secret, body, headers)),
  );
  expect(notice).toMatchObject({ type: "notice", data: (await client.notices.page()).notices[0] });
  const { usage } = await client.usage.page({ policy: "tokens", closedFrom: at("01-01"), groupBy: "label" });
  expect(usage).toMatchObject([{ subject: "a/é", overage: 30n, parts: [{ label: "large", used: 130n }] }]);
  expect(period).toMatchObject({
    type: "period.closed",
    timestamp: at("04-04"),
    data: { policy: "tokens", ...usage[0] },
  });
  expect(usage[0]?.id).toBe(receiver.accepted[1]?.id);
});

it("the message of a closed period has the usage that a mistyped max has included", async () => {
  const { client, add, use, pass } = await start();
  const receiver = await add();
  await client.policies.update("tokens", { max: 10_000 });
  await use("acme", 130);
  await pass("03-25");
  await client.policies.update("tokens", { max: 100 });
  await pass("04-05");
  await until(() => receiver.accepted.some(({ body }) => body.includes("period.closed")));
  const { body, headers } = defined(receiver.accepted.at(-1), "test: a message has arrived");
  expect(await verifyWebhook(receiver.secret, body, headers)).toMatchObject({
    data: { limit: 100n, included: 130n, aboveLimit: 30n },
  });
});

it("a webhook receives the notice of a refusal with its amounts", async () => {
  const { client, add, use } = await start();
  const receiver = await add();
  await use("acme", 65);
  await client.limit({ policy: "tokens", subject: "acme", cost: 40 });
  await until(() => receiver.accepted.length === 1);
  const { body, headers } = defined(receiver.accepted[0], "test: a message has arrived");
  expect(await verifyWebhook(receiver.secret, body, headers)).toMatchObject({
    type: "notice",
    data: { kind: "refused", subject: "acme", cost: 40n, remaining: 35n, used: 65n, limit: 100n },
  });
});

it("a webhook receives only billing periods that end after its start time, which must be given while an ended period is open", async () => {
  const { client, add, use, pass } = await start();
  await client.policies.put("images", { max: 5, per: "day" });
  await use("march", 90);
  await pass("04-02");
  await use("april", 1);
  const { url } = await Receiver.start();
  const refusal = await client.webhooks.add(url).catch((error) => error);
  expect(refusal.code).toBe("INVALID_BODY");
  const [toGet, toSkip] = refusal.message.match(/2030\S+Z/g);
  const { warnings } = await client.webhooks.add(url, { name: "unused", from: toSkip });
  expect(warnings?.map(({ code }) => code)).toEqual(["PERIODS_NEVER_CLOSE"]);
  await client.webhooks.remove("unused");
  const now = await add({ from: toSkip });
  const earlier = await add({ name: "earlier", from: toGet });
  await pass("05-05");
  await until(() => now.accepted.length >= 1 && earlier.fields("period.closed", "key").length === 2);
  expect(now.accepted.map(({ data }) => data["subject"])).toEqual(["april"]);
  expect(earlier.fields("period.closed", "subject").sort()).toEqual(["april", "march"]);
});

it("a webhook receives all 120 closed billing periods of two policies, even if the sender restarts midway", async () => {
  const { client, add, use, pass, restart, status } = await start();
  await client.policies.put("tokens-2", { max: 100, per: "month", lateEvents: "3d" });
  const receiver = await add();
  for (let subject = 0; subject < 120; subject++)
    await use(`s${subject}`, 1, { policy: subject % 2 ? "tokens" : "tokens-2" });
  receiver.respond = async () => {
    if (receiver.attempts.length === 70) await restart();
    return 204;
  };
  await pass("04-05");
  await until(() => receiver.fields("period.closed", "key").length === 120);
  expect(new Set(receiver.fields("period.closed", "key")).size).toBe(120);
  await use("later", 90);
  await until(async () => receiver.fields("notice", "subject").length === 1 && (await status())?.lagMs === 0);
});

it("a message that a webhook's receiver refuses with 500 does not block later ones, and is retried with the same ID", async () => {
  const { add, use, pass, status, restart } = await start();
  const receiver = await add();
  receiver.respond = ({ data }) => (data["subject"] === "a" ? 500 : 200);
  for (const subject of ["a", "b"]) await use(subject, 90);
  await pass("04-05");
  await until(() => receiver.accepted.length === 2);
  await until(async () => (await status())?.parked === 2);
  expect(await status()).toMatchObject({ state: "behind", lastError: "HTTP 500" });
  await restart(async () => {
    receiver.respond = () => 200;
  });
  await until(async () => (await status())?.state === "active");
  expect(receiver.fields("period.closed", "subject")).toEqual(["b", "a"]);
  expect(receiver.fields("notice", "subject")).toEqual(["b", "a"]);
  expect(new Set(receiver.attempts.map(({ id }) => id)).size).toBe(4);
});

it("a closed billing period that a webhook's receiver was refusing is still delivered after the sender restarts, as on a leader change", async () => {
  const { add, use, pass, status, restart } = await start({}, 50);
  const receiver = await add();
  receiver.respond = ({ type }) => (type === "notice" ? 200 : 503);
  await use("a", 1);
  await pass("04-05");
  await until(async () => (await status())?.state === "behind");
  await restart(async () => {
    receiver.respond = () => 200;
  });
  await until(async () => (await status())?.state === "active");
  expect(receiver.fields("period.closed", "subject")).toEqual(["a"]);
});

it("a webhook gets no new messages while 32 failed ones await a retry, and gets all of them once its receiver recovers", async () => {
  const { add, use, pass, status } = await start();
  const failing = await add();
  const other = await add({ name: "other" });
  failing.respond = () => 400;
  for (let subject = 0; subject < PARKED_MAX + 5; subject++) await use(`s${subject}`, 1);
  await pass("04-05");
  await until(async () => (await status())?.state === "paused" && other.accepted.length === PARKED_MAX + 5);
  const attempts = failing.attempts.length;
  await until(() => failing.attempts.length > attempts + 10);
  expect(new Set(failing.attempts.map(({ id }) => id)).size).toBe(PARKED_MAX);
  failing.respond = () => 200;
  await until(() => failing.fields("period.closed", "key").length === PARKED_MAX + 5);
});

it("a webhook's messages are delivered while another webhook's receiver never responds", async () => {
  const { add, use } = await start();
  const silent = await add();
  const other = await add({ name: "other" });
  silent.respond = () => undefined;
  for (const subject of ["a", "b"]) await use(subject, 90);
  await until(() => other.accepted.length === 2 && silent.attempts.length > 0);
  expect(silent.attempts).toHaveLength(1);
});

it('a webhook receives "gap" messages, which report lost data, if usage alerts and billing periods expired while the sender was down', async () => {
  const { add, use, pass, restart, cluster } = await start();
  await storeShortExpiry(cluster.service, 5);
  const receiver = await add();
  await use("first", 90);
  await until(() => receiver.accepted.length === 1);
  const { settingsChanged } = cluster.service.cluster.view;
  await use("second", 90);
  await until(
    () => receiver.accepted.length === 2 && cluster.service.cluster.view.settingsChanged > settingsChanged,
  );
  await restart(async () => {
    await use("lost", 90);
    await pass("05-20");
  });
  await until(() => receiver.fields("gap", "lost").length === 2);
  expect(receiver.fields("gap", "lost")).toEqual(["notices", "periods"]);
});

it('a webhook receives a "gap" message, which reports lost data, instead of the retry of a failed billing period that has since expired', async () => {
  const { add, use, pass, status, restart, cluster } = await start({ notifyAt: undefined });
  await storeShortExpiry(cluster.service, 5);
  const receiver = await add();
  receiver.respond = ({ type }) => (type === "gap" ? 200 : 500);
  for (const subject of ["a", "b"]) await use(subject, 1);
  await pass("04-05");
  await until(async () => (await status())?.parked === 2);
  await restart(() => pass("04-20"));
  await until(async () => (await status())?.parked === 0);
  expect(receiver.fields("gap", "key")).toEqual(
    expect.arrayContaining(["tokens:a:2030-03", "tokens:b:2030-03"]),
  );
});

it("a webhook receives a billing period again, with its new usage and a new ID, if setting the cluster's clock back reopened the period", async () => {
  const { add, use, pass, resetClock, status } = await start({ notifyAt: undefined });
  const receiver = await add();
  receiver.respond = ({ data }) => (data["subject"] === "parked" && data["used"] === 1 ? 500 : 200);
  for (const subject of ["sent", "parked"]) await use(subject, 1);
  await pass("09-01");
  await until(async () => receiver.accepted.length === 1 && (await status())?.parked === 1);
  await resetClock("03-11");
  await until(async () => (await status())?.parked === 0);
  for (const subject of ["sent", "parked"]) await use(subject, 50);
  await pass("04-05");
  await until(() => receiver.fields("period.closed", "used").length === 3);
  expect(receiver.fields("period.closed", "used")).toEqual([1, 51, 51]);
});

it("a webhook that was added while the cluster's clock was ahead has its start time moved back by a clock reset, and receives later messages", async () => {
  const { add, use, pass, resetClock, status } = await start();
  await pass("09-01");
  const receiver = await add();
  await resetClock("03-11");
  await until(async () => (await status())?.from === at("03-11"));
  await use("a", 90);
  await pass("04-05");
  await until(() => receiver.accepted.length === 2);
});

it("a webhook receives the closed billing periods of a deleted policy, and not again after the policy is re-created", async () => {
  const { client, add, use, pass, restart } = await start();
  const receiver = await add();
  await use("march", 1);
  await restart(async () => {
    await pass("04-05");
    await client.policies.delete("tokens");
  });
  await until(() => receiver.accepted.length === 1);
  await client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" }, { adopt: true });
  await use("april", 1);
  await pass("05-05");
  await until(() => receiver.accepted.length >= 2);
  expect(receiver.accepted.map(({ data }) => data["subject"])).toEqual(["march", "april"]);
});

it('a webhook that is added with a past start time receives a "gap" message if usage alerts since that time have already expired', async () => {
  const { add, use, pass } = await start({ lateEvents: undefined });
  await use("lost", 90);
  await pass("05-20");
  const receiver = await add({ from: at("03-01") });
  await until(() => receiver.fields("gap", "lost").includes("notices"));
});

it("webhook delivery counts a receiver's redirect as a failure without following it, and closes a response that never ends", async () => {
  const { add, use, status } = await start();
  const receiver = await add();
  const elsewhere = await Receiver.start();
  elsewhere.secret = receiver.secret;
  let isClosed = false;
  receiver.respond = ({ data }, response) => {
    if (data["subject"] === "moved") return void response.writeHead(307, { location: elsewhere.url }).end();
    response.on("close", () => (isClosed = true));
    response.write(Buffer.alloc(100_000));
    return undefined;
  };
  for (const subject of ["moved", "endless"]) await use(subject, 90);
  await until(async () => isClosed && (await status())?.parked === 1);
  expect(await status()).toMatchObject({ lastError: "HTTP 307" });
  expect(receiver.attempts.filter(({ data }) => data["subject"] === "endless")).toHaveLength(1);
  expect(elsewhere.attempts).toEqual([]);
});

it("after a webhook's secret is rotated, messages verify with the old and the new secret, and neither appears in /v1/webhooks or /metrics", async () => {
  const { client, add, use, cluster } = await start();
  const receiver = await add();
  const old = receiver.secret;
  receiver.secret = (await client.webhooks.rotate("default")).secret;
  await use("a", 90);
  await until(() => receiver.accepted.length === 1);
  const { body = "", headers = {} } = receiver.accepted[0] ?? {};
  expect(await verifyWebhook(old, body, headers)).toMatchObject({ type: "notice" });
  for (const path of ["/v1/webhooks", "/metrics"]) {
    const response = await cluster.fetch(`http://localhost${path}`, {
      method: "GET",
      headers: { authorization: `Bearer ${OPERATOR}` },
    });
    const text = await response.text();
    expect(text).toContain("default");
    expect(text).not.toContain("whsec_");
  }
});

it("removing a webhook also deletes its stored progress and failed messages", async () => {
  const { client, add, use, status, cluster } = await start();
  (await add()).respond = () => 500;
  await use("a", 90);
  await until(async () => (await status())?.parked === 1);
  await client.webhooks.remove("default");
  await until(async () => {
    const read = await cluster.service.read({ kind: "settings" }, "stale");
    return read.kind === "answer" && read.answer.kind === "settings" && read.answer.settings.size === 0;
  });
});

it("adding a webhook is refused for a non-operator, an invalid URL, a used name, or a ninth webhook", async () => {
  const { client, connect } = memoryCluster();
  const url = "http://127.0.0.1:1/";
  const code = (call: Promise<unknown>) =>
    call.then(
      () => "done",
      (error) => error.code,
    );
  const { token } = await client.createToken("app", { write: [""], policies: [""], read: [""] });
  for (const other of [connect(), connect({ token })])
    for (const call of [other.webhooks.add(url), other.webhooks.list()])
      expect(["TOKEN_REQUIRED", "NOT_ALLOWED"]).toContain(await code(call));
  for (const bad of [
    "file:///etc/passwd",
    "shop.example",
    "http://shop:50%off@127.0.0.1:1/",
    url + "a".repeat(2_000),
  ])
    expect(await code(client.webhooks.add(bad))).toBe("INVALID_BODY");
  expect([await code(client.webhooks.add(url)), await code(client.webhooks.add(url))]).toEqual([
    "done",
    "WEBHOOK_EXISTS",
  ]);
  expect(await code(client.webhooks.rotate("none"))).toBe("WEBHOOK_NOT_FOUND");
  for (let count = 1; count < WEBHOOKS_MAX; count++) await client.webhooks.add(url, { name: `w${count}` });
  expect(await code(client.webhooks.add(url, { name: "more" }))).toBe("SETTINGS_LIMIT");
});

it("the commands webhook add, list, rotate and remove print the secret, the delivery state and a new secret, and a second remove exits with 1", async () => {
  const { cluster, use, status } = await start({ lateEvents: undefined });
  vi.stubGlobal("fetch", cluster.fetch);
  onTestFinished(() => void vi.unstubAllGlobals());
  const run = (line: string) =>
    raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR });
  const receiver = await Receiver.start();
  receiver.respond = () => 500;
  const added = await run(`webhook add ${receiver.url} --name shop --from ${at("03-01")}`);
  expect(added.error).toMatch(/2030-03-01[\s\S]*tokens.*lateEvents/);
  receiver.secret = added.out;
  await use("a", 90);
  await until(async () => (await status("shop"))?.parked === 1);
  expect((await run("webhook list")).out).toMatch(/^shop +behind .* 1 +1 +HTTP 500 at .*\/hook$/m);
  expect((await run("webhook rotate shop")).out).toMatch(/^whsec_\S{44}$/);
  expect([(await run("webhook remove shop")).exitCode, (await run("webhook remove shop")).exitCode]).toEqual([
    0, 1,
  ]);
});

it.for(["update", "retry"])(
  "a webhook's failed and queued messages are sent at once after a webhook %s, although the receiver asked to wait an hour",
  async (command) => {
    const { client, add, use, pass, status } = await start({}, 100);
    const first = await add();
    const second = await Receiver.start();
    second.secret = first.secret;
    first.respond = ({ data }, response) => {
      if (data["subject"] === "c") response.setHeader("retry-after", "3600");
      return data["subject"] === "a" ? 200 : data["subject"] === "c" ? 503 : 404;
    };
    for (const subject of ["a", "b1", "b2", "c", "d"]) await use(subject, 1);
    await pass("04-05");
    await until(async () => (await status())?.parked === 2 && (await status())?.lastError === "HTTP 503");
    if (command === "retry") first.respond = () => 200;
    await (command === "retry"
      ? client.webhooks.retry("default")
      : client.webhooks.update("default", second.url));
    await until(() => first.accepted.length + second.accepted.length >= 5);
    expect([...first.accepted, ...second.accepted].map(({ data }) => data["subject"])).toEqual([
      "a",
      "b1",
      "b2",
      "c",
      "d",
    ]);
  },
);

it("removing a webhook reports its undelivered messages, and a start time with which a new webhook receives them", async () => {
  const { client, cluster, add, use, pass, status, restart } = await start();
  (await add()).respond = ({ data }) => (data["subject"] === "parked" ? 500 : 200);
  for (const subject of ["parked", "sent"]) await use(subject, 1);
  await pass("04-05");
  await until(async () => (await readStored(cluster)).progress.closedFrom >= Date.parse(at("04-05")));
  expect(await status()).toMatchObject({ parked: 1 });
  const from = "2030-03-31T23:59:59.999Z";
  await restart(async () => {
    await use("waiting", 1);
    await pass("05-05");
    await use("open", 90);
    const steps = readUndelivered(await readStored(cluster), () => true);
    let step = steps.next();
    while (step.done !== true)
      step = steps.next(await cluster.service.read(step.value.query, step.value.consistency));
    expect(step.value).toMatchObject({ periods: 1, complete: false, from: Date.parse(from) });
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now());
    const { undelivered } = await client.webhooks
      .removeWithReport("default")
      .finally(() => clock.mockRestore());
    expect(undelivered).toEqual({ notices: 1, periods: 2, complete: true, from });
  });
  const receiver = await add({ from });
  await until(
    () =>
      receiver.fields("period.closed", "subject").length === 3 &&
      receiver.fields("notice", "subject").length === 1,
  );
  expect(receiver.fields("period.closed", "subject").sort()).toEqual(["parked", "sent", "waiting"]);
});

it("a webhook's secret is rotated only once if the client retries after a lost response", async () => {
  const cluster = memoryCluster();
  const { client, service } = cluster;
  const old = await client.webhooks.add((await Receiver.start()).url);
  const write = vi.spyOn(service, "write");
  cluster.intercept = async (_, send) => {
    cluster.intercept = undefined;
    await send();
    return new Response("", { status: 502 });
  };
  const { secret } = await client.webhooks.rotate("default");
  expect((await readStored(cluster)).webhook).toMatchObject({ secret, previous: { secret: old.secret } });
  expect(write.mock.calls.map(([{ operation }]) => "ifValue" in operation)).toEqual([true]);
  expect((await client.webhooks.rotate("default")).secret).not.toBe(secret);
});

it("a secret rotation neither undoes a concurrent update nor restores a concurrently removed webhook", async () => {
  const cluster = memoryCluster();
  const { client, service } = cluster;
  const { url } = await client.webhooks.add((await Receiver.start()).url);
  const write = service.write.bind(service);
  const rotateAround = (other: () => Promise<unknown>) => {
    vi.spyOn(service, "write").mockImplementationOnce((...args) => other().then(() => write(...args)));
    return client.webhooks.rotate("default");
  };
  const { secret } = await rotateAround(() => client.webhooks.update("default", `${url}/new`));
  expect((await readStored(cluster)).webhook).toMatchObject({ secret, url: `${url}/new` });
  await expect(rotateAround(() => client.webhooks.remove("default"))).rejects.toMatchObject({
    code: "WEBHOOK_NOT_FOUND",
  });
  expect(await client.webhooks.list()).toEqual([]);
});

it("a password in a webhook's URL is masked in API responses, and is sent to the receiver as Basic authentication", async () => {
  const { client, use, status } = await start();
  const { webhooks } = client;
  const receiver = await Receiver.start();
  const url = receiver.url.replace("//", "//shop:sesame@");
  const hidden = receiver.url.replace("//", "//shop:***@");
  const added = await webhooks.add(url);
  receiver.secret = added.secret;
  const others = await Promise.all([
    status(),
    webhooks.update("default", url),
    webhooks.retry("default"),
    webhooks.rotate("default"),
  ]);
  for (const result of [added, ...others]) expect(result?.url).toBe(hidden);
  await expect(webhooks.update("default", hidden)).rejects.toMatchObject({ code: "INVALID_BODY" });
  await expect(webhooks.add(hidden, { name: "copy" })).rejects.toMatchObject({ code: "INVALID_BODY" });
  await use("a", 90);
  await until(() => receiver.accepted.length > 0);
  expect(receiver.accepted[0]?.headers.authorization).toBe(`Basic ${btoa("shop:sesame")}`);
});

it.for([0, 5_000])(
  "an idle webhook's delivery lag stays bounded if each search for closed billing periods takes %i ms, and grows once delivery stops",
  async (scanMs) => {
    const cluster = memoryCluster();
    const { client, service } = cluster;
    await client.policies.put("tokens", { max: 100, per: "month", lateEvents: "3d" });
    await client.webhooks.add((await Receiver.start()).url);
    const clock = () => service.time;
    const end = service.time + 200_000;
    const steps = new Delivery((await readStored(cluster)).webhook, {
      tickMs: 1_000,
      monotonic: clock,
      wallClock: clock,
    }).run();
    let lagMs = 0;
    for (let step = steps.next().value; step && service.time < end;) {
      let result: unknown;
      if (step.kind === "wait") service.time += step.ms;
      if (step.kind === "write") result = await service.write(step.command);
      if (step.kind === "read") result = await service.read(step.query, step.consistency);
      if (step.kind === "read" && step.query.kind === "closedPeriods") service.time += scanMs;
      lagMs = Math.max(lagMs, findLagMs(await readStored(cluster), service.time));
      step = steps.next(result as never).value;
    }
    // Two passes, the pause between them, and the wait until the position is stored.
    expect(lagMs).toBeLessThanOrEqual(scanMs && 2 * scanMs + 40_000);
    expect(lagMs).toBeGreaterThanOrEqual(scanMs && 30_000);
    expect(findLagMs(await readStored(cluster), service.time + 100_000)).toBeGreaterThanOrEqual(100_000);
  },
);

it("a webhook whose sender has not run since its start time reports a lag above 0", async () => {
  const { client } = memoryCluster();
  await client.webhooks.add((await Receiver.start()).url, { from: new Date(Date.now() - 500_000) });
  expect((await client.webhooks.list())[0]?.lagMs).toBeGreaterThan(0);
});

it("verifyWebhook accepts a message that the Standard Webhooks library has signed, and rejects forged or stale signatures", async () => {
  const secret = `whsec_${Buffer.alloc(24, 7).toString("base64")}`;
  const body = '{"type":"later.kind","data":"é"}';
  const sign = (ageMs = 0, signer = secret) => {
    const time = new Date(Date.now() - ageMs);
    const signature = new Webhook(signer).sign("msg_1", time, body);
    const timestamp = `${Math.floor(time.getTime() / 1_000)}`;
    return {
      "webhook-id": "msg_1",
      "webhook-timestamp": timestamp,
      "webhook-signature": `v2,x ${signature}`,
    };
  };
  expect(await verifyWebhook(secret, Buffer.from(body), new Headers(sign()))).toEqual({
    id: "msg_1",
    type: "unknown",
  });
  const forged = [
    sign(400_000),
    sign(-400_000),
    sign(0, `whsec_${"A".repeat(32)}`),
    { ...sign(), "webhook-id": "msg_2" },
    { ...sign(), "webhook-timestamp": "soon" },
    { ...sign(), "webhook-signature": "v1,%" },
    {},
  ];
  for (const headers of forged)
    await expect(verifyWebhook(secret, body, headers)).rejects.toThrow(InvalidWebhook);
  await expect(verifyWebhook(secret, `${body} `, sign())).rejects.toThrow(InvalidWebhook);
  await expect(verifyWebhook("", body, sign())).rejects.toThrow(RangeError);
  await expect(verifyWebhook(secret, JSON.parse(body), sign())).rejects.toThrow(RangeError);
});

const ACTIVE = { code: "SUBJECT_ACTIVE" };

it("an erasure is refused until every webhook has delivered the subject's closed period, and then still needs invoicedTo", async () => {
  const { cluster, client, add, use, pass, status } = await start();
  const prompt = await add();
  const broken = await add({ name: "broken" });
  broken.respond = ({ data }) => (data["subject"] === "a" ? 500 : 204);
  await Promise.all([use("a", 1), use("b", 1)]);
  await pass("04-05");
  await until(async () => (await readStored(cluster)).progress.closedFrom > Date.parse(at("04-04")));
  await until(() => prompt.accepted.length === 2);
  expect(await status("broken")).toMatchObject({ parked: 1 });
  const invoicedTo = at("04-05");
  await expect(client.subjects.erase("a", { invoicedTo })).rejects.toMatchObject(ACTIVE);
  await expect(client.subjects.erase("b")).rejects.toMatchObject(ACTIVE);
  await expect(client.subjects.erase("b", { invoicedTo: at("04-01") })).rejects.toMatchObject(ACTIVE);
  const isErased = (subject: string) =>
    client.subjects.erase(subject, { invoicedTo }).then(
      ({ changed }) => changed,
      () => false,
    );
  await until(() => isErased("b"));
  broken.respond = () => 204;
  await client.webhooks.retry("broken");
  await until(() => isErased("a"));
  expect(broken.fields("period.closed", "subject")).toEqual(["b", "a"]);
});

it("an erasure is refused while a webhook has yet to reach the subject's closed period, whatever invoicedTo says", async () => {
  const { client, add, use, pass, restart } = await start();
  await add();
  await use("a", 1);
  await restart(async () => {
    await pass("04-05");
    await expect(client.subjects.erase("a", { invoicedTo: at("04-05") })).rejects.toMatchObject(ACTIVE);
  });
});

it("a webhook neither sends nor counts the waiting and parked notices of an erased subject, and sends the others", async () => {
  const { cluster, client, add, use, status, restart } = await start();
  const receiver = await add();
  receiver.respond = () => 500;
  await use("parked", 90);
  await until(async () => (await status())?.parked === 1);
  await restart(async () => {
    await use("waiting", 90);
    await use("kept", 90);
    for (const subject of ["parked", "waiting"]) await client.subjects.erase(subject, { force: true });
    const steps = readUndelivered({ ...(await readStored(cluster)), parked: new Map() }, () => false);
    let step = steps.next();
    while (step.done !== true) step = steps.next(await cluster.service.read(step.value.query, "stale"));
    expect(step.value).toMatchObject({ notices: 1 });
    receiver.respond = ({ data }) => (data["subject"] === "parked" ? 500 : 204);
  });
  await until(async () => (await status())?.parked === 0 && receiver.accepted.length > 0);
  expect(receiver.accepted).toMatchObject([{ type: "notice", data: { subject: "kept" } }]);
});

it.for(["04-02", "04-10"])(
  "an erasure needs invoicedTo for a period that had ended before the webhook began on %s, which never sends it",
  async (day) => {
    const { client, add, use, pass, restart } = await start();
    await use("a", 1);
    await pass(day);
    await restart(async () => {
      await add({ from: at(day) });
      await pass("04-20");
      await expect(client.subjects.erase("a")).rejects.toMatchObject(ACTIVE);
      expect(await client.subjects.erase("a", { invoicedTo: at("04-05") })).toMatchObject({ changed: true });
    });
  },
);

it("adding a webhook without a start time finds one open period behind 12,000 other counters, and succeeds once it has closed", async () => {
  const { client, add, use, pass } = await start();
  await use("z", 1);
  await pass("04-02");
  for (let first = 0; first < 12_000; first += 1_000)
    await client.usage.record(
      Array.from({ length: 1_000 }, (_, n) => ({ policy: "tokens", subject: `s${first + n}`, event: "e" })),
    );
  await expect(add()).rejects.toMatchObject({ code: "INVALID_BODY" });
  await pass("04-04");
  await add();
}, 60_000);

it("a webhook receives the periods of a policy that was created again with another per, even if they were parked", async () => {
  const { client, add, use, pass, status, restart } = await start();
  const receiver = await add();
  for (let subject = 0; subject < 60; subject++) await use(`s${subject}`, 1);
  await client.policies.delete("tokens");
  await client.policies.put("tokens", { max: 100, per: "day", lateEvents: "3d" }, { adopt: true });
  for (let subject = 30; subject < 100; subject++) await use(`s${subject}`, 1);
  receiver.respond = ({ data }) => (data["subject"] === "s58" ? 500 : 204);
  await restart(() => pass("04-05"));
  await until(async () => (await status())?.parked === 2);
  receiver.respond = () => 204;
  await client.webhooks.retry("default");
  await until(() => receiver.fields("period.closed", "key").length === 130);
  expect(receiver.fields("gap", "key")).toEqual([]);
});

/** Returns the number of requests in flight at the arrival of each. After the first period, responses wait for a group of four. */
function trackOverlap(receiver: Receiver): number[] {
  const counts: number[] = [];
  let inFlight = 0;
  let periods = 0;
  receiver.respond = async ({ type }) => {
    counts.push(++inFlight);
    const groupEnd = type === "notice" ? 0 : Math.min(20, 1 + 4 * Math.ceil(periods++ / 4));
    await until(() => periods >= groupEnd);
    inFlight--;
    return 204;
  };
  return counts;
}

it("a webhook with a concurrency posts that many closed periods at once, and its notices one by one in order", async () => {
  const { client, add, use, pass, status, restart } = await start();
  const receiver = await add();
  expect(await status()).toMatchObject({ concurrency: 1 });
  for (const change of [{}, { concurrency: 0 }, { concurrency: 33 }])
    await expect(client.webhooks.update("default", change)).rejects.toThrow();
  await client.webhooks.update("default", { concurrency: 4 });
  expect(await client.webhooks.update("default", receiver.url)).toMatchObject({ concurrency: 4 });
  const counts = trackOverlap(receiver);
  const subjects = Array.from({ length: 20 }, (_, n) => `s${n}`);
  await restart(async () => {
    for (const subject of subjects) await use(subject, 90);
    await pass("04-05");
  });
  await until(() => receiver.accepted.length === 40);
  expect(receiver.fields("notice", "subject")).toEqual(subjects);
  expect([Math.max(...counts.slice(0, 20)), Math.max(...counts)]).toEqual([1, 4]);
  expect(receiver.fields("period.closed", "key")).toHaveLength(20);
});

it("a webhook with a concurrency posts one message at a time after a failure, and has at most 32 parked or in flight", async () => {
  const { add, use, pass, status } = await start();
  const receiver = await add({ concurrency: 32 });
  const subjects = Array.from({ length: 70 }, (_, n) => `s${n + 10}`);
  for (const subject of subjects) await use(subject, 1);
  // The acceptance of s20 follows ten parked messages.
  receiver.respond = ({ data }) => (data["subject"] === "s20" ? 204 : 400);
  const isParked = async (count: number) => (await status())?.parked === count;
  await pass("04-05");
  await until(() => isParked(PARKED_MAX));
  const order = receiver.attempts.map(({ data }) => data["subject"]);
  expect([...new Set(order)].slice(0, 11)).toEqual(subjects.slice(0, 11));
  expect(order.indexOf("s11")).toBe(3);
  expect(new Set(order).size).toBe(PARKED_MAX + 1);
  receiver.respond = () => 204;
  await until(async () => receiver.fields("period.closed", "key").length === 70 && (await isParked(0)));
});

it("the commands webhook add and update set the concurrency", async () => {
  const { cluster, client, status } = await start();
  vi.stubGlobal("fetch", cluster.fetch);
  onTestFinished(() => void vi.unstubAllGlobals());
  const run = (line: string) =>
    raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TOKEN: OPERATOR });
  const { url } = await Receiver.start();
  await run(`webhook add ${url} --concurrency 8`);
  expect(await status()).toMatchObject({ concurrency: 8 });
  await run("webhook update default --concurrency 3");
  expect(await status()).toMatchObject({ url, concurrency: 3 });
  await client.webhooks.update("default", url);
});
