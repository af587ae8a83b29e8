/**
 * Checks every route of the OpenAPI document: each example request gets a documented response, and each error that is
 * listed for the route can occur.
 */

import { describe, expect, it } from "vitest";
import type { ApiOptions } from "../../../src/api/index.ts";
import type { RouteOperation } from "../../../src/api/reference/operation.ts";
import { NODE_ERRORS } from "../../../src/api/routes/cluster/other-member.ts";
import { ERRORS, type ErrorCode } from "../../../src/base/index.ts";
import { hashOfToken } from "../../../src/node/access/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import { IS_QUICK } from "../../support/cases.ts";
import { SEEN } from "../kits/contract.ts";
import { neverSeen } from "../kits/contract-report.ts";
import { type Bench, makeBench, post } from "../kits/kit.ts";
import { OWN } from "../kits/memory-service.ts";
import { OPERATIONS } from "../kits/operations-list.ts";
import { requestOf, type Sent, send } from "../kits/requests.ts";

/** The page has to be built and a backup to be there; both have tests of their own. */
const APART = [
  "GET /assets/:name",
  "GET /counters",
  "GET /limits",
  "GET /subjects",
  "GET /operations",
  "GET /v1/backup",
];
const GRANT = { kind: "grant", policy: "api", subject: "acme", id: "order-7", amount: 1n } as const;
/** 404 until somebody counts. */
const EMPTY = [
  "GET /v1/counters/:key",
  "PUT /v1/counters/:key/expiry",
  "POST /v1/counters/:key/confirm",
  "POST /v1/counters/:key/release",
  "POST /v1/counters/:key/resize",
  "GET /metrics/query",
];

async function createWebhook({ service }: Bench, { path }: { readonly path: string }): Promise<void> {
  if (!path.startsWith("/v1/webhooks/")) return;
  const value = JSON.stringify({ id: "1", name: "default", url: "http://127.0.0.1:1/", from: 0, secret: "" });
  await service.write({ operation: { kind: "setting", name: "webhook:default", value } });
}

describe.each(
  OPERATIONS.filter(({ method, path }) => !APART.includes(`${method} ${path}`)).map(
    (one) => [`${one.method} ${one.path}`, one] as const,
  ),
)("%s", (_, operation) => {
  it("responds to each example request of the OpenAPI document with a documented status", async () => {
    for (const example of Object.values(operation.body?.examples ?? { none: undefined })) {
      const bench = makeBench({ badges: true });
      bench.service.known = [OWN, { ...OWN, id: nodeId("n4") }];
      if (EMPTY.includes(`${operation.method} ${operation.path}`)) await count(bench);
      if (operation.id === "revokeToken") await setting(bench, "token:shop", SHOP);
      if (needsPolicies(operation)) await createPolicies(bench);
      if (operation.id === "voidGrant") await bench.service.write({ operation: GRANT });
      if (operation.id === "rebillSubject") await makeTypo(bench);
      if (["readPlan", "assignPlan"].includes(operation.id)) await createPlan(bench);
      const promised = Object.keys(operation.responses).map(Number);
      const limited = /"(?:min|ifRevision)"/.test(JSON.stringify(example ?? ""));
      for (const sent of waysOf(operation, requestOf(operation, example))) {
        await createWebhook(bench, operation);
        const { status } = await send(bench, sent);
        expect(limited ? [...promised, 409, 412] : promised).toContain(status);
      }
    }
  });
});

/** A request, and the same with what the document says may come along: so that every form of an answer is given. */
function waysOf(operation: RouteOperation, sent: Sent): readonly Sent[] {
  const { parameters, responses: answers } = operation;
  const takes = (name: string): boolean => parameters.some((parameter) => parameter.name === name);
  const having = (headers: Record<string, string>): Sent => ({
    ...sent,
    headers: { ...sent.headers, ...headers },
  });
  const types = Object.values(answers).flatMap(({ content = {} }) => Object.keys(content));
  const keyed = having({ "Idempotency-Key": "once" });
  const stale = having({ Accept: "application/json" });
  const query = `${sent.path.includes("?") ? "&" : "?"}consistency=stale`;
  return [
    sent,
    ...(takes("Idempotency-Key") ? [keyed, keyed] : []),
    ...(types.length > 1 ? types.map((type) => having({ Accept: type })) : []),
    ...(takes("consistency") ? [{ ...stale, path: sent.path + query }] : []),
  ];
}

