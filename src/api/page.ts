/** The dashboard: files that were built before, given to browsers under a strict policy. */

import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { extname, join } from "node:path";
import { brotliCompressSync, gzipSync } from "node:zlib";
import type { NodeStatus } from "../service/index.ts";
import type { Call } from "./call.ts";
import { LOOPBACK, type PageControl } from "./control.ts";

export interface PageOptions {
  /** Where the build put `index.html` and `assets/`. If there is no page, `GET /` stays help for people. */
  readonly directory: string;
  /** The control server of a local cluster, for pages that this machine itself asks for. */
  readonly control?: PageControl;
  /** Whether other machines may reach the node. */
  readonly beyondLoopback?: boolean;
}

type Encoding = "br" | "gzip" | "identity";

/** A file in each form in which it is given. */
interface Asset {
  readonly type: string;
  readonly etag: string;
  readonly bytes: Readonly<Record<Encoding, Buffer<ArrayBuffer>>>;
}

const TYPES: Readonly<Record<string, string>> = {
  ".css": "text/css; charset=utf-8",
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".svg": "image/svg+xml",
};

/** Where the build leaves the forms of a file that it has compressed already. */
const SUFFIXES: Readonly<Record<Encoding, string>> = { br: ".br", gzip: ".gz", identity: "" };

interface Dashboard {
  readonly index: Asset;
  readonly assets: ReadonlyMap<string, Asset>;
}

/** Reads the built dashboard into memory. Returns undefined if it has not been built. */
export function loadDashboard({ directory }: PageOptions): Dashboard | undefined {
  const html = readIfExists(join(directory, "index.html"));
  const assets = readAssets(join(directory, "assets"));
  return html === undefined || assets === undefined
    ? undefined
    : { index: createAsset(".html", html), assets };
}

export function assetResponse(call: Call, asset: Asset, headers: Readonly<Record<string, string>>): Response {
  const encoding = chooseEncoding(call.header("accept-encoding"));
  const etag = `"${asset.etag}-${encoding}"`;
  const all: Record<string, string> = {
    ...headers,
    ETag: etag,
    "X-Content-Type-Options": "nosniff",
    "X-Request-Id": call.requestId(),
  };
  if (splitList(call.header("if-none-match")).some((tag) => tag.replace(/^W\//, "") === etag)) {
    return new Response(null, { status: 304, headers: all });
  }
  const bytes = asset.bytes[encoding];
  all["Content-Type"] = asset.type;
  all["Content-Length"] = String(bytes.length);
  if (encoding !== "identity") all["Content-Encoding"] = encoding;
  return new Response(bytes, { status: 200, headers: all });
}

/** Undefined if there is no such directory. */
function readAssets(directory: string): ReadonlyMap<string, Asset> | undefined {
  if (!existsSync(directory)) return undefined;
  const names = readdirSync(directory).filter((name) => TYPES[extname(name)] !== undefined);
  return new Map(
    names.map((name) => {
      const path = join(directory, name);
      const [br, gzip] = [readIfExists(path + SUFFIXES.br), readIfExists(path + SUFFIXES.gzip)];
      return [name, createAsset(extname(name), readFileSync(path), { br, gzip })];
    }),
  );
}

/** @param made what the build has compressed; the rest is compressed now, once. */
function createAsset(
  extension: string,
  bytes: Buffer<ArrayBuffer>,
  made: {
    readonly br?: Buffer<ArrayBuffer> | undefined;
    readonly gzip?: Buffer<ArrayBuffer> | undefined;
  } = {},
): Asset {
  return {
    type: TYPES[extension] ?? "application/octet-stream",
    etag: createHash("sha256").update(bytes).digest("base64url").slice(0, 22),
    bytes: {
      br: made.br ?? brotliCompressSync(bytes),
      gzip: made.gzip ?? gzipSync(bytes),
      identity: bytes,
    },
  };
}

function readIfExists(path: string): Buffer<ArrayBuffer> | undefined {
  try {
    return readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** What the page may do: run and style itself, and talk to the nodes. */
export function contentSecurityPolicy(status: NodeStatus, control: PageControl | undefined): string {
  const connect = [
    "'self'",
    ...memberOrigins(status),
    ...(control === undefined ? [] : [new URL(control.url).origin]),
  ];
  return [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self' data:",
    `connect-src ${[...new Set(connect)].join(" ")}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join("; ");
}

/**
 * Where the page may connect to: the members' origins. On this machine alone, any port of the address: a member that is
 * replaced comes back on another one, and the page is to go on without being loaded again.
 *
 * A policy cannot name an IPv6 address: host-char is a letter, a digit or a hyphen (CSP3, section 2.3.1). The narrowest
 * source that lets one through is any host with this scheme and port, and so Chromium, Firefox and WebKit take it.
 */
function memberOrigins({ apiUrl, configuration }: NodeStatus): readonly string[] {
  const urls = [apiUrl, ...configuration.members.map(({ api }) => api)].filter((url) => URL.canParse(url));
  return urls.map((url) => {
    const { protocol, hostname, port, origin } = new URL(url);
    if (hostname.startsWith("[")) return `${protocol}//*${port === "" ? "" : `:${port}`}`;
    return LOOPBACK.has(hostname) ? `${protocol}//${hostname}:*` : origin;
  });
}

interface AcceptedType {
  readonly name: string;
  readonly quality: number;
}

/** What a list such as `text/html, *\/*;q=0.8` holds, in lower case. */
function preferences(header: string | undefined): readonly AcceptedType[] {
  return splitList(header).map((item) => {
    const [name = "", ...parameters] = item
      .toLowerCase()
      .split(";")
      .map((part) => part.trim());
    const quality = parameters.find((parameter) => parameter.startsWith("q="))?.slice(2);
    return { name, quality: quality === undefined ? 1 : Number(quality) || 0 };
  });
}

function splitList(list: string | undefined): readonly string[] {
  return (list ?? "").split(",").flatMap((item) => (item.trim() === "" ? [] : [item.trim()]));
}

/** Only who names it: `*\/*`, which is what curl sends, is answered in plain text. */
export function acceptsHtml(accept: string | undefined): boolean {
  return preferences(accept).some(({ name, quality }) => name === "text/html" && quality > 0);
}

function chooseEncoding(acceptEncoding: string | undefined): Encoding {
  const wanted = preferences(acceptEncoding);
  const accepts = (encoding: string): boolean =>
    wanted.some(({ name, quality }) => name === encoding && quality > 0);
  if (accepts("br")) return "br";
  return accepts("gzip") ? "gzip" : "identity";
}
