import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { editDistance, suggest } from "../../src/base/suggest.ts";
import { serveCommand } from "../../src/cli/cluster/nodes.ts";
import { COMMANDS, OPTIONS, parseCommandLine, UsageError } from "../../src/cli/index.ts";
import { suggestedLine } from "../../src/cli/parse.ts";
import { emptyVariables, strayVariables } from "../../src/cli/run.ts";
import type { Parsed } from "../../src/cli/shared/command.ts";
import { SHARED } from "../../src/cli/shared/options.ts";
import { parseAs } from "./arguments.ts";

function run(line: string, environment: Record<string, string> = {}): Parsed {
  const request = parseCommandLine(line.split(" "), environment);
  if (request.kind !== "run") throw new Error(`expected a command to run, got ${request.kind}`);
  return request.parsed;
}

/** The sentence with which a command line is refused. */
function refusal(line: string, environment: Record<string, string> = {}): string {
  try {
    run(line, environment);
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    throw error;
  }
  return "it was accepted";
}

describe("option precedence", () => {
  it("takes a flag over the environment, and the environment over the default", () => {
    expect(run("cluster").values["nodes"]).toBe(3);
    expect(run("cluster", { RAFTALLY_NODES: "5" }).values["nodes"]).toBe(5);
    expect(run("cluster --nodes 1", { RAFTALLY_NODES: "5" }).values["nodes"]).toBe(1);
  });

  it("records whether a value came from a flag, the environment or the default", () => {
    const environment = { RAFTALLY_PORT: "7000" };
    const parsed = run("cluster --nodes 3", environment);
    expect([parsed.source("nodes"), parsed.source("port"), parsed.source("data")]).toEqual([
      "flag",
      "environment",
      "default",
    ]);
  });

  it("treats an empty environment variable as unset", () => {
    expect(run("cluster", { RAFTALLY_NODES: "" }).values["nodes"]).toBe(3);
  });

  it("ignores an invalid environment variable for an option that the command does not have", () => {
    expect(run("incr k", { RAFTALLY_NODES: "many" }).values).not.toHaveProperty("nodes");
  });
});

describe("the command-line parser", () => {
  it("accepts an option's value after a space or after =", () => {
    expect(run("incr k --by 7").values["by"]).toBe(7n);
    expect(run("incr --by=7 k").values["by"]).toBe(7n);
  });

  it("accepts a negative number as an option's value", () => {
    expect(run("incr k --by -9223372036854775808").values["by"]).toBe(-(2n ** 63n));
  });

  it("takes a word after -- as an argument, even if it looks like an option", () => {
    expect(run("get -- --json").positionals).toEqual(["--json"]);
  });

  it("parses --members into IDs, peer addresses and API URLs", () => {
    const line =
      "serve --members n1=10.0.0.1:4100@http://10.0.0.1:4000/,n2=[::1]:4100@https://two.example/api";
    expect(run(line).values["members"]).toEqual([
      { id: "n1", peer: "10.0.0.1:4100", api: "http://10.0.0.1:4000" },
      { id: "n2", peer: "[::1]:4100", api: "https://two.example/api" },
    ]);
  });

  it("converts a duration in ms, s, m or h to milliseconds", () => {
    expect(run("get k --timeout 1.5s").values["timeout"]).toBe(1_500);
    expect(run("get k --timeout 250ms").values["timeout"]).toBe(250);
    expect(run("get k --timeout 2m").values["timeout"]).toBe(120_000);
    expect(run("get k --timeout 1h").values["timeout"]).toBe(3_600_000);
  });

  it("parses two-word commands such as member replace", () => {
    const { command, positionals } = run("member replace n1 n4 --json");
    expect([command.name, ...positionals]).toEqual(["member replace", "n1", "n4"]);
  });

  it("accepts a command with or without its optional argument", () => {
    expect(run("member transfer").positionals).toEqual([]);
    expect(run("member transfer n2").positionals).toEqual(["n2"]);
  });

  it("defaults --timeout to 5 s for member list and to 10 min for member add, unless RAFTALLY_TIMEOUT is set", () => {
    expect(run("member list").values["timeout"]).toBe(5_000);
    expect(run("member add http://h:1").values["timeout"]).toBe(600_000);
    expect(run("member add http://h:1", { RAFTALLY_TIMEOUT: "7s" }).values["timeout"]).toBe(7_000);
  });

  it("parses the addresses of --join and the DNS name of --discover", () => {
    expect(run("serve --join 10.0.0.1:4100,[::1]:4101").values["join"]).toEqual([
      { host: "10.0.0.1", port: 4100 },
      { host: "::1", port: 4101 },
    ]);
    expect(run("serve --discover dns:peers.default.svc:4100").values["discover"]).toEqual({
      name: "peers.default.svc",
      port: 4100,
    });
  });

  it("recognizes --help and --version in any position", () => {
    expect(parseCommandLine(["incr", "--help"], {}).kind).toBe("help");
    expect(parseCommandLine(["incr", "k", "-h"], {}).kind).toBe("help");
    expect(parseCommandLine(["serve", "--version"], {}).kind).toBe("version");
    expect(parseCommandLine(["-h", "localhost"], {}).kind).toBe("help");
    expect(parseCommandLine(["get", "-h", "localhost"], {}).kind).toBe("help");
    expect(parseCommandLine([], {}).kind).toBe("help");
  });
});

