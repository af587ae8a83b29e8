/** A cluster changes to https while clients count, as docs/operations/https.md says. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { freePortRange, type Running } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { until } from "../support/until.ts";
import { run, start } from "./processes.ts";

const AUTHORITY = new Authority();
const IDS = ["n1", "n2", "n3"] as const;
type Id = (typeof IDS)[number];

let directory = "";
let port = 0;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), "raftally-https-"));
  port = await freePortRange(3);
  const { cert, key } = AUTHORITY.issue();
  writeFileSync(join(directory, "cert.pem"), cert);
  writeFileSync(join(directory, "key.pem"), key);
  writeFileSync(join(directory, "ca.pem"), AUTHORITY.cert);
});
afterAll(() => rmSync(directory, { recursive: true, maxRetries: 5 }));

const portOf = (id: Id): number => port + IDS.indexOf(id);
const urlOf = (id: Id, scheme: "http" | "https"): string => `${scheme}://localhost:${portOf(id)}`;

function launch(id: Id, flags: readonly string[]): Promise<Running> {
  const members = IDS.map((each) => `${each}=127.0.0.1:${portOf(each) + 100}@${urlOf(each, "http")}`);
  const listen = ["--listen", `127.0.0.1:${portOf(id)}`, "--listen-peer", `127.0.0.1:${portOf(id) + 100}`];
  const own = ["--id", id, "--cluster-id", "c", "--data", join(directory, id), "--members", members.join()];
  const node = start(["serve", ...own, ...listen, ...flags]);
  return node.until(/"msg":"ready"/).then(() => node);
}

const CERTIFICATE = (): readonly string[] => [
  ...["--tls-cert", join(directory, "cert.pem"), "--tls-key", join(directory, "key.pem")],
  ...["--tls-ca", join(directory, "ca.pem")],
];

it("a rolling switch from HTTP to HTTPS loses no increment, and without --tls-only=false a node redirects HTTP clients", {
  timeout: 180_000,
}, async () => {
  const nodes = new Map<Id, Running>();
  const restart = async (flagsOf: (id: Id) => readonly string[], ids: readonly Id[] = IDS): Promise<void> => {
    for (const id of ids) {
      nodes.get(id)?.child.kill("SIGTERM");
      await nodes.get(id)?.ended;
      nodes.set(id, await launch(id, flagsOf(id)));
    }
  };
  await Promise.all(IDS.map(async (id) => nodes.set(id, await launch(id, []))));

  // This one does not know the authority.
  const plain = new RaftallyClient({ urls: IDS.map((id) => urlOf(id, "http")), timeoutMs: 60_000 });
  let isCounting = true;
  let counted = 0n;
  const counting = (async () => {
    while (isCounting) ({ value: counted } = await plain.increment("a"));
  })();

  await restart(() => [...CERTIFICATE(), "--tls-only=false"]);
  const advertised = (id: Id): readonly string[] => [...CERTIFICATE(), "--advertise", urlOf(id, "https")];
  await restart((id) => [...advertised(id), "--tls-only=false"]);
  const ca = ["--tls-ca", join(directory, "ca.pem")];
  const list = () => run(["member", "list", "--url", urlOf("n1", "https"), ...ca]);
  await until(async () => (await list()).out.match(/https:/g)?.length === 3, "all URLs are https");

  // Every node takes a write by http, wherever the leader is.
  for (const id of IDS) {
    const answer = await fetch(`${urlOf(id, "http")}/v1/counters/b/increment`, {
      method: "POST",
      redirect: "error",
    });
    expect(answer.status).toBe(200);
  }
  isCounting = false;
  await counting;

  await restart(advertised, ["n1"]);
  const secure = new RaftallyClient({ urls: [urlOf("n2", "https")], ca: AUTHORITY.cert, timeoutMs: 60_000 });
  expect(await secure.increment("a")).toMatchObject({ value: counted + 1n });
  const redirected = await run(["incr", "a", "--url", urlOf("n1", "http"), ...ca]);
  expect(redirected.out).toBe(`${counted + 2n}\n`);
  const unknown = await run(["incr", "a", "--url", urlOf("n1", "https")]);
  expect([unknown.exitCode, unknown.error]).toEqual([
    1,
    expect.stringMatching(
      /why: .*untrusted certificate authority.*\n {2}try: specify the authority's certificate/,
    ),
  ]);
  expect((await run(["health", "--url", urlOf("n1", "http")])).exitCode).toBe(0);
  expect((await run(["doctor", "--url", urlOf("n1", "https"), ...ca])).out).toContain("Asked 3 nodes");
});

it("a node with a certificate refuses a token that arrives over http, and the commands say to use https", {
  timeout: 120_000,
}, async (context) => {
  requires(context, "curl");
  const own = await freePortRange(1);
  const env = { RAFTALLY_SECRET: "a secret for this test only", RAFTALLY_TLS_CA: join(directory, "ca.pem") };
  const flags = [
    ...["serve", "--id", "n1", "--cluster-id", "c", "--new-cluster", "--data", join(directory, "tokens")],
    ...["--listen", `127.0.0.1:${own}`, "--listen-peer", `127.0.0.1:${own + 100}`],
    ...["--advertise", `https://localhost:${own}`, ...CERTIFICATE()],
  ];
  await start(flags, { env }).until(/"msg":"ready"/);
  expect((await run(["access", "require", "--url", `https://localhost:${own}`], { env })).exitCode).toBe(0);
  const token = (await run(["token", "operator"], { env })).out.trim();

  const curl = (scheme: string): string =>
    execFileSync("curl", [
      ...["-sL", "-X", "POST", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", env.RAFTALLY_TLS_CA],
      ...["-H", `Authorization: Bearer ${token}`, `${scheme}://localhost:${own}/v1/counters/a/increment`],
    ]).toString();
  expect([curl("http"), curl("https")]).toEqual(["400", "200"]);
  for (const command of [["incr", "a"], ["backup", join(directory, "b")], ["status"], ["doctor"]]) {
    const { exitCode, error } = await run([...command, "--url", `http://localhost:${own}`], { env });
    expect([exitCode !== 0, error], command[0]).toEqual([true, expect.stringContaining("https://")]);
  }
  expect((await run(["get", "a", "--url", `https://localhost:${own}`], { env })).out).toBe("1\n");
});

it("a node exits with 2 at start if its TLS certificate does not match its private key", async () => {
  writeFileSync(join(directory, "other.pem"), AUTHORITY.issue().key);
  const flags = ["--tls-cert", join(directory, "cert.pem"), "--tls-key", join(directory, "other.pem")];
  const ended = await run([
    "serve",
    "--id",
    "n9",
    "--cluster-id",
    "c",
    "--new-cluster",
    "--data",
    directory,
    ...flags,
  ]);
  expect([ended.exitCode, ended.error]).toEqual([
    2,
    expect.toBeMessage("serve: key of another certificate", /\/[^\s:]+/, /\/[^\s:]+/),
  ]);
});

it("a node logs a warning when it reloads a TLS certificate that lacks its advertised host name, and again at its next start", {
  timeout: 120_000,
}, async () => {
  const [cert, key] = [join(directory, "renewed.pem"), join(directory, "renewed.key")];
  const install = (names: readonly string[]): void => {
    const pair = AUTHORITY.issue({ names });
    writeFileSync(cert, pair.cert);
    writeFileSync(key, pair.key);
  };
  const own = await freePortRange(1);
  const flags = [
    ...["serve", "--id", "n1", "--cluster-id", "c", "--data", join(directory, "renewing")],
    ...["--listen", `127.0.0.1:${own}`, "--listen-peer", `127.0.0.1:${own + 100}`],
    ...["--members", `n1=127.0.0.1:${own + 100}@https://localhost:${own}`],
    ...["--tls-cert", cert, "--tls-key", key],
  ];
  const warning = /"level":"warn".*does not cover localhost.*DNS:other\.example/;
  install(["localhost"]);
  const node = start([...flags, "--new-cluster"]);
  await node.until(/"msg":"ready"/);
  expect(node.text()).not.toContain("does not cover");
  install(["other.example"]);
  await node.until(/loaded the new certificate/);
  node.child.kill("SIGTERM");
  await node.ended;
  expect(node.text()).toMatch(warning);

  const restarted = start(flags);
  await restarted.until(/"msg":"ready"/);
  expect(restarted.text()).toMatch(warning);
});