async function count(bench: Bench): Promise<void> {
  for (const key of ["visits", "a"])
    await post(bench, `/v1/counters/${key}/increment`, { body: '{"once":"order-17","hold":"15m"}' });
}

function needsPolicies({ tag, id }: RouteOperation): boolean {
  return tag === "Metering" || (tag === "Limiting" && id !== "putPolicy");
}

async function createPolicies({ service }: Bench): Promise<void> {
  service.time = Date.now();
  const settings = { max: 10_000n, algorithm: "fixed", unit: "month", enforce: true } as const;
  for (const name of ["api", "tokens"])
    await service.write({ operation: { kind: "policy", name, settings, mayCreate: true } });
}

/** Gives acme usage that a mistaken `max` has included. */
async function makeTypo({ service }: Bench): Promise<void> {
  const key = `tokens:acme:${new Date(service.time).toISOString().slice(0, 7)}`;
  await service.write({ operation: { kind: "add", key, by: 20_000n } });
  for (const max of [50_000n, 10_000n]) {
    service.time += 1;
    const patch = { max, enforce: false };
    await service.write({
      operation: { kind: "policy", name: "tokens", settings: undefined, patch, mayCreate: false },
    });
  }
}

/** Some routes write only if they find something to change. */
async function requestWithWork(bench: Bench, operation: RouteOperation): Promise<Sent> {
  const { service } = bench;
  const sent = requestOf(operation);
  if (operation.id.startsWith("rebill")) {
    await makeTypo(bench);
    return { ...sent, path: sent.path.replace("/api/", "/tokens/").replace("?dryRun=true", "") };
  }
  if (operation.id === "eraseSubject") {
    await service.write({ operation: GRANT });
    return { ...sent, path: "/v1/subjects/acme?force=true" };
  }
  if (operation.id !== "applyPolicyExpiry") return sent;
  const expiry = { afterMs: 60_000 };
  // From cluster version 13 on, an increment gives a policy's period no TTL of its own.
  const { logVersion } = service;
  service.logVersion = 12;
  await service.write({ operation: { kind: "add", key: "api:acme:2026-01", by: 1n, expiry } });
  service.logVersion = logVersion;
  return { ...sent, path: "/v1/policies/api/apply-expiry" };
}

async function createPlan({ service }: Bench): Promise<void> {
  const limits = new Map([["api", { max: 600n }]]);
  await service.write({ operation: { kind: "plan", name: "pro", limits, policies: ["api"] } });
}

/** How a refusal is brought about: the node is changed, the request, or both. Undefined: not on this route. */
type Cause = (bench: Bench, sent: Sent, operation: RouteOperation) => Sent | undefined;

const refuses =
  (code: ErrorCode): Cause =>
  (bench, sent, operation) => {
    const refusal = { kind: "failed", code, detail: `because of ${code}`, retryAfterMs: 700 } as never;
    bench.service.instead = refusal;
    bench.service.refuseReads = refusal;
    bench.service.changeResult = refusal;
    bench.service.transferResult = refusal;
    bench.service.backupResult = refusal;
    bench.service.refuseMembers = refusal;
    bench.service.known = [OWN, { ...OWN, id: nodeId("n4") }];
    if (operation.parameters.some(({ name }) => name === "node") && NODE_ERRORS.includes(code))
      return withQuery("node=n4")(bench, sent, operation);
    if (operation.path === "/metrics")
      return { ...sent, headers: { ...sent.headers, Accept: "application/json" } };
    // What passes through no node's hands is refused elsewhere.
    return operation.path === "/v1/cluster/events" ||
      (operation.path === "/v1/cluster/members" && sent.method === "GET")
      ? undefined
      : sent;
  };

/** The state machine says no. */
const decides =
  (code: ErrorCode): Cause =>
  (bench, sent) => {
    const outcome = {
      kind: "refused",
      code,
      detail: `because of ${code}`,
      position: 0,
      // Again the outcome of a first attempt, where that is remembered.
      replayed: /_(?:OVERFLOW|REACHED|MISMATCH|NOT_FOUND|TOO_SMALL|PASSED|TOO_LATE)$|^EVENT_|^WRONG_/.test(
        code,
      ),
    } as never;
    bench.service.instead = { kind: "applied", outcome, index: 1, term: 3 };
    return sent;
  };

