/** set, delete, allocate, sum, watch and top, against servers that answer as nodes do. */

import type { ServerResponse } from "node:http";
import { describe, expect, it } from "vitest";
import { runCommandLine } from "../../src/cli/index.ts";
import {
  type Answer,
  deadUrl,
  fakeNode,
  hangUp,
  inTurn,
  json,
  problem,
  routes,
} from "../client/fake-node.ts";
import { until } from "../support/until.ts";
import { start } from "./processes.ts";
import { raftally } from "./terminal.ts";

const ROW = '{"key":"k","value":9223372036854775807,"revision":3,"changed":true,"index":7,"term":2}';

describe("raftally set", () => {
  it("sends a negative value unchanged, and prints the value from the response", async () => {
    const node = await fakeNode(json(200, ROW));
    const ran = await raftally(["set", "k", "-5", "--url", node.url]);
    expect(ran).toEqual({ exitCode: 0, out: "9223372036854775807", error: "" });
    expect(node.asked[0]).toMatchObject({ method: "PUT", path: "/v1/counters/k", body: '{"value":-5}' });
  });

  it("sends --without-holds as withoutHolds in the body", async () => {
    const node = await fakeNode(json(200, ROW));
    await raftally(["set", "k", "10", "--without-holds", "--url", node.url]);
    expect(node.asked[0]?.body).toBe('{"value":10,"withoutHolds":true}');
  });

  it.each([
    ["--if-revision 12", "if-match", '"12"'],
    ["--if-exists", "if-match", "*"],
    ["--if-absent", "if-none-match", "*"],
  ])("sends the condition %s as an HTTP precondition header", async (flags, header, value) => {
    const node = await fakeNode(json(200, ROW));
    await raftally(["set", "k", "1", ...flags.split(" "), "--url", node.url]);
    expect(node.asked[0]?.headers[header]).toBe(value);
  });

  it("exits with 1 and explains REVISION_MISMATCH if --if-revision is outdated", async () => {
    const node = await fakeNode(problem("REVISION_MISMATCH", { detail: "it is at revision 14" }));
    const ran = await raftally(["set", "k", "1", "--if-revision", "12", "--url", node.url]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toBeMessage(
      "set: other revision",
      'set "k" to 1',
      "REVISION_MISMATCH",
      "it is at revision 14",
    );
  });

  it("refuses a non-numeric value, or two conditions at once, without a request", async () => {
    const node = await fakeNode(json(200, ROW));
    const wrong = await raftally(["set", "k", "many", "--url", node.url]);
    expect(wrong.exitCode).toBe(2);
    expect(wrong.error).toBeMessage("set: no number", "VALUE", "many");
    const both = await raftally(["set", "k", "1", "--if-absent", "--if-exists", "--url", node.url]);
    expect(both.error).toBeMessage("set: two conditions", "--if-absent", "--if-exists");
    expect(node.asked).toEqual([]);
  });
});

describe("raftally delete", () => {
  it('of a counter that does not exist prints the value 0 and "nothing changed"', async () => {
    const text = '{"key":"k","value":0,"revision":0,"changed":false,"index":7,"term":2}';
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["delete", "k", "--if-revision", "3", "--url", node.url]);
    expect(ran).toEqual({ exitCode: 0, out: "0", error: "(nothing changed)" });
    expect(node.asked[0]).toMatchObject({ method: "DELETE", path: "/v1/counters/k" });
    expect(node.asked[0]?.headers["if-match"]).toBe('"3"');
  });

  it("sends --if-exists as If-Match: *, and refuses two conditions or revision 0", async () => {
    const node = await fakeNode(json(200, ROW));
    await raftally(["delete", "k", "--if-exists", "--url", node.url]);
    expect(node.asked[0]?.headers["if-match"]).toBe("*");
    for (const flags of [
      ["--if-exists", "--if-revision", "3"],
      ["--if-revision", "0"],
    ]) {
      const ran = await raftally(["delete", "k", ...flags, "--url", node.url]);
      expect([ran.exitCode, ran.error]).toEqual([2, expect.stringContaining("--if-revision")]);
    }
    expect(node.asked.length).toBe(1);
  });

  it("exits with 3 and prints the idempotency key for a retry if the outcome is unknown", async () => {
    const node = await fakeNode(hangUp);
    const ran = await raftally(["delete", "k", "--url", node.url, "--timeout", "200ms"]);
    expect(ran.exitCode).toBe(3);
    expect(ran.error).toBeMessage("delete: outcome unknown", /(?<=why: ).*/, /--idempotency-key [^,]+/);
  });
});

