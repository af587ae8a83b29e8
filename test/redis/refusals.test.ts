/** Errors that a library may swallow are counted, and shown to the operator. */

import { describe, expect, it, onTestFinished, vi } from "vitest";
import { redactStatus } from "../../src/api/steps/response-bodies.ts";
import type { RespondingNode } from "../../src/client/doctor/poll.ts";
import { redisFindings } from "../../src/client/doctor/redis.ts";
import { RedisRefusals } from "../../src/node/telemetry/redis-refusals.ts";
import { ErrorTracker } from "../../src/redis/error-tracker.ts";
import { exchange, serveRestricted } from "./restricted.ts";

const EVERYTHING = { read: [""], count: [""], write: [""] };
const LARGE_SET = `SET s ${"x".repeat(4_097)}`;
const lines = (...commands: readonly string[]) => commands.map((command) => `${command}\r\n`).join("");

describe("the Redis port", () => {
  it("refuses LPUSH, ZADD and an oversized SET with errors that name the unsupported data type or the size limit", async () => {
    const {
      server: { port },
    } = await serveRestricted({ anonymous: EVERYTHING });
    const replies = await exchange(port, lines("LPUSH l 1", "zadd z 1 m", LARGE_SET));
    expect(replies.split("\r\n")).toEqual([
      expect.toBeMessage("other data type", "-ERR unknown command 'LPUSH'", "lists"),
      expect.toBeMessage("other data type", "-ERR unknown command 'zadd'", "sorted sets"),
      expect.toBeMessage("large value", "-ERR", 4_096),
      "",
    ]);
  });

  it("records an unsupported ZADD inside a script in its refusal statistics, and names the data type, even if the script catches the error", async () => {
    const {
      server: { port },
      service,
    } = await serveRestricted({ anonymous: EVERYTHING });
    const replies = await exchange(
      port,
      lines(`EVAL "return redis.pcall('ZADD','z',1,'m').err" 0`, "AUTH reader", "INFO refusals"),
    );
    expect(replies.split("\r\n")[1]).toBeMessage("other data type in a script", "sorted sets");
    expect(service.status().redisRefusals).toMatchObject([
      { kind: "unsupported_command", command: "zadd", count: 1 },
    ]);
  });

  it("counts refused commands by kind and name, but ignores clients' feature probes and NOSCRIPT", async () => {
    const {
      server: { port },
      service,
    } = await serveRestricted({ anonymous: EVERYTHING });
    const ignored = ["CLUSTER SLOTS", "CLIENT TRACKING ON", `EVALSHA ${"0".repeat(40)} 0`, "GET"];
    const refused = ["ZADD z 1 m", "ZADD z 2 m", "hunter2", LARGE_SET, "SELECT 99", "EVAL x -1"];
    const counting = ["DECRBY a 5", "GET a", "INCR a", "INCR a", "INCR a"];
    await exchange(port, lines("CLIENT SETNAME shop", ...counting, ...ignored, ...refused));
    const info = await exchange(port, lines("AUTH reader", "INFO all"));
    const client = '"shop" at 127.0.0.1';
    expect(service.status().redisRefusals).toMatchObject([
      { kind: "unsupported_command", command: "zadd", count: 2, client },
      { kind: "unsupported_command", command: "other", count: 1 },
      { kind: "non_integer_value", command: "set", count: 1 },
      { kind: "refused_select", command: "select", count: 1 },
      { kind: "failed_script", command: "eval", count: 1 },
    ]);
    expect(info).toContain("unsupported_command_zadd:count=2\r\n");
    expect(info).toContain("total_error_replies:10\r\n");
    expect(info).toContain("errorstat_NOSCRIPT:count=1\r\n");
    expect(info).toMatch(/cmdstat_eval:calls=1,.*,failed_calls=1\r\n/);
    expect(info).toMatch(/cmdstat_incr:calls=3,.*,failed_calls=0\r\n/);
    expect(JSON.stringify(redactStatus(service.status()))).not.toContain("shop");
  });

  it.for([
    [
      "a refusal of EXEC, not of SET, if a transaction sets an oversized string",
      ["MULTI", "INCR a", LARGE_SET, "EXEC"],
      [["non_integer_value", "exec"]],
    ],
    [
      "a refusal of EXEC, not of EVAL, if a script fails inside a transaction",
      ["MULTI", "EVAL x 0", "EXEC"],
      [["failed_script", "exec"]],
    ],
    [
      "nothing if a transaction with an oversized SET is discarded",
      ["MULTI", LARGE_SET, "DISCARD", "MULTI", "EXEC"],
      [],
    ],
    ["nothing for a GETEX with a non-integer TTL on a missing key", ["GETEX a EX soon"], []],
    [
      "a refusal of GETEX if it has a non-integer TTL and the key exists",
      ["INCR a", "GETEX a EX soon"],
      [["non_integer_value", "getex"]],
    ],
    [
      "a refusal of EXEC, not of GETEX, if a queued GETEX has a non-integer TTL",
      ["INCR a", "MULTI", "GETEX a EX soon", "EXEC"],
      [["non_integer_value", "exec"]],
    ],
  ] as const)("records in its refusal statistics %s", async ([, commands, refusals]) => {
    const { server, service } = await serveRestricted({ anonymous: EVERYTHING });
    await exchange(server.port, lines(...commands));
    await exchange(server.port, lines("AUTH reader", "INFO refusals"));
    expect(service.status().redisRefusals?.map(({ kind, command }) => [kind, command]) ?? []).toEqual(
      refusals,
    );
  });

  it("counts an MSET with a wrong number of arguments under rejected_calls in INFO, and one with an oversized value under failed_calls", async () => {
    const { server } = await serveRestricted({ anonymous: EVERYTHING });
    await exchange(server.port, lines("MSET a 1 b", `M${LARGE_SET}`));
    const info = await exchange(server.port, lines("AUTH reader", "INFO commandstats"));
    expect(info).toMatch(/cmdstat_mset:calls=2,.*,rejected_calls=1,failed_calls=1\r\n/);
  });

  it("leaves the commands of an unauthenticated client out of the refusal statistics", async () => {
    const {
      server: { port },
      service,
    } = await serveRestricted();
    expect(await exchange(port, lines("ZADD z 1 m", "AUTH reader", "INFO refusals"))).toContain("# Refusals");
    expect(service.status().redisRefusals).toBeUndefined();
  });
});

