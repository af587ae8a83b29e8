/** Explains Node's TLS error codes: what is wrong with a server's certificate, and how to fix it. */

export interface CertificateProblem {
  /** What is wrong, as a clause that can be used inside an error message. */
  readonly reason: string;
  /** How to fix it, as a clause that can end a sentence. */
  readonly todo: string;
}

const UNKNOWN_AUTHORITY: CertificateProblem = {
  reason: "its certificate was issued by an untrusted certificate authority",
  todo: "specify the authority's certificate with --tls-ca, NODE_EXTRA_CA_CERTS, or the client's `ca` option",
};

const NOT_TLS: CertificateProblem = {
  reason: "it serves http, not https, on that port",
  todo: "use a URL that begins with http://, or start the node with --tls-cert and --tls-key",
};

const PROBLEMS: Readonly<Record<string, CertificateProblem>> = {
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  CERT_HAS_EXPIRED: {
    reason: "its certificate has expired",
    todo: "renew the --tls-cert file on that node, which reloads it automatically",
  },
  CERT_NOT_YET_VALID: {
    reason: "its certificate is not valid yet",
    todo: "check the clocks of both machines",
  },
  ERR_TLS_CERT_ALTNAME_INVALID: {
    reason: "its certificate does not match the host name in the URL",
    todo: "use a name from the certificate, or get a certificate with this name",
  },
  ERR_SSL_WRONG_VERSION_NUMBER: NOT_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NOT_TLS,
};

/**
 * Explains a TLS error code, or returns undefined if `code` is not a certificate error. A request that fails with a
 * certificate error has not been sent, not even in part.
 */
export function certificateProblem(code: string | undefined): CertificateProblem | undefined {
  return code !== undefined && Object.hasOwn(PROBLEMS, code) ? PROBLEMS[code] : undefined;
}

/** Returns the result of {@link certificateProblem} as one string, `reason: todo`, for use in an error message. */
export function certificateReason(code: string | undefined): string | undefined {
  const problem = certificateProblem(code);
  return problem === undefined ? undefined : `${problem.reason}: ${problem.todo}`;
}