describe("raftally allocate", () => {
  const text = '{"key":"orders","from":101,"to":200,"count":100,"value":200,"revision":3,"index":7,"term":2}';

  it("prints the first and last number of the allocated range", async () => {
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["allocate", "orders", "100", "--max", "1000", "--url", node.url]);
    expect(ran).toEqual({ exitCode: 0, out: "101 200", error: "" });
    expect(node.asked[0]).toMatchObject({
      path: "/v1/counters/orders/allocate",
      body: '{"count":100,"max":1000}',
    });
  });

  it("prints the allocated range as JSON with --json", async () => {
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["allocate", "orders", "100", "--json", "--url", node.url]);
    expect(JSON.parse(ran.out)).toMatchObject({ from: 101, to: 200, count: 100, replayed: false });
  });
});

describe("the options --per, --zone, --anchor and --at, which select a counter's calendar period,", () => {
  const FLAGS = "--per month --zone Asia/Tokyo --anchor 2026-01-31 --at 2026-03-01T00:00:00+01:00".split(" ");
  const SENT = { per: "month", zone: "Asia/Tokyo", anchor: "2026-01-31", at: "2026-03-01T00:00:00+01:00" };

  it.each(["incr k", "allocate k 1", "get k"])("are sent to the node by `%s`", async (line) => {
    const node = await fakeNode(json(200, ROW.replace("{", '{"from":1,"to":1,"count":1,')));
    expect((await raftally([...line.split(" "), ...FLAGS, "--url", node.url])).exitCode).toBe(0);
    const { path = "", body = "" } = node.asked[0] ?? {};
    const sent = body === "" ? Object.fromEntries(new URL(path, node.url).searchParams) : JSON.parse(body);
    expect(sent).toMatchObject(SENT);
  });

  it("make raftally get name the period in its error if the counter does not exist", async () => {
    const node = await fakeNode(problem("COUNTER_NOT_FOUND"));
    const ran = await raftally(["get", "k", "--per", "week", "--url", node.url]);
    expect(ran.error).toBeMessage("get: no counter in the period", '"k"', "week");
  });

  it.each([
    ["incr k --at 2026-03-01T00:00:00Z", "--at needs --per"],
    ["allocate k 1 --zone UTC", "--zone needs --per"],
    ["get k --per day --anchor 2026-01-31", "--anchor needs --per month"],
  ])(
    "make `%s` exit with 2, because it lacks the --per value that its last option needs",
    async (line, message) => {
      expect(await raftally(line.split(" "))).toMatchObject({
        exitCode: 2,
        error: expect.stringContaining(message),
      });
    },
  );
});

describe("raftally incr --on-limit saturate", () => {
  it("reports how much of the amount was added before the counter reached --max", async () => {
    const row = ROW.replace('"index"', '"applied":2,"index"');
    const node = await fakeNode(json(200, row));
    const line = "incr k --by 5 --max 10 --on-limit saturate";
    const ran = await raftally([...line.split(" "), "--url", node.url]);
    expect(node.asked[0]?.body).toBe('{"by":5,"max":10,"onLimit":"saturate"}');
    expect(ran.error).toBeMessage("incr: saturated", 2, 5);
  });
});

describe("raftally list", () => {
  it('sends --match and --order in the query, and prints "No key matches" if the response is empty', async () => {
    const node = await fakeNode(json(200, '{"counters":[],"index":3,"term":1}'));
    const ran = await raftally(["list", "--match", "v:*", "--order", "-value", "--url", node.url]);
    expect(node.asked[0]?.path).toBe(
      "/v1/counters?match=v%3A*&order=-value&limit=1000&consistency=linearizable",
    );
    expect(ran.error).toBe('No key matches "v:*".');
  });
});