it("the error statistics match each error in the reply stream to its command, across several writes, and ignore -ERR inside a bulk string", () => {
  const found: string[] = [];
  const tracker = new ErrorTracker((command, message) => found.push(`${command}: ${message}`));
  for (const name of ["echo", "incr", "incr", "exec", "get"]) tracker.queued(name);
  tracker.replied("$7\r\n\r\n-ERR \r\n:1\r\n-ERR a\r\n", 2);
  tracker.replied("*3\r\n$-1\r\n%1\r\n+k\r\n*-1\r\n-ERR b\r\n-ERR c\r\n", 0);
  expect(found).toEqual(["incr: ERR a", "exec: ERR b", "get: ERR c"]);
});

const ZADD = { kind: "unsupported_command", command: "zadd", count: 3, ageMs: 0, client: "shop" } as const;

it("when Redis commands are refused repeatedly, the node logs the first at once, and sums up the rest in one line a minute later", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const logged: string[] = [];
  const refusals = new RedisRefusals(({ detail }) => logged.push(detail));
  for (const _ of [1, 2, 3]) refusals.add([ZADD]);
  vi.advanceTimersByTime(59_999);
  expect(logged).toEqual([expect.stringContaining("3 × unsupported_command zadd from shop")]);
  vi.advanceTimersByTime(600_000);
  expect(logged.slice(1)).toEqual([expect.stringContaining("6 × unsupported_command zadd")]);
  expect(refusals.list()).toMatchObject([{ count: 9 }]);
});

it("the doctor command warns about recently refused commands and names the client, but ignores old refusals", () => {
  const findings = (ageMs: number) =>
    redisFindings({ status: { id: "n1", redisRefusals: [{ ...ZADD, ageMs }] } } as unknown as RespondingNode);
  expect(findings(2_000)).toMatchObject([
    {
      code: "redis-unsupported-command",
      severity: "warning",
      what: expect.toBeMessage("finding for ZADD", 3, "ZADD", "shop"),
    },
  ]);
  expect(findings(900_000)).toEqual([]);
});