const withQuery =
  (query: string): Cause =>
  (_bench, sent) => ({
    ...sent,
    path: `${sent.path}${sent.path.includes("?") ? "&" : "?"}${query}`,
  });

const withBody =
  (body: string | Uint8Array<ArrayBuffer>, headers: Record<string, string> = {}): Cause =>
  (_bench, sent, operation) => {
    const isRead = operation.body !== undefined || /^(?:POST|PUT|DELETE)/.test(sent.method);
    return isRead
      ? { ...sent, body, headers: { ...sent.headers, "Content-Type": "application/json", ...headers } }
      : undefined;
  };

const withHeaders =
  (headers: Record<string, string>): Cause =>
  (_bench, sent) => ({
    ...sent,
    headers: { ...sent.headers, ...headers },
  });

const withKey =
  (key: string): Cause =>
  (_bench, sent, { path }) =>
    /:(?:key|tenant|policy|plan)/.test(path)
      ? { ...sent, path: path.replace(/:(?:key|tenant|policy|plan)/, key) }
      : undefined;

/** A token that nobody has. */
const SHOP = { hash: "", may: {} };

const setting = async (bench: Bench, name: string, value: object): Promise<void> => {
  const operation = { kind: "setting", name, value: JSON.stringify(value) } as const;
  await bench.service.write({ operation });
};

const closed: Cause = (bench, sent) => {
  void setting(bench, "access", { may: {} });
  const { Authorization: _, ...headers } = sent.headers;
  return { ...sent, headers };
};

