import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { serveCommand } from "../../src/cli/commands/nodes.ts";
import { UsageError } from "../../src/cli/index.ts";
import { type ServeConfig, serveConfig } from "../../src/cli/serve-config.ts";
import { parseAs } from "./arguments.ts";

let directory = "";
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-config-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

function config(line: string, environment: Record<string, string> = {}, host = "Host_1"): ServeConfig {
  const parsed = parseAs(
    serveCommand,
    ["serve", ...line.split(" ").filter((word) => word !== "")],
    environment,
  );
  return serveConfig(parsed.values, host);
}

function refusal(line: string, environment: Record<string, string> = {}): string {
  try {
    config(line, environment);
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    throw error;
  }
  return "it was accepted";
}

const BASE = "--id n1 --cluster-id c";
const LOCAL = `${BASE} --members n1=127.0.0.1:4100@http://127.0.0.1:4000,n2=127.0.0.1:4101@http://127.0.0.1:4001`;
const REMOTE = `${BASE} --members n1=10.0.0.1:4100@http://10.0.0.1:4000,n2=10.0.0.2:4100@http://10.0.0.2:4000`;

describe("the configuration of a node that joins", () => {
  const JOIN = "--join 127.0.0.1:4100 --listen 127.0.0.1:4003 --listen-peer 127.0.0.1:4103";

  it("names only the node itself, and neither needs a cluster id nor members", async () => {
    const { id, clusterId, members, join } = config(`--id n4 ${JOIN}`);
    expect([id, clusterId]).toEqual(["n4", undefined]);
    expect(members).toEqual([{ id: "n4", peer: "127.0.0.1:4103", api: "http://127.0.0.1:4003" }]);
    expect([join?.as, join?.told, await join?.seeds()]).toEqual([
      "learner",
      "127.0.0.1:4100",
      ["127.0.0.1:4100"],
    ]);
  });

  it("takes its name from the first part of the host name", () => {
    expect(config(JOIN, {}, "Raftally-3.raftally.default.svc").id).toBe("raftally-3");
    expect(config("--discover dns:peers:4100", {}, "pod-7").id).toBe("pod-7");
  });

  it("takes its addresses from --advertise and --advertise-peer", () => {
    const line = "--listen 0.0.0.0:4000 --listen-peer 0.0.0.0:4100 --join a:4100 --secret 0123456789abcdef";
    const where = "--advertise http://n4.example:4000 --advertise-peer n4.example:4100";
    expect(config(`--id n4 ${line} ${where}`).members).toEqual([
      { id: "n4", peer: "n4.example:4100", api: "http://n4.example:4000" },
    ]);
  });

  it("makes the cluster where the list of members names it, and joins where it does not", () => {
    expect(config(`${LOCAL} --join 127.0.0.1:4100`).join).toBeUndefined();
    expect(config(`${LOCAL.replace("--id n1", "--id n9")} ${JOIN}`).join).toBeDefined();
  });
});

