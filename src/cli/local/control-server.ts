/**
 * The HTTP server of the launcher (`raftally cluster`). The dashboard, `raftally local` and `raftally rolling-restart`
 * use it to control the local cluster.
 *
 *     POST /rolling-restart                 restarts all nodes; a line of JSON for each step ({@link RestartLine})
 *
 *     With `--chaos`:
 *     GET  /v1/local                        LocalView
 *     GET  /v1/local/events                 server-sent events: `event: state` with a LocalView at the start and at each
 *                                           change. An EventSource cannot send the token: read it with fetch.
 *     POST /v1/local/nodes/ID/ACTION        kill, pause, resume, restart, start, wipe; ID may be "leader"
 *     POST /v1/local/leader/ACTION          the same as /v1/local/nodes/leader/ACTION
 *     PUT  /v1/local/links                  {"groups":[["n1"],["n2","n3"]],"oneWay":false}: cuts every link between
 *                                           nodes of different groups, and no other. One group: cut off from all
 *                                           others. No groups: restores all links. oneWay: cuts only the direction
 *                                           from earlier groups to later ones.
 *
 * An action is answered with LocalDone as soon as it is under way. A refusal is application/problem+json with `detail`
 * (the reason) and `command` (the equivalent shell command). Its status is 400, 401 (wrong token), 403 (wrong Host or
 * Origin), 404, 405, or 409 (not possible at the moment).
 *
 * The server listens on loopback only, but any web page open on this machine can reach loopback. So the server requires
 *
 * - `Authorization: Bearer TOKEN`; only the nodes' dashboard and the owner of the data directory know the token;
 * - a Host header that names this machine: a foreign name that resolves to 127.0.0.1 (DNS rebinding) would make a foreign
 *   page same-origin;
 * - an Origin header that names one of the nodes, if the request has that header.
 */

import { randomBytes, timingSafeEqual } from "node:crypto";
import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
  STATUS_CODES,
} from "node:http";
import type { AddressInfo } from "node:net";
import { withoutLocalhostSubdomain } from "../../base/index.ts";
import { StartRefusal, systemReason } from "../shared/index.ts";
import { ACTIONS, type Action, type Chaos, type LocalResult } from "./chaos.ts";

const HOST = "127.0.0.1";
const PORT_TRIES = 100;
const PORT_MAX = 65_535;
const REQUEST_MS = 15_000;
const BODY_BYTES_MAX = 16_384;
const HEARTBEAT_MS = 15_000;
/** Changes to the nodes or links within this many ms are reported in a single server-sent event. */
const BATCH_MS = 20;
/** A client of the event stream is disconnected if more than this many bytes are waiting for it. It then reconnects. */
const STREAM_BYTES_MAX = 1_048_576;
/** How long a closing server waits for the last line of a rolling restart to be sent. */
const CLOSE_MS = 200;

/** Restarts all nodes. Resolves with an error message if it could not restart them all. */
export type Restart = (print: (line: string) => void, signal: AbortSignal) => Promise<string | undefined>;

export type RestartLine =
  | { readonly kind: "line"; readonly line: string }
  | { readonly kind: "end"; readonly refusal?: string | undefined };

export interface Controlled {
  readonly restart: Restart;
  /** Undefined without `--chaos`. */
  readonly chaos: Pick<Chaos, "act" | "cut" | "onChange" | "view"> | undefined;
}

interface ControlOptions {
  /** The nodes' URLs. Pages from these origins, or from the same ports on localhost, may control the cluster. */
  readonly apis: readonly string[];
  /** The first port to try; 0 for any. */
  readonly port: number;
}

export class ControlServer {
  /** The bearer token that every request must carry: 32 hex digits. */
  readonly token: string = randomBytes(16).toString("hex");
  readonly #origins: ReadonlySet<string>;
  readonly #server: Server;
  readonly #streams: Set<() => void> = new Set();
  #controlled: Controlled | undefined;
  #isRestarting = false;