describe("an invalid command line", () => {
  const cases: readonly (readonly [string, string])[] = [
    ["a misspelled command", "clutser"],
    ["an unknown command", "xyzzy"],
    ["an option without a command", "--nodes 3"],
    ["a misspelled option", "cluster --noeds 3"],
    ["an unknown option", "cluster --qqqq"],
    ["an option of another command", "cluster --members n1"],
    ["a repeated option", "cluster --nodes 3 --nodes 5"],
    ["a last option without its value", "cluster --nodes"],
    ["an option followed by another option instead of its value", "cluster --data --port 1"],
    ["a cluster of 0 nodes", "cluster --nodes 0"],
    ["a node count with a decimal point", "cluster --nodes 3.0"],
    ["a port above 65535", "cluster --port 65536"],
    ["a word as the node count", "cluster now"],
    ["two node counts", "cluster 3 5"],
    ["two backup files", "backup a b"],
    ["an argument to serve, which takes none", "serve now"],
    ["incr without a key", "incr"],
    ["a fractional amount", "incr k 1.5"],
    ["an amount given both as an argument and with --by", "incr k 5 --by 3"],
    ["an amount beyond 64 bits", "incr k --by 9223372036854775808"],
    ["a misspelled subcommand", "member ad http://h:1"],
    ["member without a subcommand", "member --json"],
    ["member promote without a node", "member promote"],
    ["member replace with only one node", "member replace n1"],
    ["member replace with three nodes", "member replace a b c"],
    ["member transfer with two nodes", "member transfer a b"],
    ["member list with an option of incr", "member list --by 3"],
    ["a --join address without a port", "serve --join n1"],
    ["a --discover name in the wrong form", "serve --discover peers:4100"],
    ["the unknown role --join-as leader", "serve --join-as leader"],
    ["a non-boolean value for --json", "incr k --json=maybe"],
    ["an unknown consistency level", "get k --consistency eventual"],
    ["a timeout without a unit", "get k --timeout 5"],
    ["a URL without a scheme or port", "get k --url localhost"],
    ["an uppercase node ID", "serve --id N1"],
    ["a listen address without a host", "serve --listen 4000"],
    ["a slash in the cluster ID", "serve --cluster-id a/b"],
  ];

  it.each(cases)("is refused with a usage error that explains the mistake: %s", (_, line) => {
    expect(refusal(line)).toBeMessage(`usage: ${line}`);
  });

  it("that takes an invalid value from an environment variable is refused with an error that names the variable", () => {
    expect(refusal("cluster", { RAFTALLY_NODES: "x" })).toBeMessage(
      "invalid number",
      "RAFTALLY_NODES",
      9,
      '"x"',
    );
  });

  it.each([
    ["an ID without addresses", "n1"],
    ["an uppercase node ID", "n1=h:1@http://h:1,N2=h:2@http://h:2"],
    ["a peer address without a port", "n1=h@http://h:1"],
    ["an invalid API URL", "n1=h:1@h"],
    ["the same ID twice", "n1=h:1@http://h:2,n1=h:3@http://h:4"],
    ["the same peer address twice", "n1=h:1@http://h:2,n2=h:1@http://h:4"],
    ["the same API URL twice", "n1=h:1@http://h:2,n2=h:3@http://h:2"],
  ])("is refused with a usage error that explains the mistake if --members has %s", (_, list) => {
    expect(refusal(`serve --members ${list}`)).toBeMessage(`usage: serve --members ${list}`);
  });
});

