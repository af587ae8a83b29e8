import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { serveCommand } from "../../../src/cli/cluster/nodes.ts";
import { UsageError } from "../../../src/cli/index.ts";
import { type ServeConfig, serveConfig } from "../../../src/cli/serve/serve-config.ts";
import { COMPOSE_SECRET } from "../../../src/cli/shared/index.ts";
import { parseAs } from "../arguments.ts";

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

  it("lists only the node itself as a member, and needs neither --cluster-id nor --members", async () => {
    const { id, clusterId, members, join } = config(`--id n4 ${JOIN}`);
    expect([id, clusterId]).toEqual(["n4", undefined]);
    expect(members).toEqual([{ id: "n4", peer: "127.0.0.1:4103", api: "http://127.0.0.1:4003" }]);
    expect([join?.as, join?.told, await join?.seeds()]).toEqual([
      "learner",
      "127.0.0.1:4100",
      ["127.0.0.1:4100"],
    ]);
  });

  it("takes its default ID from the first label of the host name", () => {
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

  it("ignores --join and bootstraps the cluster if --members lists the node, and joins if --members does not", () => {
    expect(config(`${LOCAL} --join 127.0.0.1:4100`).join).toBeUndefined();
    expect(config(`${LOCAL.replace("--id n1", "--id n9")} ${JOIN}`).join).toBeDefined();
  });
});

describe("the configuration of a node", () => {
  it("overrides the node's own entry in --members with --advertise and --advertise-peer", () => {
    const moved = config(`${LOCAL} --advertise http://127.0.0.1:9 --advertise-peer 127.0.0.1:8`);
    expect(moved.members).toEqual([
      { id: "n1", peer: "127.0.0.1:8", api: "http://127.0.0.1:9" },
      { id: "n2", peer: "127.0.0.1:4101", api: "http://127.0.0.1:4001" },
    ]);
  });

  it("removes no member automatically unless --autoremove-after is set", () => {
    expect(config(BASE).autoremoveMs).toBeUndefined();
    const told = config(`${BASE} --autoremove-after 24h --wanted-voters 5`);
    expect([told.autoremoveMs, told.wantedVoters]).toEqual([86_400_000, 5]);
  });

  it("describes a one-node cluster if --members is omitted", () => {
    expect(config(`${BASE} --listen 127.0.0.1:7000 --listen-peer 127.0.0.1:7100`).members).toEqual([
      { id: "n1", peer: "127.0.0.1:7100", api: "http://127.0.0.1:7000" },
    ]);
  });

  it("takes the URL for client redirects from --advertise", () => {
    expect(config(`${BASE} --advertise https://count.example/`).members[0]?.api).toBe(
      "https://count.example",
    );
  });

  it("is accepted without a cluster secret if all members have loopback addresses", () => {
    expect(config(LOCAL).secret).toBe("");
  });

  it("reads the secret from a file, without the white space around it", () => {
    const file = join(directory, "secret");
    writeFileSync(file, "  a-long-enough-secret\n");
    expect(config(`${REMOTE} --secret-file ${file}`).secret).toBe("a-long-enough-secret");
    expect(config(REMOTE, { RAFTALLY_SECRET_FILE: file }).secret).toBe("a-long-enough-secret");
  });

  it("reads the upcoming secret of a rotation from --next-secret-file, and has none if that file is missing or empty", () => {
    const file = join(directory, "next");
    const next = (): string | undefined =>
      config(`${REMOTE} --secret 0123456789abcdef --next-secret-file ${file}`).nextSecret;
    expect(next()).toBeUndefined();
    writeFileSync(file, "\n");
    expect(next()).toBeUndefined();
    writeFileSync(file, "another-long-secret\n");
    expect(next()).toBe("another-long-secret");
    writeFileSync(file, "short");
    expect(next).toThrow(expect.toBeMessage("short next secret", 16, 5));
    expect(() => config(`${LOCAL} --next-secret-file ${file}`)).toThrow(UsageError);
  });

  it("keeps a secret with stray quotes, white space or UTF-16 unchanged, but warns about it", () => {
    const secret = "a-long-enough-secret";
    const told = (text: string): ServeConfig => config(REMOTE, { RAFTALLY_SECRET: text });
    expect(told(secret).warnings).toEqual([]);
    expect(told(`${secret}\r`).secret).toBe(`${secret}\r`);
    expect(told(`${secret}\r`).warnings[0]).toBeMessage("secret with surroundings", "<U+000D>");
    expect(told(`"${secret}" `).warnings[0]).toBeMessage("secret with surroundings", '" and "<U+0020>');
    const file = join(directory, "utf16");
    writeFileSync(file, Buffer.from(`\ufeff${secret}\r\n`, "utf16le"));
    const read = config(`${REMOTE} --secret-file ${file}`);
    expect(read.secret).toBe(readFileSync(file, "utf8").trim());
    expect(read.warnings[0]).toBeMessage("secret in UTF-16", file);
    writeFileSync(file, `\ufeff${secret}\r\n`);
    expect(config(`${REMOTE} --secret-file ${file}`)).toMatchObject({ secret, warnings: [] });
  });

  it.each([
    ["no --id", ""],
    ["no --cluster-id", "--id n1"],
    ["an --id that --members does not list", LOCAL.replace("--id n1", "--id n9")],
    ["--join, no --id, and a host name that is unusable as an ID", "--join 127.0.0.1:4100"],
    [
      "a wildcard peer address and no --advertise-peer",
      "--id n4 --join 10.0.0.1:4100 --listen 10.0.0.4:4000 --listen-peer 0.0.0.0:4100",
    ],
    [
      "--join, a wildcard HTTP address and no --advertise",
      "--id n4 --join 10.0.0.1:4100 --listen 0.0.0.0:4000 --listen-peer 10.0.0.4:4100",
    ],
    ["a loopback peer address and a remote node to join", "--id n4 --join 127.0.0.1:4101,10.0.0.1:4100"],
    [
      "--join, a non-loopback peer address and no secret",
      "--id n4 --join 10.0.0.1:4100 --listen-peer 10.0.0.4:4100",
    ],
    ["--new-cluster and several members", `${LOCAL} --new-cluster`],
    ["both --new-cluster and --join", "--id n4 --join 127.0.0.1:4101 --new-cluster"],
    ["a wildcard HTTP address and no --advertise", `${BASE} --listen 0.0.0.0:4000`],
    ["the same address for HTTP and peers", `${BASE} --listen 127.0.0.1:4100`],
    ["remote members and no secret", REMOTE],
    ["a wildcard peer address and no secret", `${LOCAL} --listen-peer 0.0.0.0:4100`],
    ["a secret under 16 characters", `${REMOTE} --secret short`],
    ["both --secret and --secret-file", `${REMOTE} --secret 0123456789abcdef --secret-file /nowhere`],
    ["a --secret-file that does not exist", `${REMOTE} --secret-file /nowhere/at/all`],
    ["an election timeout under three heartbeats", `${LOCAL} --election-timeout 100ms`],
  ])("is refused with %s", (_, line) => {
    expect(refusal(line)).toBeMessage(`serve ${line}`.trim());
  });
});