describe("the configuration of a node", () => {
  it("says in its own row of the members where it is reached now", () => {
    const moved = config(`${LOCAL} --advertise http://127.0.0.1:9 --advertise-peer 127.0.0.1:8`);
    expect(moved.members).toEqual([
      { id: "n1", peer: "127.0.0.1:8", api: "http://127.0.0.1:9" },
      { id: "n2", peer: "127.0.0.1:4101", api: "http://127.0.0.1:4001" },
    ]);
  });

  it("removes nobody by itself unless it is told to", () => {
    expect(config(BASE).autoremoveMs).toBeUndefined();
    const told = config(`${BASE} --autoremove-after 24h --wanted-voters 5`);
    expect([told.autoremoveMs, told.wantedVoters]).toEqual([86_400_000, 5]);
  });

  it("is a cluster of its own without members", () => {
    expect(config(`${BASE} --listen 127.0.0.1:7000 --listen-peer 127.0.0.1:7100`).members).toEqual([
      { id: "n1", peer: "127.0.0.1:7100", api: "http://127.0.0.1:7000" },
    ]);
  });

  it("takes what clients are sent to from --advertise", () => {
    expect(config(`${BASE} --advertise https://count.example/`).members[0]?.api).toBe(
      "https://count.example",
    );
  });

  it("needs no secret on loopback", () => {
    expect(config(LOCAL).secret).toBe("");
  });

  it("reads the secret from a file, without the white space around it", () => {
    const file = join(directory, "secret");
    writeFileSync(file, "  a-long-enough-secret\n");
    expect(config(`${REMOTE} --secret-file ${file}`).secret).toBe("a-long-enough-secret");
    expect(config(REMOTE, { RAFTALLY_SECRET_FILE: file }).secret).toBe("a-long-enough-secret");
  });

  it("reads the next secret from a file, which may be missing or empty", () => {
    const file = join(directory, "next");
    const next = (): string | undefined =>
      config(`${REMOTE} --secret 0123456789abcdef --next-secret-file ${file}`).nextSecret;
    expect(next()).toBeUndefined();
    writeFileSync(file, "\n");
    expect(next()).toBeUndefined();
    writeFileSync(file, "another-long-secret\n");
    expect(next()).toBe("another-long-secret");
    writeFileSync(file, "short");
    expect(next).toThrow("the next secret must have at least 16 characters; it has 5");
    expect(() => config(`${LOCAL} --next-secret-file ${file}`)).toThrow(UsageError);
  });

  it("keeps a secret to its last character, as nodes that run have it, and shows what may be a slip", () => {
    const secret = "a-long-enough-secret";
    const told = (text: string): ServeConfig => config(REMOTE, { RAFTALLY_SECRET: text });
    expect(told(secret).warnings).toEqual([]);
    expect(told(`${secret}\r`).secret).toBe(`${secret}\r`);
    expect(told(`${secret}\r`).warnings[0]).toMatch(
      /^the secret is surrounded by <U\+000D>, which count as part of it/,
    );
    expect(told(`"${secret}" `).warnings[0]).toMatch(/^the secret is surrounded by " and "<U\+0020>, which/);
    const file = join(directory, "utf16");
    writeFileSync(file, Buffer.from(`\ufeff${secret}\r\n`, "utf16le"));
    const read = config(`${REMOTE} --secret-file ${file}`);
    expect(read.secret).toBe(readFileSync(file, "utf8").trim());
    expect(read.warnings[0]).toMatch(
      /utf16 is encoded in UTF-16, but is read as UTF-8: .*save the file as UTF-8 on every node$/,
    );
    writeFileSync(file, `\ufeff${secret}\r\n`);
    expect(config(`${REMOTE} --secret-file ${file}`)).toMatchObject({ secret, warnings: [] });
  });

  it.each([
    ["", "--id (or RAFTALLY_ID) is required: specify the ID of this node"],
    [
      "--id n1",
      "--cluster-id (or RAFTALLY_CLUSTER_ID) is required: specify the same cluster name on every member",
    ],
    [LOCAL.replace("--id n1", "--id n9"), "--members must contain this node, n9; it lists n1, n2"],
    [
      "--join 127.0.0.1:4100",
      '--id (or RAFTALLY_ID) is required: the host name "Host_1" is not a valid node ID (1 to 32 characters from a-z, 0-9 and -)',
    ],
    [
      "--id n4 --join 10.0.0.1:4100 --listen 10.0.0.4:4000 --listen-peer 0.0.0.0:4100",
      "--advertise-peer is required: other nodes cannot connect to 0.0.0.0:4100",
    ],
    [
      "--id n4 --join 10.0.0.1:4100 --listen 0.0.0.0:4000 --listen-peer 10.0.0.4:4100",
      "--advertise is required: clients cannot connect to 0.0.0.0:4000",
    ],
    [
      "--id n4 --join 127.0.0.1:4101,10.0.0.1:4100",
      "--listen-peer or --advertise-peer must be an address that 10.0.0.1:4100 can reach; 127.0.0.1:4100 is reachable " +
        "only from this machine",
    ],
    [
      "--id n4 --join 10.0.0.1:4100 --listen-peer 10.0.0.4:4100",
      "the peer address 10.0.0.4:4100 is reachable from other machines, so the nodes need a secret: " +
        "set RAFTALLY_SECRET or --secret-file",
    ],
    [
      `${LOCAL} --new-cluster`,
      "--new-cluster forms a single-node cluster, but --members lists several nodes: omit --new-cluster",
    ],
    [
      "--id n4 --join 127.0.0.1:4101 --new-cluster",
      "--new-cluster cannot be combined with --join or --discover",
    ],
    [`${BASE} --listen 0.0.0.0:4000`, "--advertise is required: clients cannot connect to 0.0.0.0:4000"],
    [
      `${BASE} --listen 127.0.0.1:4100`,
      "--listen and --listen-peer must differ, but both are 127.0.0.1:4100",
    ],
    [
      REMOTE,
      "the peer address 10.0.0.1:4100 is reachable from other machines, so the nodes need a secret: " +
        "set RAFTALLY_SECRET or --secret-file",
    ],
    [
      `${LOCAL} --listen-peer 0.0.0.0:4100`,
      "the peer address 0.0.0.0:4100 is reachable from other machines, so the nodes need a secret: " +
        "set RAFTALLY_SECRET or --secret-file",
    ],
    [`${REMOTE} --secret short`, "the secret must have at least 16 characters; it has 5"],
    [
      `${REMOTE} --secret 0123456789abcdef --secret-file /nowhere`,
      "--secret and --secret-file (or their variables) cannot be combined",
    ],
    [
      `${REMOTE} --secret-file /nowhere/at/all`,
      "the --secret-file /nowhere/at/all cannot be read: it does not exist",
    ],
    [`${LOCAL} --election-timeout 100ms`, "--election-timeout must be at least 3 times --heartbeat-interval"],
  ])("refuses `%s`: %s", (line, sentence) => {
    expect(refusal(line)).toBe(sentence);
  });
});

