/** Loads and validates the TLS certificate of `raftally serve`, and reloads it when its files change. */

import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import type { Certificate } from "../../node/connections/index.ts";
import { orRefuse, readText, StartRefusal } from "../shared/index.ts";

export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
}

/** @throws {StartRefusal} with a message that says which file is invalid, and why. */
export async function readCertificate(files: CertificateFiles, nowMs: number): Promise<Certificate> {
  const cert = await readText(files.cert, "--tls-cert");
  const key = await readText(files.key, "--tls-key");
  const x509 = orRefuse(
    () => new X509Certificate(cert),
    () => `the --tls-cert file ${files.cert} contains no PEM certificate (BEGIN CERTIFICATE)`,
  );
  if (!x509.checkPrivateKey(parsePrivateKey(key, files.key))) {
    throw new StartRefusal(
      `the key in ${files.key} does not match the first certificate in ${files.cert}: specify a matching key ` +
        "and certificate, and put this node's certificate before those of the certificate authority",
    );
  }
  const beginsMs = Date.parse(x509.validFrom);
  const expiresMs = Date.parse(x509.validTo);
  if (expiresMs <= nowMs) {
    throw new StartRefusal(
      `the certificate in ${files.cert} expired at ${formatTimestamp(expiresMs)}: renew it`,
    );
  }
  if (beginsMs > nowMs) {
    throw new StartRefusal(
      `the certificate in ${files.cert} is not valid before ${formatTimestamp(beginsMs)}: check the clock of this machine`,
    );
  }
  orRefuse(
    () => createSecureContext({ cert, key }),
    (why) => `the certificate in ${files.cert} cannot be used: ${why}`,
  );
  return { cert, key, expiresMs };
}

/** Returns a warning if the certificate does not cover the host of `url`, so that clients would reject it. */
export function checkCertificateName({ cert }: Pick<Certificate, "cert">, url: string): string | undefined {
  // Skip the check if the URL is invalid. This can happen when the URL is derived from a --listen address with an IPv6
  // zone ID such as `%eth0`.
  if (!URL.canParse(url)) return undefined;
  // Strip the brackets around an IPv6 address, and the final dot of a host name, which clients ignore.
  const host = new URL(url).hostname.replace(/^\[|[\].]$/g, "");
  const x509 = new X509Certificate(cert);
  if ((isIP(host) === 0 ? x509.checkHost(host) : x509.checkIP(host)) !== undefined) return undefined;
  return (
    `the certificate does not cover ${host}, the host of this node's URL, so clients and other nodes reject https ` +
    `connections to it; the certificate is for ${x509.subjectAltName ?? x509.subject}`
  );
}

function parsePrivateKey(text: string, path: string): KeyObject {
  const isLocked = /ENCRYPTED/.test(text);
  return orRefuse(
    () => createPrivateKey(text),
    () =>
      isLocked
        ? `the key in ${path} is protected by a passphrase: store it without one, readable by this user only`
        : `the --tls-key file ${path} contains no PEM private key (BEGIN PRIVATE KEY)`,
  );
}

export function formatTimestamp(ms: number): string {
  return new Date(ms).toISOString().replace(".000Z", "Z");
}

export interface CertificateWatch {
  readonly current: Certificate;
  readonly everyMs: number;
  readonly onChange: (certificate: Certificate) => void;
  /** Called when the changed files are invalid. The same message is not reported twice in a row. */
  readonly onProblem: (message: string) => void;
}

/**
 * Polls the certificate files for changes. Polling is used because a file watcher would miss replaced symlinks, and
 * some file systems emit no change events. The polling timer does not keep the process alive.
 * @returns a function that stops the polling.
 */
export function watchCertificate(files: CertificateFiles, watch: CertificateWatch): () => void {
  let { current } = watch;
  let problem: string | undefined;
  let reported: string | undefined;
  let isReading = false;
  const poll = async (): Promise<void> => {
    if (isReading) return;
    isReading = true;
    try {
      const found = await readCertificate(files, Date.now());
      [problem, reported] = [undefined, undefined];
      if (found.cert === current.cert && found.key === current.key) return;
      current = found;
      watch.onChange(found);
    } catch (error) {
      if (!(error instanceof StartRefusal)) throw error;
      // During a renewal, the certificate file and the key file are replaced one after the other and briefly do not
      // match. So report an error only if two polls in a row see the same error.
      if (problem === error.message && reported !== problem) {
        reported = problem;
        watch.onProblem(error.message);
      }
      problem = error.message;
    } finally {
      isReading = false;
    }
  };
  const timer = setInterval(() => void poll(), watch.everyMs).unref();
  return () => clearInterval(timer);
}