  private constructor(apis: readonly string[]) {
    this.#origins = new Set(apis.flatMap(originsOf));
    const limits = { headersTimeout: REQUEST_MS, requestTimeout: REQUEST_MS };
    this.#server = createServer(limits, (incoming, response) => {
      this.#serve(incoming, response).catch((error: unknown) => {
        const detail = error instanceof Error ? error.message : String(error);
        if (!response.headersSent) refuse(response, 500, detail);
        else response.destroy();
      });
    });
  }

  /** @throws {StartRefusal} if there is no free port. */
  static async open({ apis, port }: ControlOptions): Promise<ControlServer> {
    const opened = new ControlServer(apis);
    await listenNear(opened.#server, port);
    return opened;
  }

  /** The URL of this server, `http://127.0.0.1:PORT`. */
  get url(): string {
    return `http://${HOST}:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Until this is called, every request is refused. The server starts first because the nodes need its URL. */
  control(controlled: Controlled): void {
    this.#controlled = controlled;
  }

  close(): Promise<void> {
    for (const end of [...this.#streams]) end();
    return new Promise((resolve) => {
      // Close all connections at once, unless a rolling restart is still streaming its response. No other response can
      // still be in progress.
      const cut = setTimeout(() => this.#server.closeAllConnections(), this.#isRestarting ? CLOSE_MS : 0);
      this.#server.close(() => {
        clearTimeout(cut);
        resolve();
      });
    });
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    response.setHeader("Cache-Control", "no-store");
    response.setHeader("X-Content-Type-Options", "nosniff");
    if (!isHere(incoming.headers.host)) {
      return refuse(response, 403, "This server accepts only local requests: use 127.0.0.1 or localhost.");
    }
    const { origin } = incoming.headers;
    response.setHeader("Vary", "Origin");
    if (origin !== undefined) {
      if (!this.#origins.has(withoutLocalhostSubdomain(origin))) {
        const detail = `Pages of ${origin} may not control this cluster: only its own dashboard may.`;
        return refuse(response, 403, detail);
      }
      allow(response, origin);
    }
    if (incoming.method === "OPTIONS") return void response.writeHead(204).end();
    if (!this.#isTrusted(incoming)) {
      response.setHeader("WWW-Authenticate", "Bearer");
      const detail = "The control token is missing or wrong: it is in control.json in the data directory.";
      return refuse(response, 401, detail);
    }
    if (this.#controlled === undefined) {
      return refuse(response, 409, "The cluster is still starting: try again in a moment.");
    }
    await this.#route(incoming, response, this.#controlled);
  }

  #isTrusted({ headers }: IncomingMessage): boolean {
    const given = Buffer.from(headers.authorization ?? "");
    const wanted = Buffer.from(`Bearer ${this.token}`);
    return given.length === wanted.length && timingSafeEqual(given, wanted);
  }

  async #route(
    incoming: IncomingMessage,
    response: ServerResponse,
    { restart, chaos }: Controlled,
  ): Promise<void> {
    const { pathname } = new URL(incoming.url ?? "/", `http://${HOST}`);
    const only = (allowed: string): boolean => {
      if (incoming.method === allowed) return true;
      response.setHeader("Allow", allowed);
      refuse(response, 405, `${pathname} takes ${allowed}.`);
      return false;
    };
    if (pathname === "/rolling-restart") {
      if (only("POST")) await this.#restart(response, restart);
      return;
    }
    if (chaos === undefined) return refuse(response, 404, "This cluster runs without --chaos.");
    if (pathname === "/v1/local") return only("GET") ? json(response, 200, chaos.view()) : undefined;
    if (pathname === "/v1/local/events") return only("GET") ? this.#stream(response, chaos) : undefined;
    if (pathname === "/v1/local/links") {
      if (!only("PUT")) return;
      const links = readLinks(await readBody(incoming));
      if (typeof links === "string") return refuse(response, 400, links);
      return give(response, chaos.cut(links.groups, links.oneWay));
    }
    const target = readTarget(pathname);
    if (target === undefined) return refuse(response, 404, `There is nothing at ${pathname}.`);
    if (only("POST")) give(response, await chaos.act(target.node, target.action));
  }

  /** Runs a rolling restart and streams its progress. The restart ends early if the client disconnects. */
  async #restart(response: ServerResponse, restart: Restart): Promise<void> {
    const write = (line: RestartLine): void => void response.write(`${JSON.stringify(line)}\n`);
    response.writeHead(200, { "Content-Type": "application/x-ndjson", Connection: "close" });
    if (this.#isRestarting) {
      write({ kind: "end", refusal: "a rolling restart of this cluster is already in progress." });
    } else {
      const gone = new AbortController();
      response.once("close", () => gone.abort());
      // Send the headers now, so that the client does not time out. The first progress line may come much later.
      response.flushHeaders();
      this.#isRestarting = true;
      try {
        write({ kind: "end", refusal: await restart((line) => write({ kind: "line", line }), gone.signal) });
      } finally {
        this.#isRestarting = false;
      }
    }
    response.end();
  }

  #stream(response: ServerResponse, chaos: NonNullable<Controlled["chaos"]>): void {
    response.writeHead(200, { "Content-Type": "text/event-stream", "X-Accel-Buffering": "no" });
    response.write("retry: 1000\n\n");
    const send = (text: string): void => {
      response.write(text);
      if (response.writableLength > STREAM_BYTES_MAX) response.destroy();
    };
    const reportProgress = (): void => send(`event: state\ndata: ${JSON.stringify(chaos.view())}\n\n`);
    let batchTimer: NodeJS.Timeout | undefined;
    const stop = chaos.onChange(() => {
      batchTimer ??= setTimeout(() => {
        batchTimer = undefined;
        reportProgress();
      }, BATCH_MS);
    });
    const heartbeat = setInterval(() => send(": heartbeat\n\n"), HEARTBEAT_MS);
    const end = (): void => {
      stop();
      clearTimeout(batchTimer);
      clearInterval(heartbeat);
      this.#streams.delete(end);
      response.end();
    };
    this.#streams.add(end);
    response.once("close", end);
    reportProgress();
  }
}

