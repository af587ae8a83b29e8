/**
 * A `fetch` that trusts a custom certificate authority. It works only in Node.js; in a browser, the user manages
 * trust.
 */

import { CannotSend } from "./attempt.ts";

/**
 * The package name is a variable, not a literal in the `import()` call, so that bundlers leave the package out of
 * browser builds.
 */
const UNDICI: string = "undici";

interface Undici {
  readonly fetch: typeof fetch;
  readonly Agent: new (options: { readonly connect: { readonly ca: string } }) => object;
}

/** @param ca - the certificates of the only authorities to trust, in PEM format. */
export function fetchTrusting(ca: string): typeof fetch {
  if (!ca.includes("BEGIN CERTIFICATE"))
    throw new RangeError("ca must be the text of a certificate in PEM form, not the name of a file");
  let loading: Promise<typeof fetch> | undefined;
  return async (input, init) => {
    loading ??= load(ca);
    return await (await loading)(input, init);
  };
}

async function load(ca: string): Promise<typeof fetch> {
  const undici = await importUndici();
  const dispatcher = new undici.Agent({ connect: { ca } });
  return (input, init) => undici.fetch(input, { ...init, dispatcher } as RequestInit);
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
