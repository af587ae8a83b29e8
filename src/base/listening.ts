const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: "the port is in use by another program or node",
  EACCES: "permission denied (ports below 1024 usually need root)",
  EADDRNOTAVAIL: "this machine does not have that address",
  ENOTFOUND: "this host name is not known",
};

export class ListenError extends Error {
  override readonly name: string = "ListenError";
  /** Node's code, such as EADDRINUSE. */
  readonly code: string;

  constructor(
    { host, port }: { readonly host: string; readonly port: number },
    cause: Error & { readonly code?: string },
  ) {
    const { code = "UNKNOWN", message } = cause;
    super(`cannot listen on ${host}:${port}: ${REASONS[code] ?? message}`, { cause });
    this.code = code;
  }
}