const CAUSES: Partial<Record<ErrorCode, Cause>> = {
  TOKEN_REQUIRED: (bench, sent, operation) => {
    const anonymous = closed(
      bench,
      operation.path === "/readyz" ? { ...sent, path: "/readyz?node=n4" } : sent,
      operation,
    );
    // This route answers anonymous clients, and refuses only an unknown token.
    return operation.path === "/v1/permissions"
      ? { ...sent, headers: { Authorization: "Bearer unknown" } }
      : anonymous;
  },
  NOT_ALLOWED: (bench, sent, operation) => {
    void setting(bench, "token:none", { hash: hashOfToken("none"), may: {} });
    const { headers = {} } = closed(bench, sent, operation) ?? {};
    return { ...sent, headers: { ...headers, Authorization: "Bearer none" } };
  },
  POLICY_NOT_FOUND: (bench, sent) => {
    for (const name of ["api", "tokens"])
      void bench.service.write({
        operation: { kind: "policy", name, settings: undefined, mayCreate: false },
      });
    return sent;
  },
  // Only a write can be given an outcome here.
  POLICY_CHANGED: (bench, sent, operation) =>
    /^(?:readSubject|listBlocked|listBudgets)/.test(operation.id)
      ? undefined
      : decides("POLICY_CHANGED")(bench, sent, operation),
  PLAN_NOT_FOUND: (_bench, sent, { id }) =>
    id === "findSubjects" || id === "rebillPolicy"
      ? { ...sent, path: `${sent.path.split("?")[0]}?plan=none` }
      : sent,
  PLAN_CONFLICT: decides("PLAN_CONFLICT"),
  POLICY_CONFLICT: (bench, sent, operation) => {
    if (!/^(?:applyPolicyExpiry|rebill|readWriteOff)/.test(operation.id))
      return decides("POLICY_CONFLICT")(bench, sent, operation);
    const settings = { max: 5n, algorithm: "fixed", windowMs: 60_000, enforce: true } as const;
    void bench.service.write({ operation: { kind: "policy", name: "login", settings, mayCreate: true } });
    return { ...sent, path: sent.path.replace(/api|tokens/, "login") };
  },
  SUBJECT_ACTIVE: (_bench, sent) => ({ ...sent, path: "/v1/subjects/acme" }),
  QUERY_TOO_LARGE: ({ service }, sent, { id }) => {
    service.insteadOfAnswers = { kind: "tooMuch", detail: "it took too long" };
    if (id !== "listBlocked") return id === "eraseSubject" ? sent : undefined;
    const settings = {
      max: 5n,
      algorithm: "fixed",
      windowMs: 60_000,
      blockMs: 60_000,
      enforce: true,
    } as const;
    void service.write({ operation: { kind: "policy", name: "login", settings, mayCreate: true } });
    return { ...sent, path: "/v1/policies/login/blocked" };
  },
  TOKEN_NOT_FOUND: (_bench, sent) => ({ ...sent, path: "/v1/tokens/none" }),
  WEBHOOK_NOT_FOUND: (_bench, sent) => ({ ...sent, path: sent.path.replace("default", "none") }),
  PREFIX_IN_USE: (bench, sent) => {
    void bench.service.write({ operation: { kind: "add", key: "__db:1:visits", by: 1n } });
    return sent;
  },
  TOKEN_EXISTS: (bench, sent) => {
    void setting(bench, "token:shop", SHOP);
    return sent;
  },
  INVALID_QUERY: withQuery("no-such=1"),
  INVALID_HEADER: (bench, sent, operation) =>
    operation.method === "GET" && operation.path === "/v1/watch"
      ? withHeaders({ "Last-Event-ID": "x" })(bench, sent, operation)
      : withHeaders({ "Idempotency-Key": "a", "Raftally-Session": "id=1, seq=1, first=1" })(
          bench,
          sent,
          operation,
        ),
  // Where no body is taken, none is parsed; what is no UTF-8 is no JSON on any route.
  INVALID_JSON: withBody(Uint8Array.of(0xff)),
  INVALID_BODY: (bench, sent, operation) =>
    // With a body, what is wrong there has an answer of its own.
    operation.id === "incrementData"
      ? { ...sent, body: undefined }
      : withBody('{"no-such":1}')(bench, sent, operation),
  INVALID_KEY: withKey("%00"),
  BODY_TOO_LARGE: withBody(" ".repeat(1_048_577)),
  UNSUPPORTED_MEDIA_TYPE: withBody("{}", { "Content-Encoding": "gzip" }),
  FOREIGN_ORIGIN: (bench, sent, operation) =>
    sent.method === "GET"
      ? undefined
      : withHeaders({ Origin: "https://example.org" })(bench, sent, operation),
  GATEWAY_MISCONFIGURED: (_bench, sent) => ({ ...sent, headers: {} }),
  METHOD_NOT_ALLOWED: (_bench, sent) => ({ ...sent, method: "HEAD" }),
  NOT_LEADER: (bench, sent) => {
    // A port on which nobody listens: some routes look whether the leader is there.
    const redirect = { kind: "redirect", leader: nodeId("n2"), url: "http://127.0.0.1:1" } as const;
    bench.service.instead = redirect;
    bench.service.changeResult = redirect;
    bench.service.transferResult = redirect;
    bench.service.about = { leader: { id: redirect.leader, url: redirect.url }, role: "follower" };
    return sent.path.endsWith("/members") && sent.method === "GET"
      ? { ...sent, path: `${sent.path}?from=leader` }
      : sent;
  },
  ROUTE_NOT_FOUND: (_bench, sent) => ({ ...sent, path: `${sent.path}-missing` }),
  COUNTER_NOT_FOUND: (bench, sent, operation) => {
    if (operation.id === "rebillSubject") return { ...sent, path: sent.path.replace("acme", "nobody") };
    return sent.method === "GET" ? sent : decides("COUNTER_NOT_FOUND")(bench, sent, operation);
  },
  WRONG_TYPE: (bench, sent, operation) => {
    const read = bench.service.read.bind(bench.service);
    const smallRow = { key: "k", value: 0n, revision: 1, small: "stext" } as const;
    bench.service.read = async (query, ...rest) => {
      const result = await read(query, ...rest);
      if (query.kind === "sum" && "answer" in result)
        return { ...result, answer: { ...result.answer, skippedNumber: "k" } };
      return query.kind === "get"
        ? ({ ...result, answer: { kind: "get", row: undefined, smallRow } } as never)
        : result;
    };
    return decides("WRONG_TYPE")(bench, sent, operation);
  },
  INTERNAL: (bench, sent, operation) => {
    if (["Pages", "Health and metrics"].includes(operation.tag) || /events|members$/.test(operation.path))
      return undefined;
    const fail = async (): Promise<never> => Promise.reject(new Error("as planned"));
    Object.assign(bench.service, {
      write: fail,
      read: fail,
      changeMembership: fail,
      transferLeadership: fail,
      backup: fail,
    });
    Object.assign(bench.service, {
      status: () => {
        throw new Error("as planned");
      },
    });
    return sent;
  },
  ...Object.fromEntries(
    (
      [
        "NO_LEADER",
        "OVERLOADED",
        "DISK_FULL",
        "SHUTTING_DOWN",
        "READ_TIMEOUT",
        "STATE_DIVERGED",
        "UPGRADE_PENDING",
        "OUTCOME_UNKNOWN",
      ] as const
    ).map((code) => [code, refuses(code)]),
  ),
  ...Object.fromEntries(
    (
      [
        "MEMBER_NOT_FOUND",
        "MEMBER_UNREACHABLE",
        "ID_USED",
        "ALREADY_CHANGING",
        "WOULD_LOSE_QUORUM",
        "NOT_CAUGHT_UP",
        "INVALID_CHANGE",
        "TRANSFER_FAILED",
        "CLOCK_SKEW",
      ] as const
    ).map((code) => [code, refuses(code)]),
  ),
  ...Object.fromEntries(
    (
      [
        "COUNTER_OVERFLOW",
        "LIMIT_REACHED",
        "HOLD_NOT_FOUND",
        "HOLD_TOO_SMALL",
        "EXPIRY_PASSED",
        "GRANT_NOT_FOUND",
        "GRANT_CONFLICT",
        "EVENT_TOO_LATE",
        "EVENT_CONFLICT",
        "SETTINGS_LIMIT",
        "REVISION_MISMATCH",
        "IDEMPOTENCY_KEY_REUSED",
        "IDEMPOTENCY_CAPACITY",
        "SESSION_EXPIRED",
      ] as const
    ).map((code) => [code, decides(code)]),
  ),
};

