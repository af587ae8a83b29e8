/** `raftally limit` and `raftally policy`, against the real API and state machine in this process. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { Metrics } from "../../src/api/index.ts";
import { MemoryService } from "../api/kits/memory-service.ts";
import { type MemoryCluster, memoryCluster } from "../client/memory-cluster.ts";
import { type Ran, raftally } from "./terminal.ts";

let cluster: MemoryCluster;

beforeEach(() => {
  cluster = memoryCluster();
  vi.stubGlobal("fetch", cluster.fetch);
  return () => void vi.unstubAllGlobals();
});

function run(line: string, answer?: string): Promise<Ran> {
  return raftally(line.split(" "), { RAFTALLY_URL: "http://localhost", RAFTALLY_TIMEOUT: "60s" }, answer);
}

/** Makes the outcome of the request `lost` unknown. */
function loseResponse(lost: string): void {
  cluster.intercept = async (line, send) =>
    line === lost ? Response.json({ code: "INTERNAL" }, { status: 500 }) : send();
}

async function json(line: string): Promise<readonly unknown[]> {
  const { out, error, exitCode } = await run(`${line} --json`);
  expect([exitCode, error]).toEqual([0, ""]);
  return out === "" ? [] : out.split("\n").map((each) => JSON.parse(each));
}