/** The values that were given, by the name of their option, and the arguments. */
function told(argv: readonly string[], environment: Record<string, string> = {}): unknown {
  const request = parseCommandLine(argv, environment);
  if (request.kind !== "run") return request.kind;
  const { command, positionals, values, source } = request.parsed;
  const given = Object.entries(values).filter(([name]) => source(name as keyof typeof values) !== "default");
  return [command.name, ...positionals, Object.fromEntries(given)];
}

describe("a command line in the style of another tool, or with a typo", () => {
  it.each([
    ["increment visits", ["incr", "visits", {}]],
    ["INCRBY visits 5", ["incr", "visits", { by: 5n }]],
    ["incr visits -5", ["incr", "visits", { by: -5n }]],
    ["incr visits -by +5", ["incr", "visits", { by: 5n }]],
    ["incr visits —by 5", ["incr", "visits", { by: 5n }]],
    ["put visits 5", ["set", "visits", "5", {}]],
    ["rm visits", ["delete", "visits", {}]],
    ["del visits", ["delete", "visits", {}]],
    ["ls", ["list", {}]],
    ["ls visits:", ["list", { prefix: "visits:" }]],
    ["keys visits:*", ["list", { match: "visits:*" }]],
    ["member ls", ["member list", {}]],
    ["cluster 5", ["cluster", { nodes: 5 }]],
    ["status 127.0.0.1:5400", ["status", { url: ["http://127.0.0.1:5400"] }]],
    ["--url h:1 --json get visits", ["get", "visits", { url: ["http://h:1"], json: true }]],
    ["get k --url=http://h:1// --url [::1]:2", ["get", "k", { url: ["http://h:1", "http://[::1]:2"] }]],
    ["get k --url h:1,https://two.example,", ["get", "k", { url: ["http://h:1", "https://two.example"] }]],
    ["get k --timeout 1m30s", ["get", "k", { timeout: 90_000 }]],
    ["serve --badges=1 --log-level INFO", ["serve", { badges: true, logLevel: "info" }]],
    ["status --url h:1 h:2", ["status", { url: ["http://h:1", "http://h:2"] }]],
    ["version", "version"],
    ["-V", "version"],
    ["-help", "help"],
    ["member help", "help"],
  ])("is parsed as the equivalent raftally command if its meaning is unambiguous: %s", (line, expected) => {
    expect(told(line.split(" "))).toEqual(expected);
  });

  it.each([
    ["clutser --nodes 5", "cluster --nodes 5"],
    ["decr visits", "incr visits --by -1"],
    ["decrby visits 3 --url h:1", "incr visits --by -3 --url h:1"],
    ["decr visits --by 3 --min 0", "incr visits --by -3 --min 0"],
    ["reset visits", "set visits 0"],
    ["set visits=5", "set visits 5"],
    ["set visits = 5", "set visits 5"],
    ["incr --key visits --step 5", "incr visits --by 5"],
    ["set --value 5 --key visits", "set visits 5"],
    ["incr visits 1,000", "incr visits 1000"],
    ["incr visits --by −5", "incr visits --by -5"],
    ["get visits --timeout 5", "get visits --timeout 5s"],
    ["get visits --timeout=5000", "get visits --timeout=5000ms"],
    ["get visits --url localhost", "get visits --url http://localhost:4000"],
    ["get visits --url http://h:4000/#/events", "get visits --url http://h:4000"],
    ["get visits --url count.example:443", "get visits --url https://count.example"],
    ["get visits --endpoints h:1,h:2", "get visits --url h:1,h:2"],
    ["get visits --url h:1 h:2", "get visits --url h:1 --url h:2"],
    ["-h 10.0.0.1 -p 5400 get visits", "get visits --url http://10.0.0.1:5400"],
    ["get --prefix visits:", "list --prefix visits:"],
    ["list -o json", "list --json"],
    ["list --output=json", "list --json"],
    ["cluster -p 5400", "cluster --port 5400"],
    ["serve --listen 4000", "serve --listen 127.0.0.1:4000"],
    ["serve --listen :4000", "serve --listen 0.0.0.0:4000"],
    ["serve --listen ::1:4000", "serve --listen [::1]:4000"],
    ["serve --allow-origin shop.example", "serve --allow-origin https://shop.example"],
    ["doctor ./data", "doctor --data ./data"],
    ["snapshot save counts", "backup counts"],
    ["member ad http://h:1", "member add http://h:1"],
    ["incrment visits --count 5 --timeout 5", "incr visits --by 5 --timeout 5s"],
  ])("is refused, and the error for `%s` suggests `%s`", (line, expected) => {
    expect(correction(line)).toBe(expected);
  });

  it.each(["incr --bye 3", "incr a b", "cluster now", "stop", "get k --timeout 0", "status --yes-lose-data"])(
    "is refused without a suggested command if no valid correction exists: %s",
    (line) => {
      expect(correction(line)).toBeUndefined();
    },
  );

  it.each([
    "get visits --once bob",
    "set visits 5 --max 9",
    "allocate id 5 --if-absent",
    "delete visits --min 0",
  ])(
    "is refused without a suggested command if dropping the unsupported option would change its meaning: %s",
    (line) => {
      expect(correction(line)).toBeUndefined();
    },
  );

  function correction(line: string): string | undefined {
    try {
      run(line);
    } catch (error) {
      if (error instanceof UsageError) return suggestedLine(error, {})?.join(" ");
      throw error;
    }
    return "it was accepted";
  }
});