/** These routes exist only if the dashboard is built. */
const DASHBOARD = ["/assets/:name", "/counters", "/limits", "/subjects", "/operations"];

const EVERY_PAIR = OPERATIONS.filter(({ path }) => !DASHBOARD.includes(path)).flatMap((operation) =>
  operation.errors.map((code) => [`${operation.method} ${operation.path}`, code, operation] as const),
);

/** `npm run quick` tries each refusal on one route. */
const PAIRS = IS_QUICK ? [...new Map(EVERY_PAIR.map((pair) => [pair[1], pair])).values()] : EVERY_PAIR;

describe("an error that the OpenAPI document lists for a route", () => {
  it.for(PAIRS)(
    "is returned when its cause is provoked: %s responds with %s and the documented status",
    async ([, code, operation], context) => {
      const isLimit = code === "TOO_MANY_REQUESTS";
      const options: Partial<ApiOptions> = isLimit ? { rateLimit: { requests: 1, seconds: 60 } } : {};
      const bench = makeBench({ badges: true, ...options });
      if (operation.id === "revokeToken") await setting(bench, "token:shop", SHOP);
      if (operation.id === "reportOneOffBackup") await setting(bench, "backup", { due: 0 });
      if (operation.tag === "Limiting" || operation.tag === "Metering") await createPolicies(bench);
      await createWebhook(bench, operation);
      // A forwarding node that has never read the tokens reports NO_LEADER instead.
      if (operation.forwardAuth && code === "READ_TIMEOUT") await send(bench, requestOf(operation));
      const cause = CAUSES[code] ?? (isLimit ? (_bench: Bench, sent: Sent) => sent : undefined);
      const sent = cause?.(bench, await requestWithWork(bench, operation), operation);
      if (sent === undefined)
        return context.skip("the walk through the API leaves this error to its own test");
      // The same client, which is a token or an address, uses up its limit first.
      if (isLimit) await bench.api.request("/v1/cluster", { headers: sent.headers });
      const response = await send(bench, sent);
      const status = ERRORS[code].status;
      expect([response.status, await codeOf(response, code)]).toEqual([
        operation.errorFormat?.rewrite({ status, code, outcome: "", detail: "" }).status ?? status,
        code,
      ]);
    },
  );
});

/** The code in an answer; where its form has none, or there is no body, what was expected. */
async function codeOf(response: Response, expected: ErrorCode): Promise<unknown> {
  const text = await response.text();
  if (text === "") return expected;
  return (JSON.parse(text) as { code?: unknown }).code ?? expected;
}