describe("raftally limit", () => {
  it("prints the time at which a customer's 15-minute block for exceeding a limit ends, and so do `policy get` and `subject`", async () => {
    await run("policy set login --max 1 --window 1m --block-for 15m");
    await run("limit login ada");
    for (const line of ["limit login ada", "policy get login ada", "subject ada"])
      expect((await run(line)).out).toContain("2030-03-10T12:30:00.000Z");
  });

  it("after a backdated plan change allows the new plan's limit plus --max-overage and no more, and `usage` then reports the plan and the overage", async () => {
    await json("policy set tokens --max 10 --per month --max-overage 5 --notify-below 3");
    await cluster.client.plans.put("pro", { limits: { tokens: { max: 100 } } });
    await json("limit tokens acme --cost 10 --event first");
    const paid = "2030-03-10T12:00:00.000Z";
    await json(`plan assign acme pro --anchor ${paid} --new-period --as-of ${paid}`);
    expect((await run("limit tokens acme --cost 96")).exitCode).toBe(4);
    await json("limit tokens acme --cost 95");
    const [header, row] = (await run("usage tokens --overage --plans")).out.split(/\r?\n/);
    expect(header).toMatch(/,included,granted,overage,plans,carried,aboveLimit$/);
    expect(row).toMatch(`,90,0,5,pro from ${paid},10`);
    expect(await json("policy get tokens")).toMatchObject([{ maxOverage: 5, notifyBelow: 3 }]);
  });

  it("with a concurrency limit of 1 refuses a second holder until the first has released its slot", async () => {
    await run("policy set seats --max 1 --algorithm concurrent");
    const add = async (user: string) =>
      (await run(`limit seats acme --event ${user} --hold forever`)).exitCode;
    expect([await add("ada"), await add("ada"), await add("bob")]).toEqual([0, 0, 4]);
    expect((await run("holds seats:acme:slots")).out).toMatch(/ada +1 +never/);
    await run("limit seats acme --event ada --release");
    expect(await add("bob")).toBe(0);
  });

  it.for(["fixed", "sliding", "bucket"])(
    "holds --estimate with the algorithm %s, and `subject` shows it as held and as the cause of a refusal",
    async (algorithm) => {
      const metrics = new Metrics(new MemoryService(), {});
      cluster = memoryCluster({ metrics });
      cluster.service.memberRefusalLogs = async () => ({
        kind: "refusalLogs",
        threads: [metrics.limits.refusals.find({ prefixes: [""], wanted: ["acme"] })],
      });
      vi.stubGlobal("fetch", cluster.fetch);
      await run(`policy set tpm --max 100 --window 1m --algorithm ${algorithm}`);
      const first = await run("limit tpm acme --estimate 70 --event a --hold 5m");
      expect([first.exitCode, first.out, first.error]).toEqual([
        0,
        expect.stringContaining("30 of 100 left (70 held)"),
        expect.stringContaining('"settle"'),
      ]);
      const cause = /Needed 40, and 30 .*estimates/;
      const second = await run("limit tpm acme --estimate 40 --event b --hold 5m");
      expect([second.exitCode, second.error]).toEqual([4, expect.stringMatching(cause)]);
      const { out } = await run("subject acme");
      expect(out).toMatch(/used +held +remaining.*\n *tpm .* 0 +70 +30 /);
      expect(out).toMatch(cause);
    },
  );

  it.for([
    "tpm acme --estimate 5",
    "tpm acme --estimate 5 --cost 1 --event a --hold 5m",
    "key --max 9 --window 1m --estimate 5 --event a --hold 5m",
  ])("refuses `%s` before it sends anything", async (line) => {
    expect([(await run(`limit ${line}`)).exitCode, cluster.sent]).toEqual([2, []]);
  });

  it("exits with 0 if the call is allowed, with 4 if it is refused, and with 1 after an error", async () => {
    expect(await run("limit api acme")).toMatchObject({ exitCode: 1, out: "" });
    await run("policy set api --max 2 --window 1m");
    expect(await json("limit api acme --cost 2 --dry-run")).toMatchObject([{ allowed: true, remaining: 0 }]);
    expect(await run("limit api acme --cost 2")).toMatchObject({
      exitCode: 0,
      out: expect.toBeMessage("limit: allowed", "0 of 2", "2030-03-10T12:16:00.000Z"),
    });
    cluster.service.time += 20_500;
    const refused = { exitCode: 4, out: expect.toBeMessage("limit: refused", "0 of 2", "40s") };
    expect(await run("limit api acme")).toMatchObject(refused);
    expect(JSON.parse((await run("limit api acme --cost 3 --json")).out)).toMatchObject({
      retryAfterMs: null,
    });
    expect(cluster.sent.map(({ line }) => line)).not.toContain("POST /v1/sessions");
  });

  it.each(["--help", "-h", "--dry-run"])(
    "takes %s after -- as the name of the customer to check, not as an option",
    async (subject) => {
      await run("policy set api --max 0 --window 1m");
      expect(await run(`limit -- api ${subject}`)).toMatchObject({ exitCode: 4 });
    },
  );

  it("does not print a key's terminal escape character raw when it fails on that key", async () => {
    const { exitCode, error } = await run("limit \u001b[2J --max 1 --window 1m");
    expect([exitCode, error.includes("\u001b")]).toEqual([1, false]);
  });

  it("applies a token bucket or a daily quota that is given only in flags, without a stored policy, to a key", async () => {
    const bucket = "limit k --max 6 --window 1m --algorithm bucket --burst 2";
    expect(await json(bucket)).toMatchObject([{ limit: 2, remaining: 1 }]);
    const daily = "limit k --max 6 --per day --zone Asia/Tokyo --at 2030-03-08T20:00:00Z";
    expect(await json(daily)).toMatchObject([{ key: "k:2030-03-09", windowMs: 86_400_000 }]);
  });
});

it.each([
  ["`limit` with a policy but no subject", "limit api"],
  ["`limit` with both a stored policy and --max", "limit api acme --max 5"],
  ["`policy set` with --max but no window or period", "policy set api --max 5"],
  ["`policy override` without a new limit", "policy override api acme"],
  ["`policy override` with both --max and --delete", "policy override api acme --max 5 --delete"],
  ["`policy update` without a field to change", "policy update api"],
  ["`policy update` that both sets and unsets max", "policy update api --max 5 --unset max"],
  ["`policy update` that unsets an unknown field", "policy update api --unset zome"],
  ["`policy update --new-period` without a subject", "policy update api --anchor 2030-01-01 --new-period"],
  [
    "`policy update` that unsets a policy-wide field for one subject",
    "policy update api acme --unset late-events",
  ],
  ["`delete` with both --prefix and --per", "delete --prefix k --per day --yes"],
  ["`set` with --zone but no --per", "set k 1 --zone UTC"],
])("exits with 2, without a request, for %s", async (_, line) => {
  expect(await run(line)).toMatchObject({ exitCode: 2, error: expect.toBeMessage(`usage: ${line}`) });
  expect(cluster.sent).toEqual([]);
});