describe("option values with stray characters from files and editors", () => {
  it.each([
    ["a Windows line end", "5900\r"],
    ["white space that cannot be seen", "\ufeff\u00a05900\u200b "],
    ["quotes", '"5900"'],
    ["typographic quotes", "“5900”"],
  ])("are stripped of %s", (_, text) => {
    expect(told(["cluster"], { RAFTALLY_PORT: text })).toEqual(["cluster", { port: 5900 }]);
    expect(told(["cluster", "--port", text])).toEqual(["cluster", { port: 5900 }]);
  });

  it("are refused with the code point shown if an invisible character is in the middle", () => {
    expect(refusal("cluster", { RAFTALLY_PORT: "59\u200b00" })).toBeMessage(
      "invalid number",
      "RAFTALLY_PORT",
      65400,
      '"59<U+200B>00"',
    );
  });

  it("are parsed into the right members if a --members list is folded over several lines", () => {
    const members = "n1=h:1@http://h:2,\r\n  n2=h:3@http://h:4\n";
    expect(
      parseAs(serveCommand, ["serve"], { RAFTALLY_MEMBERS: members }).values.members?.map(({ id }) => id),
    ).toEqual(["n1", "n2"]);
  });

  it("lose a trailing carriage return in a path, unless a file has exactly that name", () => {
    const folder = mkdtempSync(join(tmpdir(), "raftally-parse-"));
    try {
      const path = join(folder, "data");
      expect(run("cluster", { RAFTALLY_DATA: `${path}\r` }).values["data"]).toBe(path);
      mkdirSync(`${path}\r`);
      expect(run("cluster", { RAFTALLY_DATA: `${path}\r` }).values["data"]).toBe(`${path}\r`);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it("lose the carriage return that a CRLF script adds to the last argument", () => {
    expect(told(["list\r"])).toEqual(["list", {}]);
    expect(told(["get", "visits", "--json\r"])).toEqual(["get", "visits", { json: true }]);
    expect(told(["incr", "visits\r"])).toEqual(["incr", "visits", {}]);
  });

  it("keep their surrounding spaces in free text such as --once", () => {
    expect(told(["incr", "k", "--once", " a "])).toEqual(["incr", "k", { once: " a " }]);
  });
});

describe("empty environment variables", () => {
  const said = (line: string, environment: Record<string, string>): string | undefined =>
    emptyVariables(run(line, environment), environment);

  it("count as unset, and cause a warning that names the value used instead", () => {
    expect(run("get k", { RAFTALLY_URL: '""\r' }).values["url"]).toEqual(["http://127.0.0.1:4000"]);
    expect(said("get k", { RAFTALLY_URL: "", RAFTALLY_TOKEN: " ", RAFTALLY_TIMEOUT: "1s" })).toBeMessage(
      "empty variables",
      "RAFTALLY_URL (--url is http://127.0.0.1:4000), RAFTALLY_TOKEN",
    );
  });

  it("cause no warning if a flag overrides them or the command does not use them", () => {
    expect(said("get k --url h:1", { RAFTALLY_URL: "", RAFTALLY_NODES: "" })).toBeUndefined();
  });
});

describe("unknown RAFTALLY_ variables", () => {
  it("are reported with the closest known name", () => {
    expect(strayVariables({ RAFTALLY_ADVERTIZE: "x", PATH: "y", RAFTALLY_ID: "n1" })).toEqual([
      expect.toBeMessage("unknown variable", "RAFTALLY_ADVERTIZE", "RAFTALLY_ADVERTISE"),
    ]);
  });

  it("are not reported if they are the variables that Kubernetes sets for a service called raftally", () => {
    const environment = {
      RAFTALLY_SERVICE_HOST: "10.0.0.1",
      RAFTALLY_SERVICE_PORT: "80",
      RAFTALLY_SERVICE_PORT_HTTP: "80",
      RAFTALLY_PORT_80_TCP_ADDR: "10.0.0.1",
    };
    expect(strayVariables(environment)).toEqual([]);
  });
});

describe("the definitions of the CLI's options and commands", () => {
  it("use no environment variable twice, and no flag twice within a command", () => {
    const variables = OPTIONS.flatMap((row) => row.env ?? []);
    for (const { name, options } of COMMANDS) {
      const flags = Object.values(options).map(({ flag }) => flag);
      expect(new Set(flags).size, name).toBe(flags.length);
    }
    expect(new Set(variables).size).toBe(variables.length);
  });

  it("name each environment variable RAFTALLY_ plus its flag in upper case", () => {
    for (const { flag, env } of OPTIONS) {
      if (env !== undefined) expect(env).toBe(`RAFTALLY_${flag.toUpperCase().replaceAll("-", "_")}`);
    }
  });

  it("list an option as shared only if at least two commands take it", () => {
    const { help: _, version: __, ...shared } = SHARED;
    for (const [name, option] of Object.entries(shared)) {
      const takers = COMMANDS.filter(({ options }) => Object.values(options).includes(option));
      expect(takers.length, name).toBeGreaterThan(1);
    }
  });

  it("override an option's default for a command only with a value that the option's parser accepts", () => {
    for (const { name, options, defaults = {} } of COMMANDS) {
      for (const [option, shown] of Object.entries(defaults)) {
        expect(options[option]?.read(shown ?? "").ok, name).toBe(true);
      }
    }
  });

  it("give each default a help text that parses to the actual default value", () => {
    for (const { fallback, fallbackText, read } of OPTIONS) {
      if (fallbackText === undefined || fallback === "") continue;
      expect(read(fallbackText)).toEqual({ ok: true, value: fallback });
    }
  });
});

describe("typo suggestions", () => {
  it("pick the candidate with the smallest edit distance, or with the typed prefix", () => {
    expect(suggest("idempotncy-key", ["id", "idempotency-key", "prefix"])).toBe("idempotency-key");
    expect(suggest("idem", ["id", "idempotency-key"])).toBe("idempotency-key");
  });

  it("are omitted if no candidate is close", () => {
    expect(suggest("zebra", ["nodes", "data", "port"])).toBeUndefined();
  });

  it("count a swap of adjacent letters as one edit", () => {
    expect(editDistance("noeds", "nodes")).toBe(1);
  });

  it("use an edit distance that is symmetric, and 0 only for equal words", async () => {
    const word = fc.string({ maxLength: 8 });
    await fc.assert(
      fc.property(word, word, (a, b) => {
        expect(editDistance(a, b)).toBe(editDistance(b, a));
        expect(editDistance(a, b) === 0).toBe(a === b);
      }),
    );
  });
});
