/** Validation and reloading of the files of `--tls-cert`, `--tls-key` and `--tls-ca`. */

import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import {
  checkCertificateName,
  readCertificate,
  watchCertificate,
} from "../../../src/cli/serve/certificate.ts";
import { readAuthorities } from "../../../src/cli/shared/pem-files.ts";
import type { Certificate } from "../../../src/node/connections/index.ts";
import { Authority, type Pair } from "../../support/certificates.ts";
import { until } from "../../support/until.ts";

const AUTHORITY = new Authority();

let directory = "";
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-certificates-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

const files = () => ({ cert: join(directory, "cert.pem"), key: join(directory, "key.pem") });

function write({ cert, key }: Partial<Pair>): void {
  if (cert !== undefined) writeFileSync(files().cert, cert);
  if (key !== undefined) writeFileSync(files().key, key);
}

async function refusal(pair: Pair): Promise<string> {
  write(pair);
  return readCertificate(files(), Date.now()).then(
    () => "it was accepted",
    ({ message }: Error) => message.replaceAll(`${directory}/`, ""),
  );
}

describe("a TLS certificate", () => {
  it("that is valid is read from its files together with its key and its expiry time", async () => {
    const ends = new Date(Math.ceil(Date.now() / 1_000) * 1_000 + 90_000);
    const pair = AUTHORITY.issue({ ends });
    write(pair);
    expect(await readCertificate(files(), Date.now())).toEqual({ ...pair, expiresMs: ends.getTime() });
  });

  it("is refused with an error that names the cause if it is unreadable, expired, not yet valid or has an unusable key", async () => {
    const [good, other] = [AUTHORITY.issue(), AUTHORITY.issue()];
    const locked = generateKeyPairSync("ec", {
      namedCurve: "P-256",
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase: "x" },
    });
    const [past, future] = [new Date(86_400_000), new Date("2999-01-01")];
    expect([
      await refusal({ cert: good.cert, key: other.key }),
      await refusal({ cert: good.key, key: good.key }),
      await refusal({ cert: good.cert, key: good.cert }),
      await refusal({ cert: good.cert, key: locked.privateKey }),
      await refusal(AUTHORITY.issue({ begins: new Date(0), ends: past })),
      await refusal(AUTHORITY.issue({ begins: future, ends: new Date("2999-02-01") })),
    ]).toEqual([
      expect.toBeMessage("certificate: other key"),
      expect.toBeMessage("certificate: not PEM", "--tls-cert"),
      expect.toBeMessage("certificate: key not PEM", "--tls-key"),
      expect.toBeMessage("certificate: passphrase"),
      expect.toBeMessage("certificate: expired", "1970-01-02T00:00:00Z"),
      expect.toBeMessage("certificate: not yet valid", "2999-01-01T00:00:00Z"),
    ]);
    await expect(readCertificate({ ...files(), cert: "/nowhere" }, 0)).rejects.toThrow(
      expect.toBeMessage("certificate: unreadable", "--tls-cert", "/nowhere"),
    );
    await expect(readAuthorities(files().key)).rejects.toThrow(
      /--tls-ca file .* contains no PEM certificate/,
    );
  });
});

it("reloads changed certificate files, and keeps the old certificate while the key does not match", async () => {
  const [first, second, third] = [AUTHORITY.issue(), AUTHORITY.issue(), AUTHORITY.issue()];
  write(first);
  const used: Certificate[] = [];
  const problems: string[] = [];
  const end = watchCertificate(files(), {
    current: await readCertificate(files(), Date.now()),
    everyMs: 5,
    onChange: (certificate) => used.push(certificate),
    onProblem: (sentence) => problems.push(sentence),
  });
  onTestFinished(end);
  write({ cert: second.cert });
  await until(() => problems.length > 0, "the problem was told");
  expect(problems[0]).toBeMessage("certificate: other key on reload");
  write({ key: second.key });
  await until(() => used.length > 0, "the second one is used");
  write(third);
  await until(() => used.length > 1, "the third one is used");
  expect(used.map(({ cert }) => cert)).toEqual([second.cert, third.cert]);
  expect(new Set(problems).size).toBe(problems.length);
});

describe("a certificate for the host names n1.example, *.nodes.example and 10.0.0.1", () => {
  const certificate = AUTHORITY.issue({ names: ["n1.example", "*.nodes.example", "10.0.0.1"] });

  it.each([
    "https://n1.example:4000",
    "https://N1.example./a",
    "https://n2.nodes.example",
    "http://10.0.0.1:4000",
  ])("matches the node's URL %s, and causes no warning", (url) => {
    expect(checkCertificateName(certificate, url)).toBeUndefined();
  });

  it.each([
    ["https://n2.example", "n2.example"],
    ["https://a.b.nodes.example", "a.b.nodes.example"],
    ["https://10.0.0.2", "10.0.0.2"],
    ["https://[::1]:4000", "::1"],
  ])("does not match the node's URL %s, and causes a warning that names the host", (url, host) => {
    const warning = checkCertificateName(certificate, url);
    expect(warning).toBeMessage(
      "certificate: other host",
      host,
      "DNS:n1.example, DNS:*.nodes.example, IP Address:10.0.0.1",
    );
  });
});