function originsOf(api: string): readonly string[] {
  const { origin, port, protocol } = new URL(api);
  return [origin, `${protocol}//localhost:${port}`, `${protocol}//${HOST}:${port}`];
}

/** Listens on the first free port from `wanted` upwards, or on any port if none of those is free. */
async function listenNear(server: Server, wanted: number): Promise<void> {
  const last = wanted === 0 ? 0 : Math.min(wanted + PORT_TRIES, PORT_MAX);
  for (let port = wanted; port <= last; port++) if (await listensAt(server, port)) return;
  if (await listensAt(server, 0)) return;
  throw new StartRefusal(`no port of ${HOST} is left for controlling the cluster.`);
}

/** Returns false if the port is taken. */
function listensAt(server: Server, port: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const failed = (error: NodeJS.ErrnoException): void => {
      server.off("listening", listening);
      if (error.code === "EADDRINUSE" || error.code === "EACCES") resolve(false);
      else reject(new StartRefusal(`port ${port} of ${HOST} cannot be listened on: ${systemReason(error)}.`));
    };
    const listening = (): void => {
      server.off("error", failed);
      resolve(true);
    };
    server.once("error", failed);
    server.once("listening", listening);
    server.listen({ host: HOST, port, exclusive: true });
  });
}

function isHere(host: string | undefined): boolean {
  return /^(?:127\.0\.0\.1|localhost|\[::1\])(?::[0-9]{1,5})?$/.test(withoutLocalhostSubdomain(host ?? ""));
}

function allow(response: ServerResponse, origin: string): void {
  response.setHeader("Access-Control-Allow-Origin", origin);
  response.setHeader("Access-Control-Allow-Methods", "GET, POST, PUT");
  response.setHeader("Access-Control-Allow-Headers", "Authorization, Content-Type, Last-Event-ID");
  response.setHeader("Access-Control-Max-Age", "600");
}

/** Reads a request body as text; undefined if it is too long. */
async function readBody(incoming: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of incoming) {
    bytes += (chunk as Buffer).length;
    // Keep reading an oversized body, but discard it. Otherwise the client would not receive the error response.
    if (bytes <= BODY_BYTES_MAX) chunks.push(chunk as Buffer);
  }
  return bytes > BODY_BYTES_MAX ? undefined : Buffer.concat(chunks).toString("utf8");
}

function give(response: ServerResponse, result: LocalResult): void {
  if ("status" in result) refuse(response, result.status, result.detail, result.command);
  else json(response, 200, result);
}

function refuse(response: ServerResponse, status: number, detail: string, command?: string): void {
  const title = STATUS_CODES[status] ?? "";
  json(response, status, { type: "about:blank", title, status, detail, command }, "application/problem+json");
}

function json(response: ServerResponse, status: number, content: unknown, type = "application/json"): void {
  response.writeHead(status, { "Content-Type": type }).end(`${JSON.stringify(content)}\n`);
}

interface Links {
  readonly groups: readonly (readonly string[])[];
  readonly oneWay: boolean;
}

const FORM = 'the body must be {"groups":[["n1"],["n2","n3"]]}, optionally with "oneWay":true';

/** Returns an error message if the body is invalid. `body` is undefined if it was too long. */
export function readLinks(body: string | undefined): Links | string {
  if (body === undefined) return `The body is too long: ${FORM}.`;
  let content: unknown;
  try {
    content = JSON.parse(body);
  } catch {
    return `The body is not JSON: ${FORM}.`;
  }
  if (typeof content !== "object" || content === null) return `The body is not an object: ${FORM}.`;
  const { groups, oneWay = false, ...others }: Readonly<Record<string, unknown>> = { ...content };
  const [stray] = Object.keys(others);
  if (stray !== undefined) return `There is no field "${stray}": ${FORM}.`;
  if (!isGroups(groups) || typeof oneWay !== "boolean") return `The fields are invalid: ${FORM}.`;
  return { groups, oneWay };
}

function isGroups(given: unknown): given is readonly (readonly string[])[] {
  if (!Array.isArray(given)) return false;
  return given.every((group) => Array.isArray(group) && group.every((id) => typeof id === "string"));
}

export function readTarget(path: string): { readonly node: string; readonly action: Action } | undefined {
  const [, node = "", word = ""] =
    /^\/v1\/local\/nodes\/([a-z0-9-]{1,32})\/([a-z]+)$/.exec(path) ??
    /^\/v1\/local\/(leader)\/([a-z]+)$/.exec(path) ??
    [];
  const action = ACTIONS.find((each) => each === word);
  return action === undefined ? undefined : { node, action };
}