it("set, expire and delete with --per day act on the counter of the current day", async () => {
  for (const line of ["set k 5", "expire k 1d", "delete k"])
    expect(await json(`${line} --per day`)).toMatchObject([{ key: "k:2030-03-10", changed: true }]);
});

it("policy update changes or unsets only the given fields of a policy or an override", async () => {
  const update = async (rest: string): Promise<string> => (await run(`policy update tokens ${rest}`)).out;
  await run("policy set tokens --max 10 --per month --late-events 3d --expires 400d");
  for (const flag of [" --dry-run", ""])
    expect(await update(`--max 20 --unset late-events${flag}`)).toBe(
      "~ policy tokens: max 10 -> 20, lateEvents 3d -> none",
    );
  await update("acme --anchor 2030-01-05");
  expect(await update("acme --max 5")).toBe('~ override tokens "acme": max none -> 5');
  expect(await update("acme --unset max --unset anchor")).toBe(
    '- override tokens "acme": max 5, anchor 2030-01-05',
  );
});

it.each(["update", "override"])(
  "policy %s --new-period gives a customer a fresh quota the first time, and changes nothing if it is repeated",
  async (command) => {
    const line = `policy ${command} tokens acme --anchor 2030-03-05`;
    await run("policy set tokens --max 1 --per month");
    await run("limit tokens acme");
    await run(line);
    for (const changed of [true, false]) {
      expect(await json(`${line} --new-period`)).toMatchObject([{ changed }]);
      cluster.service.time += 1_000;
      expect(await run("limit tokens acme")).toMatchObject({ exitCode: changed ? 0 : 4 });
    }
  },
);