describe("--min-index, the lowest log index at which a read may be served,", () => {
  it.each([
    ["get k", "/v1/counters/k", ROW],
    ["list", "/v1/counters", '{"counters":[],"index":7,"term":2}'],
    ["sum", "/v1/sum", '{"prefix":"","sum":0,"counters":0,"groups":[],"more":false,"index":7,"term":2}'],
  ])("is sent as minIndex by `%s`, even with --consistency stale", async (line, path, text) => {
    const node = await fakeNode(json(200, text));
    const flags = ["--consistency", "stale", "--min-index", "7", "--url", node.url];
    expect((await raftally([...line.split(" "), ...flags])).exitCode).toBe(0);
    const asked = new URL(node.asked[0]?.path ?? "", node.url);
    expect(asked.pathname).toBe(path);
    expect([asked.searchParams.get("consistency"), asked.searchParams.get("minIndex")]).toEqual([
      "stale",
      "7",
    ]);
  });
});

describe("raftally sum", () => {
  const huge = "1208925819614629174706176";
  const text =
    `{"prefix":"v:","sum":${huge},"counters":1200,"groups":[{"prefix":"v:a:","sum":${huge},"counters":1199},` +
    '{"prefix":"v:b","sum":0,"counters":1}],"more":true,"index":3,"term":1}';

  it("prints a sum beyond 64 bits exactly, and nothing else", async () => {
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["sum", "v:", "--url", node.url]);
    expect(node.asked[0]?.path).toBe("/v1/sum?prefix=v%3A&consistency=linearizable");
    expect(ran.out).toBe(huge);
  });

  it("with --depth prints a table of the sums per key prefix, and a note if the node truncated the list", async () => {
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["sum", "v:", "--depth", "1", "--url", node.url]);
    expect(ran.out.split("\n").map((line) => line.split(/ {2,}/))).toEqual([
      ["prefix", "sum", "counters"],
      ["v:a:", huge, "1,199"],
      ["v:b", "0", "1"],
      ["(all)", huge, "1,200"],
    ]);
    expect(ran.error).toBeMessage("sum: more groups");
  });

  it("with --json prints a sum beyond 64 bits without losing a digit", async () => {
    const node = await fakeNode(json(200, text));
    const ran = await raftally(["sum", "v:", "--depth", "1", "--json", "--url", node.url]);
    expect(ran.out).toContain(`"sum":${huge},"counters":1200,"groups":[{"prefix":"v:a:"`);
  });
});

const OPEN = 'event: open\nid: 4\ndata: {"revision":4,"index":9,"term":2,"value":12,"exists":true}\n\n';

function change(to: number, deleted = false): string {
  const data = `{"key":"a\\tb","value":${to},"revision":${to},"from":${to},"to":${to},"deleted":${deleted}}`;
  return `event: change\nid: ${to}\ndata: ${data}\n\n`;
}

function stream(text: string, then: (response: ServerResponse) => void = () => {}): Answer {
  return (_asked, response) => {
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write(text, () => then(response));
  };
}

