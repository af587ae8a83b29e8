/** The Redis port's side of scripts, with a fake leader whose scripts return their first argument. */

import { createHash } from "node:crypto";
import { describe, expect, it, vi } from "vitest";
import { hashOfToken } from "../../src/node/access/index.ts";
import type { NodeRefusal, ScriptJob } from "../../src/node/service/index.ts";
import { decodeJob, encodeJob, type ScriptRequest } from "../../src/redis/scripting/job.ts";
import { SCRIPT_HASHES } from "../../src/redis/scripts.ts";
import { serveRestricted, setSetting } from "./restricted.ts";

const TEXT = "return ARGV[1]";
const SHA = createHash("sha1").update(TEXT).digest("hex");
const NOSCRIPT = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
const BROKEN = "-ERR Error compiling script (new function): user_script:1: unexpected symbol\r\n";
const [ADD = "", , GET = ""] = SCRIPT_HASHES;

type Job = ScriptRequest & Pick<ScriptJob, "keys" | "seed" | "isReadOnly"> & { readonly turn: string };

/** @param decide - returns a refusal, or the number of calls to run; all calls run by default. */
async function start(decide: (job: Job) => NodeRefusal["code"] | number | undefined = () => undefined) {
  const { service, connect } = await serveRestricted({ anonymous: { read: [""], write: [""] } });
  const jobs: Job[] = [];
  service.runScripts = async ({ request, caller: turn, ...fields }) => {
    const job = { ...fields, turn, ...decodeJob<ScriptRequest>(request) };
    jobs.push(job);
    const decision = decide(job);
    if (typeof decision === "string")
      return { kind: "failed", code: decision, detail: "no", retryAfterMs: 0 };
    const replies = job.calls
      .slice(0, decision)
      .map(({ sha, args }) => (job.sources[sha] === "(" ? BROKEN : `+${args[0]}\r\n`));
    return { kind: "ran", response: encodeJob({ replies }) };
  };
  const client = connect();
  const pipeline = async (...requests: readonly (readonly string[])[]): Promise<string[]> => {
    client.send(...requests);
    const replies: string[] = [];
    for (const _ of requests) replies.push(await client.reply());
    return replies;
  };
  return { service, jobs, client, pipeline };
}

const calls = (count: number) =>
  Array.from({ length: count }, (_, at) => ["EVAL", TEXT, "1", `k${at}`, `${at}`]);
const echoes = (count: number) => Array.from({ length: count }, (_, at) => `+${at}\r\n`);

it.for([
  ["EVAL with a non-integer key count", "EVAL x one", "ERR value is not an integer or out of range"],
  ["EVAL with a negative key count", "EVAL x -1", "ERR Number of keys can't be negative"],
  [
    "EVAL_RO with fewer keys than its key count",
    "EVAL_RO x 2 a",
    "ERR Number of keys can't be greater than number of args",
  ],
  ["EVALSHA with a malformed hash", "EVALSHA abc -1", "NOSCRIPT No matching script. Please use EVAL."],
  ["EVALSHA_RO with an unknown hash", `EVALSHA_RO ${SHA} 0`, "NOSCRIPT No matching script. Please use EVAL."],
  ["SCRIPT LOAD without a script", "SCRIPT LOAD", "ERR wrong number of arguments for 'script|load' command"],
  [
    "SCRIPT EXISTS without a hash",
    "SCRIPT EXISTS",
    "ERR wrong number of arguments for 'script|exists' command",
  ],
  [
    "SCRIPT FLUSH with an unknown option",
    "SCRIPT FLUSH NOW",
    "ERR SCRIPT FLUSH only support SYNC|ASYNC option",
  ],
  ["SCRIPT KILL while no script runs", "SCRIPT KILL", "NOTBUSY No scripts in execution right now."],
])(
  "refuses the command %s with the same error as Redis, without involving the leader",
  async ([, line = "", message]) => {
    const { client, jobs } = await start();
    expect(await client.ask(...line.split(" "))).toBe(`-${message}\r\n`);
    expect(jobs).toEqual([]);
  },
);

it("sends scripts to the leader with the client's identity, and marks them read-only if none of them may write", async () => {
  const { service, pipeline, jobs } = await start();
  const [writing, reading] = [
    ["EVAL", TEXT, "0"],
    ["EVAL_RO", TEXT, "0"],
  ];
  await pipeline(reading, writing);
  await pipeline(reading);
  await setSetting(service, "access", { may: { increment: [""] } });
  for (const token of ["writer", "reader"]) await pipeline(["AUTH", token], writing);
  expect(jobs.map(({ turn, isReadOnly }) => [turn, isReadOnly])).toEqual([
    ["address 127.0.0.1", false],
    ["address 127.0.0.1", true],
    ["token writer", false],
    ["token reader", true],
  ]);
});