describe("the --dial option, which maps a peer's address to another address to connect to,", () => {
  it("is parsed into pairs of addresses, from the flag or RAFTALLY_DIAL", () => {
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
  ])("is refused if an entry does not have the form HOST:PORT=HOST:PORT: %s", (ways) => {
    expect(refusal(`${LOCAL} --dial ${ways}`)).toBeMessage("invalid --dial", `"${ways}"`);
  });

  it("is refused with two targets for one address, or with a non-loopback target and no secret", () => {
    expect(refusal(`${LOCAL} --dial 127.0.0.1:1=127.0.0.1:2,127.0.0.1:1=127.0.0.1:3`)).toBeMessage(
      "--dial with two targets",
      "127.0.0.1:1",
    );
    expect(refusal(`${LOCAL} --dial 127.0.0.1:4101=10.0.0.1:1`)).toBeMessage(
      "--dial without a secret",
      "10.0.0.1:1",
    );
  });
});

describe("the TLS options of a node", () => {
  const FILES = "--tls-cert c.pem --tls-key k.pem";

  it("are refused if --tls-cert lacks --tls-key, or if --tls-only lacks a certificate or the node advertises an http URL", () => {
    expect(refusal(`${LOCAL} --tls-cert c.pem`)).toBeMessage(
      "certificate without a key",
      "--tls-cert",
      "--tls-key",
    );
    expect(refusal(`${LOCAL} --tls-only`)).toBeMessage("--tls-only without a certificate");
    for (const flag of ["", "--tls-only"])
      expect(refusal(`${LOCAL} ${FILES} ${flag}`)).toBeMessage("--tls-only with an http URL", "--advertise");
  });

  it.each([
    [FILES, {}, true, "https"],
    [FILES, { RAFTALLY_TLS_ONLY: "true" }, true, "https"],
    [FILES, { RAFTALLY_TLS_ONLY: "false" }, false, "http"],
    [`${FILES} --tls-only=false`, { RAFTALLY_TLS_ONLY: "true" }, false, "http"],
    ["--tls-only=false", {}, undefined, "http"],
  ])("%s with %j accept only TLS: %s, and advertise %s", (flags, environment, only, scheme) => {
    const { tls, members } = config(`${BASE} ${flags}`, environment);
    expect([tls?.only, members[0]?.api]).toEqual([only, `${scheme}://127.0.0.1:4000`]);
  });
});

it("a node refuses the published secret of docker-compose.yml, as its current or its next secret", () => {
  const file = join(directory, "published");
  writeFileSync(file, `${COMPOSE_SECRET}\n`);
  for (const flag of [`--secret ${COMPOSE_SECRET}`, `--secret "${COMPOSE_SECRET}"`, `--secret-file ${file}`])
    expect(refusal(`${LOCAL} ${flag}`)).toBeMessage("published secret");
  expect(refusal(`${LOCAL} --secret a-secret-for-this-test --next-secret-file ${file}`)).toBeMessage(
    "published next secret",
  );
});