describe("raftally watch", () => {
  it("prints a counter's current value, and then each new value or its deletion", async () => {
    const node = await fakeNode(stream(OPEN + change(5) + change(6, true)));
    const ran = await raftally(["watch", "k", "--limit", "2", "--url", node.url]);
    expect(ran).toEqual({ exitCode: 0, out: "12\n5\ndeleted", error: "" });
    expect(node.asked[0]?.path).toBe("/v1/watch?key=k&consistency=linearizable");
  });

  it("with --prefix prints the value and key of each change, and resumes from the last event ID after a disconnect", async () => {
    const resync = 'event: resync\nid: 8\ndata: {"revision":8,"index":1,"term":1,"reason":"too old"}\n\n';
    const node = await fakeNode(
      inTurn(
        stream(change(5), (response) => response.end()),
        stream(resync + change(9)),
      ),
    );
    const ran = await raftally(["watch", "--prefix", "a", "--after", "4", "--limit", "2", "--url", node.url]);
    expect(ran.out).toBe("5 a\\u{9}b\n9 a\\u{9}b");
    expect(ran.error).toBeMessage("watch: reconnected", node.url, "too old");
    expect(node.asked.map(({ headers }) => headers["last-event-id"])).toEqual(["4", "5"]);
  });

  it("with --json prints the initial value and each change as one JSON line", async () => {
    const node = await fakeNode(stream(OPEN + change(5)));
    const ran = await raftally(["watch", "k", "--limit", "1", "--json", "--url", node.url]);
    expect(ran.out.split("\n").map((line) => JSON.parse(line))).toEqual([
      { kind: "open", revision: 4, index: 9, term: 2, value: 12, exists: true },
      { kind: "change", key: "a\tb", value: 5, revision: 5, from: 5, to: 5, deleted: false },
    ]);
  });

  it("exits with 0 on Ctrl-C", async () => {
    const node = await fakeNode(stream(OPEN));
    const running = start(["watch", "k", "--url", node.url]);
    await running.until(/12/);
    running.child.kill("SIGINT");
    expect(await running.ended).toMatchObject({ exitCode: 0, out: "12\n" });
  });

  it("exits with 1 on Ctrl-C before --limit changes have arrived", async () => {
    const node = await fakeNode(stream(OPEN));
    const running = start(["watch", "k", "--limit", "1", "--url", node.url]);
    await running.until(/12/);
    running.child.kill("SIGINT");
    expect((await running.ended).exitCode).toBe(1);
  });

  it("stops after --timeout, with exit code 1 if fewer than --limit changes have arrived", async () => {
    const node = await fakeNode(stream(OPEN + change(5)));
    const line = ["watch", "k", "--url", node.url, "--timeout", "1s"];
    expect(await raftally(line)).toEqual({ exitCode: 0, out: "12\n5", error: "" });
    expect(await raftally([...line, "--limit", "1"])).toMatchObject({ exitCode: 0 });
    expect(await raftally([...line, "--limit", "2"])).toEqual({
      exitCode: 1,
      out: "12\n5",
      error: expect.toBeMessage("watch: timed out", 1, 2),
    });
    const nobody = await raftally(["watch", "k", "--url", await deadUrl(), "--timeout", "300ms"]);
    expect(nobody).toMatchObject({ exitCode: 1, error: expect.stringContaining("Could not watch") });
  });

  it("keeps watching beyond RAFTALLY_TIMEOUT, which limits only single requests", async () => {
    const late = stream(OPEN, (response) => void setTimeout(() => response.write(change(5)), 400));
    const node = await fakeNode(late);
    const ran = await raftally(["watch", "k", "--limit", "1", "--url", node.url], {
      RAFTALLY_TIMEOUT: "200ms",
    });
    expect(ran).toEqual({ exitCode: 0, out: "12\n5", error: "" });
  });

  it("exits with 1 if the node is overloaded, and with 2 if given both a key and --prefix", async () => {
    const node = await fakeNode(problem("OVERLOADED", { detail: "too many watchers", retryAfterMs: 60_000 }));
    const ran = await raftally(["watch", "--url", node.url, "--timeout", "200ms"]);
    expect(ran.exitCode).toBe(1);
    expect(ran.error).toContain("Could not watch all counters");
    const both = await raftally(["watch", "k", "--prefix", "a", "--url", node.url]);
    expect(both).toMatchObject({ exitCode: 2 });
  });
});

/** Two readings, and from then on the second again. */
function growing(): Answer {
  const row = (key: string, value: number): string => `{"key":"${key}","value":${value},"revision":1}`;
  const page = (...rows: readonly string[]): Answer =>
    json(200, `{"counters":[${rows.join(",")}],"index":3,"term":1}`);
  const sum = (value: number): Answer =>
    json(200, `{"prefix":"","sum":${value},"counters":3,"groups":[],"more":false,"index":3,"term":1}`);
  return routes({
    "GET /v1/counters": inTurn(page(row("a", 1000), row("b", 50)), page(row("a", 21_000), row("new", 60))),
    "GET /v1/sum": inTurn(sum(1_050), sum(21_060)),
  });
}