describe("the ways on which peers are reached", () => {
  it("are pairs of addresses, by flag or variable", () => {
    const ways = "10.0.0.2:4100=192.0.2.1:9100,[::1]:4100=localhost:1";
    const expected = [
      ["10.0.0.2:4100", "192.0.2.1:9100"],
      ["[::1]:4100", "localhost:1"],
    ];
    expect([...config(`${REMOTE} --secret 0123456789abcdef --dial ${ways}`).detours]).toEqual(expected);
    const environment = { RAFTALLY_DIAL: ways, RAFTALLY_SECRET: "0123456789abcdef" };
    expect([...config(REMOTE, environment).detours]).toEqual(expected);
    expect(config(LOCAL).detours.size).toBe(0);
  });

  it.each([
    "10.0.0.2:4100",
    "10.0.0.2:4100=",
    "n2=127.0.0.1:1",
    "127.0.0.1:1=127.0.0.1:2=127.0.0.1:3",
    "127.0.0.1:1=127.0.0.1:2=",
  ])("are not %s", (ways) => {
    expect(refusal(`${LOCAL} --dial ${ways}`)).toMatch(/^--dial must be ADDRESS=TARGET, separated by commas/);
  });

  it("are one for each address, and need a secret like any address that others reach", () => {
    expect(refusal(`${LOCAL} --dial 127.0.0.1:1=127.0.0.1:2,127.0.0.1:1=127.0.0.1:3`)).toMatch(
      /^--dial must be a list with one target per address \(127\.0\.0\.1:1 has two\)/,
    );
    expect(refusal(`${LOCAL} --dial 127.0.0.1:4101=10.0.0.1:1`)).toMatch(/10\.0\.0\.1:1 is reachable from/);
  });
});

describe("the certificate of a node", () => {
  const FILES = "--tls-cert c.pem --tls-key k.pem";

  it("needs its key, and --tls-only needs both and an https URL", () => {
    expect(config(`${LOCAL} ${FILES}`).tls).toEqual({ cert: "c.pem", key: "k.pem", only: false });
    expect(refusal(`${LOCAL} --tls-cert c.pem`)).toContain(
      "--tls-cert and --tls-key (or their variables) must be specified together",
    );
    expect(refusal(`${LOCAL} --tls-only`)).toBe("--tls-only needs --tls-cert and --tls-key");
    expect(refusal(`${LOCAL} ${FILES} --tls-only`)).toContain("specify an https URL with --advertise");
    const alone = config(`${BASE} ${FILES}`, { RAFTALLY_TLS_ONLY: "true" });
    expect(alone.members[0]?.api).toBe("https://127.0.0.1:4000");
  });
});