/** What is not brought about above, with the test that does; and what nobody knows how to bring about. */
const ELSEWHERE: Readonly<Record<string, string>> = {
  "GET /v1/counters/{key} 304": "reads.test.ts",
  "GET /v1/counters 422": "reading-many.test.ts",
  "GET /v1/counters/{key}/holds 422": "list-holds.test.ts",
  "GET /v1/top 422": "history.test.ts",
  "GET /v1/sum 422": "reading-many.test.ts",
  "GET /v1/query 422": "reading-many.test.ts",
  "GET /v1/cluster/events 503": "events.test.ts",
  "GET /v1/backup 200": "backup.test.ts",
  "GET /hit/{key}.svg 404": "badge.test.ts",
  "GET /metrics/query 404": "compat.slow.test.ts",
  "GET /v1/policies/{policy}/gate 403": "forward-auth.test.ts",
  "GET /v1/policies/{policy}/gate 429": "forward-auth.test.ts",
  "GET /metrics 503 application/problem+json": "pause.test.ts",
  "GET /readyz 503": "reads.test.ts",
  "GET /metrics 200 with link": "compat.slow.test.ts",
  "GET / 200 text/html": "page.test.ts",
  "GET / 200 with etag": "page.test.ts",
  "POST /v1/counters/{key}/increment 409 with retry-after": "expiry.test.ts",
  "POST /v1/counters/{key}/allocate 409 with retry-after": "expiry.test.ts",
  "POST /v1/counters/{key}/resize 409 with retry-after": "retry-after.slow.test.ts",
  "POST /v1/batch 409 with retry-after": "expiry.test.ts",
  "GET / 304": "page.test.ts",
  "GET /counters 200": "page.test.ts",
  "GET /counters 304": "page.test.ts",
  "GET /counters 404": "node/access/digest.slow.test.ts",
  "GET /limits 200": "page.test.ts",
  "GET /limits 304": "page.test.ts",
  "GET /limits 404": "node/access/digest.slow.test.ts",
  "GET /limits 429": "the limit holds for every route alike",
  "GET /subjects 200": "page.test.ts",
  "GET /subjects 304": "page.test.ts",
  "GET /subjects 404": "node/access/digest.slow.test.ts",
  "GET /subjects 429": "the limit holds for every route alike",
  "POST /v1/policies/{policy}/subjects/{subject}/rebill 404 with idempotency-replayed":
    "the route takes no idempotency key",
  "GET /v1/subjects 422": "reading-many.test.ts",
  "GET /operations 404": "node/access/digest.slow.test.ts",
  "GET /counters 429": "the limit holds for every route alike",
  "GET /operations 200": "page.test.ts",
  "GET /operations 304": "page.test.ts",
  "GET /operations 429": "the limit holds for every route alike",
  "GET /assets/{name} 200": "page.test.ts",
  "GET /assets/{name} 304": "page.test.ts",
  "GET /assets/{name} 404": "page.test.ts",
  "GET /assets/{name} 429": "the limit holds for every route alike",
  "GET /v1/cluster/members 503": "with --writes forward: forward.test.ts, of other routes",
  "GET /v1/cluster/members 504": "with --writes forward: forward.test.ts, of other routes",
};

/** Where a whole answer is {@link ELSEWHERE}, so are its parts. */
function isElsewhere(missing: string): boolean {
  const [method, path, status] = missing.split(" ");
  return ELSEWHERE[missing] !== undefined || ELSEWHERE[`${method} ${path} ${status}`] !== undefined;
}

/** INTERNAL is for what nobody foresaw; not every route has something that could be broken from outside. */
const UNFORESEEN = / 500(?: application\/problem\+json)?$/;
const REFUSAL = / (?:307|[45]\d\d)\b/;

describe("the responses in the OpenAPI document", () => {
  it("were each received at least once by this file's tests, or are on its list of responses that other tests cover", () => {
    const missing = [...neverSeen(SEEN)].flatMap(([route, parts]) => parts.map((part) => `${route} ${part}`));
    const tried = missing.filter((one) => !(IS_QUICK ? REFUSAL : UNFORESEEN).test(one));
    expect(tried.filter((one) => !isElsewhere(one))).toEqual([]);
  });
});