describe("a key with an invisible character", () => {
  const key = "visits\\u00a0";
  const page = `{"counters":[{"key":"${key}","value":5,"revision":1}],"index":3,"term":1}`;
  const sum = `{"prefix":"","sum":5,"counters":1,"groups":[{"prefix":"${key}","sum":5,"counters":1}],"more":false,"index":3,"term":1}`;
  const answers = routes({ "GET /v1/counters": json(200, page), "GET /v1/sum": json(200, sum) });

  it.each([["list"], ["sum", "--depth", "1"], ["top", "--once", "--interval", "100ms"]])(
    "is escaped on a terminal, and printed unchanged to a pipe, by raftally %s",
    async (...line) => {
      const node = await fakeNode(answers);
      const argv = [...line, "--url", node.url];
      expect((await raftally(argv)).out).toMatch(/^visits\u00a0 +5/m);
      const out: string[] = [];
      const screen = { rows: 24, columns: 80, show: () => {} };
      await runCommandLine(argv, {}, { out: (text) => out.push(text), error: () => {}, screen });
      expect(out.join("\n")).toMatch(/^visits<U\+00A0> +5/m);
    },
  );
});

describe("raftally top", () => {
  it("prints one table with each counter's growth per second if the output is not a terminal", async () => {
    const node = await fakeNode(growing());
    const ran = await raftally(["top", "--interval", "200ms", "--limit", "5", "--url", node.url]);
    const [head = "", , titles, first = "", second] = ran.out.split("\n");
    expect(head).toMatch(/^3 counters, sum 21060, [0-9,]+ a second$/);
    expect(titles).toMatch(/^key +value +per second$/);
    const perSecond = Number(/^a +21000 +([0-9,]+)$/.exec(first)?.[1]?.replaceAll(",", ""));
    // 20,000 in 200 ms or, on a busy machine, any longer time.
    expect(perSecond).toBeGreaterThan(0);
    expect(perSecond).toBeLessThanOrEqual(105_000);
    expect(second).toMatch(/^new +60 +-$/);
    expect(node.asked[0]?.path).toBe("/v1/counters?order=-value&limit=5&consistency=linearizable");
  });

  it("prints one JSON line for each counter with --json", async () => {
    const node = await fakeNode(growing());
    const line = ["top", "--once", "--json", "--interval", "100ms", "--match", "v*", "--url", node.url];
    const rows = (await raftally(line)).out.split("\n").map((text) => JSON.parse(text));
    expect(rows[0]).toMatchObject({ key: "a", value: 21_000, perSecond: expect.any(Number) });
    expect(rows[1]).toMatchObject({ key: "new", perSecond: null });
    expect(node.asked[0]?.path).toContain("match=v*");
  });

  it("keeps refreshing on a terminal after a failed request, and shows the error", async () => {
    const node = await fakeNode(inTurn(growing(), growing(), problem("INVALID_QUERY"), growing()));
    const shown: string[] = [];
    const screen = {
      rows: 24,
      columns: 80,
      show: (lines: readonly string[]) => shown.push(lines.join("\n")),
    };
    const terminal = { out: () => {}, error: () => {}, screen };
    const argv = ["top", "--interval", "100ms", "--url", node.url];
    const ended = runCommandLine(argv, {}, terminal);
    await until(() => shown.length >= 3, "three pictures");
    process.emit("SIGINT");
    expect(await ended).toBe(0);
    expect(shown[0]).toMatch(/^3 counters, sum 1050\n/);
    expect(shown.some((text) => text.includes("refused to read the highest counters"))).toBe(true);
  });

  it("exits with 0 after --timeout on a terminal", async () => {
    const node = await fakeNode(growing());
    const shown: string[] = [];
    const show = (lines: readonly string[]): void => void shown.push(lines.join("\n"));
    const terminal = { out: () => {}, error: () => {}, screen: { rows: 24, columns: 80, show } };
    const argv = ["top", "--interval", "100ms", "--timeout", "1s", "--url", node.url];
    expect(await runCommandLine(argv, {}, terminal)).toBe(0);
    expect(shown.length).toBeGreaterThan(0);
  });
});
