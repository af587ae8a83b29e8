/** Finds the global dispatcher of undici, the library behind the `fetch` of Node.js. */

/** The two versions of the interface differ in their handlers. undici 8 offers version 1 through its `Dispatcher1Wrapper`. */
export interface Dispatcher {
  dispatch(options: object, handler: object): unknown;
  /** Only an `Agent` has this, with an entry for each origin to which it is connected or connecting. */
  readonly stats?: object;
  readonly isMockActive?: boolean | undefined;
}

const VERSION_1: unique symbol = Symbol.for("undici.globalDispatcher.1");
const VERSION_2: unique symbol = Symbol.for("undici.globalDispatcher.2");
const globals = globalThis as { readonly [VERSION_1]?: Dispatcher; readonly [VERSION_2]?: Dispatcher };

/** Undefined outside Node.js, and until Node.js has loaded undici. */
export function readGlobalDispatcher(version: 1 | 2): Dispatcher | undefined {
  return globals[version === 1 ? VERSION_1 : VERSION_2];
}

let checked: { readonly fetch: unknown; readonly isStandard: boolean } | undefined;

/** Node.js does not expose its original `fetch`, so a replacement from before the import shows only in the source text. */
export function isStandardFetch(): boolean {
  const current: unknown = globalThis.fetch;
  if (checked === undefined || checked.fetch !== current) {
    const source = typeof current === "function" ? Function.prototype.toString.call(current) : "";
    const isStandard = source.includes("'internal/deps/undici/undici'");
    // Node.js creates the global dispatcher when it loads undici.
    if (isStandard) Reflect.get(globalThis, "Headers");
    checked = { fetch: current, isStandard };
  }
  return checked.isStandard;
}

/** `compose` returns an agent of the same class with another `dispatch`. */
function isPlain(dispatcher: Dispatcher, className: string): boolean {
  const prototype = Object.getPrototypeOf(dispatcher) as Dispatcher | null;
  return prototype?.constructor?.name === className && prototype.dispatch === dispatcher.dispatch;
}

/** Returns undefined outside Node.js, and while a proxy, a mock or a wrapper expects to see the calls of `fetch`. */
export function findGlobalDispatcher(): Dispatcher | undefined {
  if (!isStandardFetch()) return undefined;
  const { [VERSION_1]: first, [VERSION_2]: second } = globals;
  if (first === undefined || (second !== undefined && !isPlain(second, "Agent"))) return undefined;
  return isPlain(first, "Agent") || (second && isPlain(first, "Dispatcher1Wrapper")) ? first : undefined;
}