it.each([
  ["policy set tokens --max 1 --per day --expires 2d --dry-run", "FIELD_DROPPED", 0],
  ["policy apply FILE --dry-run", "FIELD_DROPPED", 0],
  ["policy override tokens acme --max 5 --dry-run", "FIELD_DROPPED", 0],
  ["policy update tokens --expires 30h --dry-run", "EXPIRES_CHANGED", 0],
  ["usage tokens --closed-from 2030-01-01T00:00:00Z", "PERIODS_EXPIRED", 1],
])(
  "`%s` prints the server's warning about a dropped setting or expiring usage, as text and as JSON",
  async (template, code, exitCode) => {
    const folder = mkdtempSync(join(tmpdir(), "raftally-warnings-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "policies.json");
    writeFileSync(file, '{"policies":{"tokens":{"max":1,"per":"day","expires":"2d"}}}');
    await run("policy set tokens --max 1 --per day --late-events 1h --expires 2d --max-overage 1");
    await run("policy update tokens acme --max-overage 2");
    await run("limit tokens acme");
    cluster.service.time += 5 * 86_400_000;
    await run("limit tokens acme");
    const line = template.replace("FILE", file);
    const { out, error } = await run(`${line} --json`);
    const { warnings } = JSON.parse(out + error);
    expect(warnings).toMatchObject([{ code }]);
    expect(await run(line)).toMatchObject({
      exitCode,
      error: expect.stringContaining(warnings[0].detail),
    });
  },
);

it("`usage --closed-from` writes the remaining rows and names a checkpoint that continues if periods have expired", async () => {
  await run("policy set tokens --max 1 --per day --late-events 1h --expires 2d");
  for (const days of [5, 2]) {
    await run("limit tokens acme");
    cluster.service.time += days * 86_400_000;
  }
  await run("limit tokens acme");
  const { out, error, exitCode } = await run("usage tokens --closed-from 2030-01-01T00:00:00Z");
  expect([exitCode, out.match(/tokens:acme:[\d-]+/g)]).toEqual([1, ["tokens:acme:2030-03-15"]]);
  expect((await run(`usage tokens ${error.match(/--closed-from \S+/)}`)).exitCode).toBe(0);
  const past = await run("usage tokens --at 2030-03-10T12:00:00Z --json");
  expect([past.exitCode, past.error]).toEqual([0, expect.stringContaining("PERIODS_EXPIRED")]);
});

describe("raftally policy", () => {
  it("prints + for a policy that it creates, ~ for a change, = for no change and - for a deletion, and lists the stored policies", async () => {
    const out = async (line: string): Promise<string> => (await run(line)).out;
    const rule = "max 5, window 1m, algorithm fixed, enforce true";
    expect(await out("policy set api --max 5 --window 60s")).toBe(`+ policy api: ${rule}`);
    const change = "policy set api --max 9 --window 1m --enforce false --dry-run";
    expect(await out(change)).toBe("~ policy api: max 5 -> 9, enforce true -> false");
    expect(await out("policy set api --max 5 --window 1m")).toBe(`= policy api: ${rule}`);
    expect(await out("policy delete api --dry-run")).toBe(`- policy api: ${rule}`);
    expect(await out("policy list")).toMatch(new RegExp(`^api +0 +${rule}$`, "m"));
    await run("policy delete api");
    expect(await json("policy list")).toEqual([]);
    expect(JSON.parse((await run("policy show api --json")).error)).toMatchObject({
      code: "POLICY_NOT_FOUND",
    });
  });

  it("deletes a policy that has overrides only after a confirmation", async () => {
    await run("policy set api --max 5 --window 1m");
    await run("policy override api acme --max 100");
    expect(await run("policy delete api --dry-run")).toMatchObject({ exitCode: 0 });
    expect(await run("policy delete api")).toMatchObject({ exitCode: 2, out: "" });
    expect(await run("policy delete api", "no")).toMatchObject({ exitCode: 2, out: "" });
    expect(await json("policy list")).toHaveLength(1);
    expect(await run("policy delete api", "yes")).toMatchObject({ exitCode: 0 });
    expect(await json("policy list")).toEqual([]);
  });

  it("set exits with 3 if its outcome is unknown, and does not suggest --idempotency-key, an option that this command lacks", async () => {
    loseResponse("PUT /v1/policies/api");
    const { exitCode, error } = await run("policy set api --max 5 --window 1m");
    expect([exitCode, error.includes("--idempotency-key")]).toEqual([3, false]);
  });

  it("override raises one customer's limit, show prints the usage against it, reset clears the usage, and --delete restores the default", async () => {
    await run("policy set api --max 5 --window 1m");
    await run("policy override api acme --max 100");
    await run("policy override api \u001b[2J --enforce false");
    await run("limit api acme --cost 73");
    expect((await run("policy show api acme")).out).toBeMessage(
      "policy: usage",
      "73 of 100",
      /2030\S+/,
      "max 100",
    );
    expect((await run("policy show api")).out).toContain('override api "\\u{1b}[2J": enforce false');
    expect(await json("policy show api --limit 1")).toMatchObject([
      { name: "api", overrides: 2 },
      { enforce: false },
    ]);
    expect(await json("policy reset api acme")).toMatchObject([{ used: 0, override: { max: 100 } }]);
    const deleted = { policy: "api", subject: "acme", changed: true, before: { max: 100 } };
    expect(await json("policy override api acme --delete --dry-run")).toEqual([deleted]);
    expect(await json("policy override api acme --delete")).toEqual([deleted]);
    expect(await json("policy show api acme")).toMatchObject([{ limit: 5 }]);
  });
});

describe("raftally policy apply", () => {
  const API = { max: 100, window: "60s" };

  function file(content: object | string | Buffer): string {
    const folder = mkdtempSync(join(tmpdir(), "raftally-policies-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const isRaw = typeof content === "string" || Buffer.isBuffer(content);
    writeFileSync(join(folder, "policies.json"), isRaw ? content : JSON.stringify({ policies: content }));
    return join(folder, "policies.json");
  }

  it("prints the same changes with and without --dry-run, and none when it is repeated", async () => {
    const path = file({ api: { ...API, overrides: { acme: { max: 500 } } } });
    const changes = [
      { policy: "api", changed: true, after: { max: 100, window: "1m", algorithm: "fixed", enforce: true } },
      { policy: "api", subject: "acme", changed: true, after: { max: 500 } },
    ];
    expect(await json(`policy apply ${path} --dry-run`)).toEqual(changes);
    expect(cluster.service.index).toBe(0);
    expect(await json(`policy apply ${path}`)).toEqual(changes);
    expect(await json(`policy apply ${path} --prune`)).toEqual([]);
    const raised = file({ api: { ...API, overrides: { acme: { max: 600 } } } });
    expect((await run(`policy apply ${raised}`)).out).toBe('~ override api "acme": max 500 -> 600');
  });

  it("refuses a very short lateEvents for a policy with usage, as `policy set` and `update` do, unless --force is given", async () => {
    const short = file({ tokens: { max: 5, per: "month", lateEvents: "3s" } });
    await json("policy set tokens --max 5 --per month");
    await json("limit tokens acme");
    for (const line of [
      `apply ${short}`,
      "set tokens --max 5 --per month --late-events 3s",
      "update tokens --late-events 3s",
    ]) {
      await json("policy update tokens --late-events 3d");
      expect(await run(`policy ${line} --yes`)).toMatchObject({
        exitCode: 1,
        error: expect.stringContaining("--force"),
      });
      await json(`policy ${line} --force`);
      expect(await json("policy get tokens")).toMatchObject([{ lateEvents: "3s" }]);
    }
  });

  it("keeps the calendar, closing and notices that the file omits, as `policy set` and `policy override` do, and removes those that are null", async () => {
    const [rule, calendar] = [
      { max: 5, per: "month" },
      { zone: "Asia/Tokyo", anchor: "2030-01-05" },
    ];
    const kept = { ...calendar, lateEvents: "3d", notifyAt: [80], notifyBelow: 2 };
    await json(`policy apply ${file({ tokens: { ...rule, ...kept, overrides: { acme: calendar } } })}`);
    await json("policy set tokens --max 9 --per month");
    await json("policy override tokens acme --max 7");
    expect(await json("policy get tokens")).toMatchObject([
      { max: 9, ...kept },
      { max: 7, ...calendar },
    ]);
    expect(
      await json(`policy apply ${file({ tokens: { ...rule, max: 9, overrides: { acme: { max: 7 } } } })}`),
    ).toEqual([]);
    const bare = { ...rule, expires: "7d" };
    const toNulls = (fields: object) => Object.fromEntries(Object.keys(fields).map((name) => [name, null]));
    const overrides = { acme: { max: 7, ...toNulls(calendar) } };
    await json(`policy apply ${file({ tokens: { ...bare, ...toNulls(kept), overrides } })}`);
    expect(await json("policy get tokens")).toEqual([
      { name: "tokens", ...bare, algorithm: "fixed", enforce: true, subjectMode: "text", overrides: 1 },
      { subject: "acme", max: 7 },
    ]);
  });

  it("deletes policies and overrides missing from the file only with --prune, and keeps a policy's overrides if it has no overrides field", async () => {
    const overrides = { a: { max: 1 }, b: { max: 2 } };
    await json(
      `policy apply ${file({ api: { ...API, overrides }, other: { ...API, overrides }, old: API })}`,
    );
    const path = file({ api: { ...API, overrides: { a: { max: 1 } } }, other: API });
    expect(await json(`policy apply ${path}`)).toEqual([]);
    await json(`policy apply ${path} --prune`);
    expect(await cluster.client.policies.list()).toMatchObject([
      { name: "api", overrides: 1 },
      { name: "other", overrides: 2 },
    ]);
  });

  it.each([
    ["has no window or period", { bad: { max: 1 } }, "INVALID_BODY"],
    ["has a string as its max", { bad: { ...API, max: "1" } }, "INVALID_BODY"],
    ["has an unknown field", { bad: { ...API, limit: 1 } }, "INVALID_BODY"],
    ["has a space in its name", { "bad name": API }, "INVALID_KEY"],
    [
      "has an override with a burst, which a fixed window does not support",
      { bad: { ...API, overrides: { a: { burst: 5 } } } },
      "INVALID_BODY",
    ],
    [
      "has an override that changes the window",
      { bad: { ...API, overrides: { a: { window: "1m" } } } },
      "INVALID_BODY",
    ],
    ["has a null override", { bad: { ...API, overrides: { a: null } } }, "INVALID_BODY"],
    ["changes the window of a stored policy", { badly: { ...API, window: "1h" } }, "POLICY_CONFLICT"],
    [
      "has an override with a time zone that conflicts with the stored policy",
      { badly: { ...API, overrides: { a: { zone: "UTC" } } } },
      "POLICY_CONFLICT",
    ],
    ["is named like the prefix of an existing counter", { badge: API }, "POLICY_CONFLICT"],
  ])("changes nothing if the last policy in the file %s", async (_, bad, code) => {
    await cluster.client.policies.put("badly", API);
    await cluster.client.increment("badge:1");
    const { index } = cluster.service;
    const { exitCode, error } = await run(`policy apply ${file({ api: API, ...bad })} --prune --json`);
    expect(JSON.parse(error)).toMatchObject({
      code,
      detail: expect.stringMatching(/^(?:policy|override) bad/),
    });
    expect([exitCode, cluster.service.index]).toEqual([1, index]);
  });

  it.each([
    ["no content", ""],
    ["truncated JSON", "{"],
    ["an array at the top level", "[]"],
    ["an empty object", "{}"],
    ["a policy outside the policies field", '{"api":{"max":1}}'],
    ["an array as its policies", '{"policies":[]}'],
    ["a duplicate JSON key", '{"policies":{"a":{"overrides":{"b":{}},"overrides":{}}}}'],
    ["an array as its overrides", '{"policies":{"a":{"overrides":[]}}}'],
  ])("refuses a file with %s, without a request", async (_, text) => {
    const path = file(text);
    const error = expect.toBeMessage(`policy apply: ${text}`, path);
    expect(await run(`policy apply ${path} --prune`)).toMatchObject({ exitCode: 2, error });
    expect(cluster.sent).toEqual([]);
  });

  it.each([
    ["no max", '{"a":{"per":"day"}}'],
    ["a quoted max", '{"a":{"max":"5","per":"day"}}'],
    ["a fraction in an override", '{"a":{"max":5,"per":"day","overrides":{"b":{"max":1.5}}}}'],
    ["a 64-bit period", '{"a":{"max":5,"per":9223372036854775807}}'],
    ["a 64-bit number as a plan", '{},"plans":{"pro":9223372036854775807}'],
  ])("refuses a file with %s in the terms of JSON, not of JavaScript", async (name, policies) => {
    const { exitCode, error } = await run(`policy apply ${file(`{"policies":${policies}}`)} --json`);
    expect(error).not.toMatch(/bigint|undefined/);
    expect([exitCode, JSON.parse(error).detail]).toEqual([1, expect.toBeMessage(`policy apply: ${name}`)]);
  });

  it.each(["utf8", "utf16le"] as const)(
    "reads the limit 2^63 - 1 exactly from a file in %s with a byte order mark",
    async (encoding) => {
      const text = '\ufeff{"policies":{"api":{"max":9223372036854775807,\r\n"per":"day"}}}';
      await json(`policy apply ${file(Buffer.from(text, encoding))}`);
      expect(await cluster.client.policies.get("api")).toMatchObject({ max: 2n ** 63n - 1n });
    },
  );

  it("with --prune deletes a policy that is missing from the file but has per-customer overrides only if --yes is given too", async () => {
    await json(`policy apply ${file({ old: { ...API, overrides: { a: { max: 1 } } } })}`);
    const path = file({ api: API });
    expect(await run(`policy apply ${path} --prune`)).toMatchObject({ exitCode: 2, out: "" });
    expect(await json("policy list")).toMatchObject([{ name: "old" }]);
    await json(`policy apply ${path} --prune --yes`);
    expect(await json("policy list")).toMatchObject([{ name: "api" }]);
  });

  it("first writes new per-customer overrides, then changes their policy, and last deletes the old overrides", async () => {
    await json(`policy apply ${file({ api: { ...API, overrides: { old: { max: 1 } } } })}`);
    cluster.sent.length = 0;
    await json(`policy apply ${file({ api: { ...API, max: 5, overrides: { a: { max: 100 } } } })} --prune`);
    expect(cluster.sent.map(({ line }) => line).filter((line) => !/^GET|dryRun/.test(line))).toEqual([
      "POST /v1/sessions",
      "PUT /v1/policies/api/subjects/a",
      "PUT /v1/policies/api",
      "DELETE /v1/policies/api/subjects/old",
    ]);
  });

  it("writes overrides concurrently without idempotency keys, and sends no request for an unchanged override", async () => {
    const overrides = Object.fromEntries(
      Array.from({ length: 40 }, (_, at) => [`s${at}`, { enforce: true, max: at }]),
    );
    const { token } = await cluster.client.createToken("ci", { policies: ["api:"], limit: ["api:"] });
    await cluster.client.setAccess({});
    cluster.sent.length = 0;
    let [open, most] = [0, 0];
    cluster.intercept = async (line, send) => {
      if (line.includes("dryRun")) return send();
      most = Math.max(most, ++open);
      return send().finally(() => open--);
    };
    expect(await json(`policy apply ${file({ api: { ...API, overrides } })} --token ${token}`)).toHaveLength(
      41,
    );
    expect(most).toBeGreaterThan(1);
    expect(most).toBeLessThan(40);
    expect(cluster.sent.filter(({ headers }) => headers.has("idempotency-key"))).toEqual([]);
    cluster.sent.length = 0;
    await json(
      `policy apply ${file({ api: { ...API, overrides: { ...overrides, s7: {} } } })} --token ${token}`,
    );
    expect(cluster.sent.map(({ line }) => line).filter((line) => line.includes("/subjects/"))).toEqual([
      "PUT /v1/policies/api/subjects/s7?dryRun=true",
      "PUT /v1/policies/api/subjects/s7",
    ]);
  });

  it("stores a policy and its override with a token that has only the policies permission", async () => {
    const { token } = await cluster.client.createToken("ci", { policies: ["api:"] });
    await cluster.client.setAccess({});
    const path = file({ api: { ...API, overrides: { a: { max: 1 } } } });
    expect(await json(`policy apply ${path} --token ${token}`)).toHaveLength(2);
    expect(await cluster.client.policies.get("api")).toMatchObject({ overrides: 1 });
  });

  describe("with plans", () => {
    const PRO = { limits: { api: { max: 600 } } };
    const apply = (policies: object, plans?: object): string =>
      `policy apply ${file(JSON.stringify({ policies, plans }))} --prune`;

    it("creates new policies first, then writes the plans, and only then changes or deletes policies", async () => {
      await json(
        apply({ api: API, old: API }, { pro: { limits: { old: {} } }, gone: { limits: { old: {} } } }),
      );
      const line = apply(
        { api: { ...API, max: 5 }, new: API },
        { pro: { limits: { ...PRO.limits, new: { enforce: false } } } },
      );
      const { out } = await run(`${line} --dry-run`);
      expect(out.replace(/:.*/g, "").split("\n")).toEqual([
        "+ policy new",
        "+ plan pro, policy api",
        "+ plan pro, policy new",
        "- plan pro, policy old",
        "~ policy api",
        "- plan gone, policy old",
        "- policy old",
      ]);
      expect(await run(line)).toMatchObject({ exitCode: 0, out });
      expect(await json(line)).toEqual([]);
      expect(await json(apply({ api: { ...API, max: 5 }, new: API }))).toEqual([]);
    });

    it.for<[string, object, object | undefined, string]>([
      ["drops a policy that a stored plan uses", {}, undefined, "POLICY_CONFLICT"],
      ["has a plan for a policy that the file drops", {}, { pro: PRO }, "POLICY_NOT_FOUND"],
      ["drops a plan that a subject is on", { api: API }, {}, "PLAN_CONFLICT"],
      ["has a null plan", { api: API }, { pro: null }, "INVALID_BODY"],
      ["has a plan without limits", { api: API }, { pro: {} }, "INVALID_BODY"],
      [
        "has a plan with a burst that its policy does not support",
        { api: API },
        { pro: { limits: { new: { burst: 5 } } } },
        "INVALID_BODY",
      ],
    ])("changes nothing if the file %s", async ([, policies, plans, code]) => {
      await json(apply({ api: API }, { pro: PRO }));
      await json("plan assign acme pro");
      const { index } = cluster.service;
      const { error } = await run(`${apply({ new: API, ...policies }, plans)} --json`);
      expect([JSON.parse(error).code, cluster.service.index]).toEqual([code, index]);
    });

    it("creates plans that plan list shows and plan assign gives to a subject", async () => {
      const from = "2040-01-01T00:00:00.000Z";
      await json(apply({ api: API }, { pro: PRO, team: PRO }));
      expect(await json(`plan assign acme pro --until ${from} --next team`)).toEqual([
        { subject: "acme", plan: "pro", next: { plan: "team", from }, changed: true },
      ]);
      await json("plan assign acme --none --dry-run");
      expect((await run("plan list")).out).toMatch(/^pro +1 +api +max 600$/m);
      expect((await run("subject acme")).out).toMatch(/^api +600 +1m +plan +0 +0 +600 +2030\S+ +true$/m);
      for (const words of ["acme", "acme pro --none", "acme pro --next team"])
        expect(await run(`plan assign ${words}`)).toMatchObject({ exitCode: 2 });
      expect((await run("plan assign acme --none")).error).toContain(from);
      expect(await json("subject acme")).toMatchObject([{ limits: [{ source: "policy" }] }]);
    });
  });

  it("reports no change if the file repeats a concurrency limit and notifyAt thresholds that were stored with policy set", async () => {
    await json("policy set jobs --max 2 --algorithm concurrent");
    await json("policy set mails --max 2 --per day --notify-at 100,80");
    expect(await json("policy update mails --notify-at 80 --notify-at 100")).toMatchObject([
      { changed: false },
    ]);
    const path = file({
      jobs: { max: 2, algorithm: "concurrent" },
      mails: { max: 2, per: "day", notifyAt: [80, 100] },
    });
    expect(await json(`policy apply ${path}`)).toEqual([]);
  });

  it("prints a control character in an override's customer name as \\u{1b} in an error, without escaping it twice", async () => {
    const { error } = await run(
      `policy apply ${file({ api: { ...API, overrides: { "\u001b": { burst: 1 } } } })}`,
    );
    expect(error).toContain('"\\u{1b}"');
  });

  it.each(["a", "b"])(
    "of a file with the policies a and b exits with 3 (unknown outcome) if the response for policy %s is lost",
    async (name) => {
      loseResponse(`PUT /v1/policies/${name}`);
      const { exitCode, error } = await run(`policy apply ${file({ a: API, b: API })}`);
      expect([exitCode, /--idempotency-key|member list/.test(error)]).toEqual([3, false]);
    },
  );

  it("exits with 1 and reports that 1 of 2 changes was made if writing the second policy fails", async () => {
    cluster.intercept = async (line, send) =>
      line === "PUT /v1/policies/b" ? Response.json({ code: "DISK_FULL" }, { status: 507 }) : send();
    const { exitCode, out, error } = await run(`policy apply ${file({ a: API, b: API })}`);
    expect([exitCode, out]).toEqual([1, expect.stringMatching(/^\+ policy a: .*$/)]);
    expect(error).toBeMessage("policy apply: stopped", "1 of 2", "policy b");
  });
});
