/** Sends the same valid and invalid requests to this API and to that of the latest release. */

import { IncomingMessage } from "node:http";
import { expect, it, vi } from "vitest";
import { type Api, type ApiServer, createApi, serveApi } from "../../../src/api/index.ts";
import { Prng } from "../../../src/base/index.ts";
import { Authenticator, hashOfToken } from "../../../src/node/access/index.ts";
import { mutateJson } from "../../fuzz/json-text.ts";
import { mutateRequest, type Parts, partsOf } from "../../fuzz/targets/requests.ts";
import { ownSeed, sized } from "../../support/cases.ts";
import { expectEqual } from "../../support/equal.ts";
import { importLatestRelease, requiresPatchVersion } from "../../support/latest-release.ts";
import { CALL_KINDS, CallDrawer, drawPause, POLICIES } from "../kits/drawn-calls.ts";
import { OPERATOR, RawConnection } from "../kits/kit.ts";
import { START } from "../kits/limit-kit.ts";
import { MemoryService } from "../kits/memory-service.ts";

const OURS = { createApi, serveApi, Authenticator, MemoryService };
type Program = typeof OURS;
const FILES = ["src/api/index.ts", "src/node/access/index.ts", "test/api/kits/memory-service.ts"];

const REQUESTS = 250;
const GENERATED_ID = /(?<=x-request-id: |"instance":")[0-9a-f]{8}-[0-9a-z]+/gi;
/** The length of an error depends on that of its request ID. A wrong length would still show in the body. */
const VARYING_HEADER = /\r\n(?:date|content-length): [^\r]*/gi;
/** With these headers, a request could get no response or two. wire.test.ts covers them. */
const FRAMING_HEADER = /^(?:content-length|transfer-encoding|expect|connection)/i;
const TOKEN_NUMBER = /(?<=seq=|"k)\d+/g;

const ACCESS_SETTINGS = {
  access: { may: { limit: ["fixed:"] } },
  "token:all": { hash: hashOfToken("all"), may: { count: [""], write: [""], policies: [""] } },
  "token:few": { hash: hashOfToken("few"), may: { limit: ["tokens:acme:"], count: ["stock"] } },
};

const OTHER_HEADERS = [
  "Accept: text/plain",
  "Accept: */*",
  "Prefer: forward",
  "Raftally-Retry: 1",
  "X-Request-Id: r-1",
];

interface Exchange {
  readonly status: number;
  readonly head: string;
  readonly body: string;
  /** The log entries that the request has caused, in hex. */
  readonly entries: readonly string[];
  readonly digest: number;
}

class Node {
  readonly service: MemoryService;
  /** Whether Node's server has handled the latest request, and not the fast lane. */
  hasLeftLane = false;
  readonly #server: Promise<ApiServer>;
  readonly #entries: string[] = [];
  #connection: RawConnection | undefined;

  constructor(program: Program) {
    const service = new program.MemoryService();
    service.onEntry = (data) => this.#entries.push(Buffer.from(data).toString("hex"));
    const access = new program.Authenticator(service, [OPERATOR]);
    const api = program.createApi(service, { access, onFatal: console.error, onError: console.error });
    const fetch: Api["fetch"] = (request, env) => {
      this.hasLeftLane = Object(env).incoming instanceof IncomingMessage;
      return api.fetch(request, env);
    };
    this.service = service;
    this.#server = program.serveApi({ fetch } as Api, { host: "127.0.0.1", port: 0, access });
  }

  /** @param mayLeaveLane - whether a connection that the fast lane has handed over stays in use. */
  async exchange(request: Buffer, mayLeaveLane: boolean): Promise<Exchange> {
    if (this.hasLeftLane && !mayLeaveLane) this.#disconnect();
    this.service.time = Date.now();
    this.hasLeftLane = true;
    this.#connection ??= new RawConnection((await this.#server).port);
    const { status, head, body } = await this.#connection.send(request).answer();
    if (/^connection: close/im.test(head)) this.#disconnect();
    return {
      status,
      head: head.replace(VARYING_HEADER, "").replace(GENERATED_ID, "ID"),
      body: body.replace(GENERATED_ID, "ID"),
      entries: this.#entries.splice(0),
      digest: this.service.digest,
    };
  }

  async close(): Promise<void> {
    this.#disconnect();
    this.service.telemetry.close();
    await (await this.#server).close(0);
  }

  #disconnect(): void {
    this.#connection?.socket.destroy();
    this.#connection = undefined;
  }
}

function toBytes({ line, headers, body }: Parts): Buffer {
  const lines = [
    line,
    ...headers.filter((one) => !FRAMING_HEADER.test(one)),
    `Content-Length: ${body.length}`,
  ];
  return Buffer.concat([Buffer.from(`${lines.join("\r\n")}\r\n\r\n`, "latin1"), body]);
}

function formatRequest(target: string, body: string, headers: readonly string[] = []): Buffer {
  const all = ["Host: localhost", "Content-Type: application/json", ...headers];
  return toBytes({ line: `${target} HTTP/1.1`, headers: all, body: Buffer.from(body) });
}

type TokenHeaders = Readonly<Record<string, string>>;

class RequestDrawer {
  readonly #prng: Prng;
  readonly #calls: CallDrawer;
  readonly #hasTokens: boolean;
  readonly #sent: Buffer[] = [];
  #seq = 0;

  constructor(prng: Prng, hasTokens: boolean) {
    this.#prng = prng;
    this.#calls = new CallDrawer(prng, Date.now);
    this.#hasTokens = hasTokens;
  }

  setUp(): Buffer[] {
    const headers = this.#hasTokens ? ["Authorization: Bearer all"] : [];
    const policies = Object.entries(POLICIES).map(([name, settings]) =>
      formatRequest(`PUT /v1/policies/${name}`, JSON.stringify(settings), headers),
    );
    return [...policies, formatRequest("POST /v1/sessions", "", headers)];
  }

  next(): Buffer {
    const prng = this.#prng;
    if (this.#sent.length > 0 && prng.chance(0.1)) return prng.pick(this.#sent.slice(-4));
    const latest = this.#sent.at(-1);
    const request = latest !== undefined && prng.chance(0.15) ? this.#renumber(latest) : this.#request();
    this.#sent.push(request);
    return prng.chance(0.15) ? this.#mutate(request) : request;
  }

  /** The fast lane caches the headers of the previous request, from which most differ only in their token. */
  #renumber(request: Buffer): Buffer {
    const text = request.toString("latin1").replace(TOKEN_NUMBER, () => `${++this.#seq}`);
    return toBytes(partsOf(Buffer.from(text, "latin1")));
  }

  #mutate(request: Buffer): Buffer {
    const mutated = toBytes(partsOf(mutateRequest(request, this.#prng, this.#prng.pick(this.#sent))));
    // The response to HEAD announces a body, but has none.
    return mutated.toString("latin1").startsWith("HEAD") ? request : mutated;
  }

  #request(): Buffer {
    const prng = this.#prng;
    const headers = prng.chance(0.15) ? [prng.pick(OTHER_HEADERS)] : [];
    if (this.#hasTokens && prng.chance(0.9))
      headers.push(`Authorization: Bearer ${prng.chance(0.75) ? "all" : prng.pick(["few", "few", "wrong"])}`);
    if (prng.chance(0.03)) return formatRequest("POST /v1/sessions", "", headers);
    if (prng.chance(0.03)) {
      const anchor = new Date(Date.now() - prng.between(0, 20) * 86_400_000).toISOString();
      const settings = JSON.stringify({ max: prng.between(1, 200), anchor });
      return formatRequest("PUT /v1/policies/tokens/subjects/acme", settings, headers);
    }
    if (prng.chance(0.25)) {
      const calls = Array.from({ length: prng.between(1, 5) }, () => this.#sharedCall());
      return formatRequest("POST /v1/calls", this.#vary(`{"calls":[${calls}]}`, 0.1), headers);
    }
    const { path, body } = this.#calls.call();
    headers.push(...Object.entries(this.#token()).map(([name, value]) => `${name}: ${value}`));
    return formatRequest(`POST ${path}`, this.#vary(JSON.stringify(body), 0.25), headers);
  }

  #sharedCall(): string {
    const { path, body } = this.#calls.call();
    const text = this.#vary(JSON.stringify(body), 0.1);
    return `{"path":"${path}","headers":${JSON.stringify(this.#token())},"body":${text}}`;
  }

  #token(): TokenHeaders {
    const prng = this.#prng;
    const seq = ++this.#seq - prng.pick([0, 0, 0, 0, 1]);
    const session = `id=${prng.pick([1, 1, 1, 2, 3])}, seq=${seq}, first=${Math.max(0, seq - prng.between(0, 9))}`;
    return prng.pick<TokenHeaders>([
      {},
      {},
      { "raftally-session": session },
      { "raftally-session": session },
      { "idempotency-key": `"k${seq}"` },
      { "idempotency-key": prng.pick([`k${seq}`, `"k\\"${seq}"`]) },
    ]);
  }

  /** Mutates the JSON with the given probability, and sometimes writes letters as escapes. */
  #vary(json: string, probability: number): string {
    const prng = this.#prng;
    const text = prng.chance(probability)
      ? mutateJson(json, prng, JSON.stringify(this.#calls.call().body))
      : json;
    if (prng.chance(0.9)) return text;
    return text.replace(/(?<=")[a-z]/g, (letter) =>
      prng.chance(0.3) ? `\\u00${letter.charCodeAt(0).toString(16)}` : letter,
    );
  }
}

/** @returns the kind of each exchange: who has parsed the request, the end of its path, and its status. */
async function compareRequests(ours: Node, theirs: Node, seed: number): Promise<string[]> {
  const prng = new Prng(seed);
  const [usesLane, hasTokens] = [seed % 2 === 0, seed % 4 >= 2];
  const drawer = new RequestDrawer(prng, hasTokens);
  for (const { service } of hasTokens ? [ours, theirs] : [])
    for (const [name, value] of Object.entries(ACCESS_SETTINGS))
      await service.write({ operation: { kind: "setting", name, value: JSON.stringify(value) } });
  const kinds: string[] = [];
  const compare = async (request: Buffer): Promise<number> => {
    // The fast lane leaves a request that follows an empty line to Node's server.
    const bytes = usesLane ? request : Buffer.concat([Buffer.from("\r\n"), request]);
    const actual = await ours.exchange(bytes, !usesLane);
    expectEqual(
      actual,
      await theirs.exchange(bytes, !usesLane),
      `seed ${seed}: ${request.subarray(0, 2_000)}`,
    );
    const route = /(\w*) HTTP/.exec(partsOf(request).line)?.[1];
    kinds.push(`${ours.hasLeftLane ? "server" : "lane"} ${route} ${actual.status}`);
    return actual.status;
  };
  for (const request of drawer.setUp()) expect(await compare(request), `${request}`).toBeLessThan(300);
  for (let count = 0; count < REQUESTS; count++) {
    vi.setSystemTime(Date.now() + drawPause(prng));
    await compare(drawer.next());
  }
  return kinds;
}

it("random valid and invalid requests get the same responses and log entries as in the latest release", async (context) => {
  requiresPatchVersion(context);
  const release = await importLatestRelease<Program>(context, FILES);
  const reached: string[] = [];
  for (let count = 0; count < sized(4, 60); count++) {
    const [ours, theirs] = [new Node(OURS), new Node(release)];
    vi.useFakeTimers({ now: START, toFake: ["Date"] });
    try {
      reached.push(...(await compareRequests(ours, theirs, ownSeed(1) * 1_000 + count)));
    } finally {
      vi.useRealTimers();
      await Promise.all([ours.close(), theirs.close()]);
    }
  }
  const frequent = ["limit", "usage", "increment", "calls"].flatMap((route) => [
    `lane ${route}`,
    `server ${route}`,
  ]);
  const wanted = [...frequent, ...CALL_KINDS].flatMap((route) => [`${route} 200`, `${route} 400`]);
  expect(wanted.filter((end) => !reached.some((kind) => kind.endsWith(end)))).toEqual([]);
});
