/**
 * A transport that trusts a custom certificate authority. It works only in Node.js; in a browser, the user manages
 * trust.
 */

import { dispatchTransport } from "./dispatcher.ts";
import type { Dispatcher } from "./global-dispatcher.ts";
import { CannotSend, type Transport } from "./transport.ts";

/**
 * The package name is a variable, not a literal in the `import()` call, so that bundlers leave the package out of
 * browser builds.
 */
const UNDICI: string = "undici";

interface Undici {
  readonly fetch: typeof fetch;
  readonly Agent: new (options: {
    readonly connect: { readonly ca: string };
    readonly allowH2: boolean;
  }) => Dispatcher;
  /** From undici 8 on. */
  readonly Dispatcher1Wrapper?: new (
    agent: Dispatcher,
  ) => Dispatcher;
}

/** @param ca - the certificates of the only authorities to trust, in PEM format. */
export function trustingTransport(ca: string): Transport {
  if (!ca.includes("BEGIN CERTIFICATE"))
    throw new RangeError("ca must be the text of a certificate in PEM form, not the name of a file");
  let loading: Promise<Transport> | undefined;
  return async (base, request, abort) => {
    loading ??= load(ca);
    return await (await loading)(base, request, abort);
  };
}

async function load(ca: string): Promise<Transport> {
  const undici = await importUndici();
  // See http1.ts.
  const dispatcher = new undici.Agent({ connect: { ca }, allowH2: false });
  const direct = undici.Dispatcher1Wrapper ? new undici.Dispatcher1Wrapper(dispatcher) : dispatcher;
  return dispatchTransport(
    () => direct,
    (input, init) => undici.fetch(input, { ...init, dispatcher } as RequestInit),
  );
}

/** @throws {CannotSend} if undici is missing. It is an optional dependency of the package `raftally-client`. */
async function importUndici(): Promise<Undici> {
  try {
    return (await import(/* @vite-ignore */ /* webpackIgnore: true */ UNDICI)) as Undici;
  } catch (cause) {
    const advice = 'run "npm install undici", or set NODE_EXTRA_CA_CERTS instead';
    throw new CannotSend(`the option ca needs Node.js and the package undici: ${advice}`, { cause });
  }
}