describe("pipelined scripts", () => {
  it("keep their random seeds when they are sent to the leader again", async () => {
    const { pipeline, jobs } = await start(() => 2);
    await pipeline(...calls(5));
    expect(jobs.map(({ seed }) => seed - (jobs[0]?.seed ?? 0))).toEqual([0, 2, 4]);
  });

  it("reach the leader in one request, and an EVALSHA finds a script from an earlier EVAL of the pipeline, but not from a later one", async () => {
    const { pipeline, jobs } = await start();
    const replies = await pipeline(
      ["EVALSHA", SHA, "0", "early"],
      ["EVAL", TEXT, "1", "a", "first"],
      ["EVALSHA_RO", SHA.toUpperCase(), "2", "a", "b", "second"],
    );
    expect(replies).toEqual([NOSCRIPT, "+first\r\n", "+second\r\n"]);
    expect(jobs).toMatchObject([{ keys: ["a", "b"], sources: { [SHA]: TEXT }, protocol: 2 }]);
    expect(jobs[0]?.calls.map(({ isReadOnly }) => isReadOnly)).toEqual([undefined, true]);
  });

  it("are split into requests to the leader of at most 256 scripts", async () => {
    const { pipeline, jobs } = await start();
    expect(await pipeline(...calls(600))).toEqual(echoes(600));
    expect(Math.max(...jobs.map((job) => job.calls.length))).toBe(256);
  });

  it("are resubmitted from the first script that did not run if the leader runs only some of them", async () => {
    const { pipeline, jobs } = await start(() => 2);
    expect(await pipeline(...calls(5))).toEqual(echoes(5));
    expect(jobs.map(({ keys }) => keys[0])).toEqual(["k0", "k2", "k4"]);
  });

  it("are resent in smaller groups if the leader refuses their keys, until only the offending script fails", async () => {
    const { pipeline } = await start(({ keys }) => (keys.includes("k2") ? "INVALID_BODY" : undefined));
    expect(await pipeline(...calls(6))).toEqual(echoes(6).with(2, "-ERR no\r\n"));
  });

  it("are retried after NO_LEADER or OVERLOADED, but fail with UNKNOWNOUTCOME and no retry if they may have run", async () => {
    const codes: NodeRefusal["code"][] = ["NO_LEADER", "OVERLOADED", "OUTCOME_UNKNOWN"];
    const { pipeline, jobs } = await start(() => codes.shift());
    expect(await pipeline(...calls(2))).toEqual(Array(2).fill(expect.stringMatching(/^-UNKNOWNOUTCOME/)));
    expect(jobs).toHaveLength(3);
  });
});

describe("the script cache", () => {
  it("keeps scripts that compile until SCRIPT FLUSH, and built-in scripts permanently", async () => {
    const { pipeline } = await start();
    const broken = createHash("sha1").update("(").digest("hex");
    const exists = ["SCRIPT", "EXISTS", SHA, broken, ADD];
    const loads = [
      ["SCRIPT", "LOAD", TEXT],
      ["EVALSHA", SHA, "0", "x"],
      ["SCRIPT", "LOAD", "("],
      ["EVAL", "(", "0"],
    ];
    expect(await pipeline(...loads)).toEqual([`$40\r\n${SHA}\r\n`, "+x\r\n", BROKEN, BROKEN]);
    expect(await pipeline(exists, ["SCRIPT", "FLUSH", "async"], exists, ["EVALSHA", SHA, "0"])).toEqual([
      "*3\r\n:1\r\n:0\r\n:1\r\n",
      "+OK\r\n",
      "*3\r\n:0\r\n:0\r\n:1\r\n",
      NOSCRIPT,
    ]);
  });

  it("stores a script only once if EVAL sends it twice, and serves a later EVALSHA without asking the cluster for it", async () => {
    const { client, service } = await start();
    const [find, store] = [vi.spyOn(service, "findScripts"), vi.spyOn(service, "storeScripts")];
    for (const command of ["EVAL", "EVAL", "EVALSHA"])
      await client.ask(command, command === "EVAL" ? TEXT : SHA, "0");
    expect([find.mock.calls.length, store.mock.calls.length]).toEqual([0, 1]);
  });

  it("accepts SCRIPT LOAD and returns the hash even while there is no leader", async () => {
    const { client, service, jobs } = await start();
    service.about = { leader: undefined, role: "follower" };
    expect(await client.ask("SCRIPT", "LOAD", TEXT)).toBe(`$40\r\n${SHA}\r\n`);
    expect(jobs).toEqual([]);
  });

  it("refuses a script that is too large, and keeps the connection", async () => {
    const { pipeline } = await start();
    const [text, refusal] = [" ".repeat(65_537), expect.toBeMessage("long script", "-ERR", 65_536)];
    expect(
      await pipeline(["EVAL", text, "0"], ["SCRIPT", "LOAD", text], ["EVAL", text.slice(1), "0", "x"]),
    ).toEqual([refusal, refusal, "+x\r\n"]);
  });
});

describe("built-in scripts (known rate limiter scripts)", () => {
  it("are refused under EVALSHA_RO if they write", async () => {
    const { pipeline } = await start();
    expect(await pipeline(["EVALSHA_RO", ADD, "1", "a", "1", "60"], ["EVALSHA_RO", GET, "1", "a"])).toEqual([
      "-ERR Write commands are not allowed from read-only scripts.\r\n",
      "*2\r\n$-1\r\n:-2\r\n",
    ]);
  });

  it("run inside MULTI, while any other script in the transaction gets an error", async () => {
    const { pipeline } = await start();
    const replies = await pipeline(
      ["MULTI"],
      ["EVALSHA", ADD, "1", "a", "1", "60"],
      ["EVAL", TEXT, "0"],
      ["EXEC"],
    );
    expect(replies[3]).toBeMessage("script in MULTI", /^\*2\r\n\*2\r\n:1\r\n:\d+\r\n-ERR/);
  });
});

it("sends the client's permissions to the leader with a script, and leaves out the keys that the client may not access", async () => {
  const { pipeline, service, jobs } = await start();
  await setSetting(service, "token:shop", { hash: hashOfToken("shop"), may: { count: ["shop:"] } });
  await setSetting(service, "access", { may: {} });
  const replies = await pipeline(
    ["AUTH", "shop"],
    ["EVAL", TEXT, "2", "shop:a", "bank:a", "x"],
    ["SCRIPT", "FLUSH"],
  );
  expect(replies).toEqual(["+OK\r\n", "+x\r\n", expect.stringMatching(/^-NOPERM/)]);
  expect(jobs).toMatchObject([
    { keys: ["shop:a"], caller: { token: "shop", permissions: { count: ["shop:"] } } },
  ]);
});
