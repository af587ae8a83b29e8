/** Asks every node of a cluster what the doctor needs to know. Changes nothing. */

import { setTimeout as sleep } from "node:timers/promises";
import {
  type ConfigurationFields,
  type MemberFields,
  type ObservedNode,
  readConfiguration,
} from "../../base/index.ts";
import {
  type Json,
  type NodePicture,
  parseExact,
  RaftallyClient,
  RaftallyError,
} from "../../client/index.ts";
import { bearer } from "../credentials.ts";
import { systemReason } from "../output.ts";
import { askOnwards } from "../status.ts";

type JsonFields = Readonly<Record<string, Json | undefined>>;

/** What a node says of itself, and of the members. */
export interface StatusLook extends ConfigurationFields {
  readonly id: string;
  readonly incarnation: string;
  readonly clusterId: string;
  readonly state: string;
  readonly version: string;
  readonly role: string;
  readonly term: number;
  readonly leader: { readonly id: string } | undefined;
  readonly commit: number;
  readonly applied: number;
  readonly digest: number | undefined;
  readonly apiUrl: string;
  readonly alarm: string | undefined;
  readonly idempotencyWindowMs: number | undefined;
  /** Undefined from nodes that know no tokens. */
  readonly accessRequired: boolean | undefined;
  /** Members that keep the cluster from what its newer nodes add. */
  readonly upgradeAwaits: readonly string[];
  /** The peers to which this node, as the leader, is sending a snapshot. */
  readonly sendsSnapshotTo: readonly string[];
  /** Undefined from nodes of older releases. */
  readonly electionTimeoutMs: number | undefined;
  readonly peers: readonly {
    readonly id: string;
    readonly reachable: boolean;
    readonly roundTripMs: number | undefined;
  }[];
}

export interface NodeLook {
  readonly url: string;
  /** Undefined if the node did not answer. Then `reason` says why. */
  readonly status: StatusLook | undefined;
  readonly reason: string | undefined;
  /** Its status half a second earlier. */
  readonly before: StatusLook | undefined;
  /** How far its clock is ahead of the local one, and the margin of error, ms. */
  readonly clock: { readonly aheadMs: number; readonly exactMs: number } | undefined;
  /** The failed readiness checks, in its own words. */
  readonly failing: readonly string[];
  readonly picture: NodePicture | undefined;
  readonly diskSpace: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  /** How long its certificate for https is still valid, ms; undefined if it has none. */
  readonly certificateMs: number | undefined;
}

/** A node that answered. */
export interface Answering extends NodeLook {
  readonly status: StatusLook;
}

/** Between the two looks at a node. A healthy node has by then applied what was committed before, ms. */
const BETWEEN_MS = 600;
/** How long to wait for the end of an election, ms. */
const ELECTION_MS = 3_000;

/** Asks the nodes at these URLs, and all members that they name. */
export async function lookAtCluster(
  urls: readonly string[],
  answerMs: number,
  token: string | undefined,
): Promise<readonly NodeLook[]> {
  const first = await askNodes(urls, answerMs, token);
  if (first.every(({ status }) => status === undefined)) return first.map(unanswered);
  // A node that was silent until the timeout is not asked again.
  const again = (): Promise<readonly AskedNode[]> => {
    return Promise.all(
      first.map((asked) => (asked.isSilent ? asked : askStatus(asked.url, answerMs, token))),
    );
  };
  await sleep(BETWEEN_MS);
  const deadline = performance.now() + ELECTION_MS;
  let second = await again();
  while (!second.some(({ status }) => status?.leader !== undefined) && performance.now() < deadline) {
    await sleep(200);
    second = await again();
  }
  const looks = second.map(async (asked): Promise<NodeLook> => {
    const { url, status, reason, clock } = asked;
    const before = first.find((one) => one.url === url)?.status;
    if (status === undefined) return { ...unanswered(asked), reason, before };
    const [failing = [], picture, measured] = await Promise.all([
      failingChecks(url, answerMs),
      pictureOf(url, answerMs, token),
      measuredBy(url, answerMs, token),
    ]);
    return { url, status, reason, before, clock, failing, picture, ...measured };
  });
  return onePerNode(await Promise.all(looks));
}

/** The status that knows the members best: that of the leader, or else of the most advanced node. */
export function bestInformed(statuses: readonly StatusLook[]): StatusLook | undefined {
  const rank = ({ role, term, commit }: StatusLook): number =>
    (role === "leader" ? 1e15 : 0) + term * 1e3 + commit / 1e9;
  return statuses.toSorted((a, b) => rank(b) - rank(a))[0];
}

/**
 * The nodes of a cluster as seen from here, for `judgeHealth`: those that answer, and the members that do not.
 * @param members of the newest configuration known.
 */
export function observe(
  answers: readonly { readonly status: StatusLook; readonly picture?: NodePicture | undefined }[],
  members: readonly MemberFields[],
): readonly ObservedNode[] {
  const ids = new Set([...members.map(({ id }) => id), ...answers.map(({ status }) => status.id)]);
  return [...ids].map((id) => {
    const own = answers.find(({ status }) => status.id === id);
    const { applied = 0, digest } = own?.status ?? {};
    return {
      id,
      report: own?.status,
      reachedBy: answers
        .filter(({ status }) => status.peers.some((peer) => peer.id === id && peer.reachable))
        .map(({ status }) => status.id),
      digests: [
        ...(own?.picture?.digests ?? []),
        ...(digest === undefined ? [] : [{ index: applied, digest }]),
      ],
    };
  });
}

interface AskedNode extends Pick<NodeLook, "url" | "status" | "reason" | "clock"> {
  /** Whether the connection was accepted, but no answer came in time. */
  readonly isSilent: boolean;
}

function unanswered({ url, status, reason, clock }: AskedNode): NodeLook {
  return {
    url,
    status,
    reason,
    clock,
    before: undefined,
    failing: [],
    picture: undefined,
    ...UNMEASURED,
  };
}

/** The others may know a node by another URL than the given one. It counts once. */
function onePerNode(looks: readonly NodeLook[]): readonly NodeLook[] {
  const seen = new Set<string>();
  return looks.filter(({ status }) => {
    if (status === undefined) return true;
    const name = `${status.clusterId}/${status.id}/${status.incarnation}`;
    const isNew = !seen.has(name);
    seen.add(name);
    return isNew;
  });
}

/** Asks the nodes at these URLs once, and all members that they name. */
export async function askNodes(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly AskedNode[]> {
  const asked = await askOnwards(urls, timeoutMs, {
    ask: (url, ms) => askStatus(url, ms, token),
    named: ({ status }) => status?.members.map(({ api }) => api) ?? [],
  });
  // A node that answers at the given URL need not be reachable at its own.
  const answered = new Set(
    asked.flatMap(({ url, status }) => (status && status.apiUrl !== url ? status.apiUrl : [])),
  );
  return asked.filter(({ url }) => urls.includes(url) || !answered.has(url));
}

/** What to do about nodes that answer with 401 or 403. */
const TOKEN_ADVICE = "give --secret-file with the secret of the cluster, or --token";

async function askStatus(url: string, timeoutMs: number, token: string | undefined): Promise<AskedNode> {
  const before = Date.now();
  const got = await get(`${url}/v1/cluster`, timeoutMs, token);
  if (typeof got === "string") {
    return { url, status: undefined, reason: got, clock: undefined, isSilent: got.startsWith(SILENCE) };
  }
  const status = got.status === 200 ? statusOf(got.text) : undefined;
  const other =
    got.status === 401 || got.status === 403
      ? `it requires a token for this: ${TOKEN_ADVICE}`
      : `something other than a node answers there (${got.status})`;
  const reason = status === undefined ? other : undefined;
  const clock = status && clockOf(got.date, before, Date.now());
  return { url, status, reason, clock, isSilent: false };
}

/** `Date` has whole seconds: on average the node's clock is half a second ahead of it. */
function clockOf(date: string | undefined, sentMs: number, gotMs: number): NodeLook["clock"] {
  const saidMs = Date.parse(date ?? "");
  if (Number.isNaN(saidMs)) return undefined;
  const aheadMs = saidMs + 500 - (sentMs + gotMs) / 2;
  return { aheadMs, exactMs: 500 + (gotMs - sentMs) / 2 };
}

interface Got {
  readonly status: number;
  readonly text: string;
  readonly date: string | undefined;
}

const SILENCE = "no answer in";

/** @returns the reason as a string if there is no answer. */
async function get(url: string, timeoutMs: number, token?: string): Promise<Got | string> {
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    const response = await fetch(url, { signal, redirect: "error", headers: bearer(token) });
    const text = await response.text();
    return { status: response.status, text, date: response.headers.get("date") ?? undefined };
  } catch (error) {
    if (error instanceof Error && error.name === "TimeoutError")
      return `${SILENCE} ${(timeoutMs / 1_000).toFixed(1)} s`;
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    return systemReason(cause);
  }
}

/** The failed readiness checks of a node, in its own words; undefined if it does not answer. */
export async function failingChecks(url: string, timeoutMs: number): Promise<readonly string[] | undefined> {
  const got = await get(`${url}/readyz?verbose`, timeoutMs);
  if (typeof got === "string") return undefined;
  const failed = got.text.split("\n").flatMap((line) => /^\[-\](.*)$/.exec(line)?.[1] ?? []);
  return got.status === 200 || failed.length > 0 ? failed : [`/readyz answers ${got.status}`];
}

/** The second picture, because the first covers no time. Undefined if the node sends none. */
async function pictureOf(
  url: string,
  timeoutMs: number,
  token: string | undefined,
): Promise<NodePicture | undefined> {
  let latest: NodePicture | undefined;
  try {
    const sent = token === undefined ? {} : { token };
    const client = new RaftallyClient({ urls: [url], timeoutMs, discoverMs: 0, ...sent });
    const signal = AbortSignal.timeout(timeoutMs);
    let pictures = 0;
    for await (const event of client.clusterEvents({ url, pictures: 400, signal })) {
      if (event.kind !== "picture") continue;
      latest = event.picture;
      if (++pictures >= 2) break;
    }
  } catch (error) {
    // The node does not answer any more, or sends no pictures.
    if (!(error instanceof RaftallyError)) throw error;
  }
  return latest;
}

type Measured = Pick<NodeLook, "diskSpace" | "certificateMs">;
const UNMEASURED: Measured = { diskSpace: undefined, certificateMs: undefined };

/** From the metrics for Prometheus. */
async function measuredBy(url: string, timeoutMs: number, token: string | undefined): Promise<Measured> {
  const got = await get(`${url}/metrics`, timeoutMs, token);
  if (typeof got === "string" || got.status !== 200) return UNMEASURED;
  const value = (name: string): number =>
    Number(new RegExp(`^raftally_${name}(?:\\{[^}]*\\})? ([0-9.e+]+)$`, "m").exec(got.text)?.[1]);
  const freeBytes = value("disk_free_bytes");
  const totalBytes = value("disk_size_bytes");
  const endsS = value("certificate_expiry_timestamp_seconds");
  return {
    diskSpace: Number.isNaN(freeBytes) || Number.isNaN(totalBytes) ? undefined : { freeBytes, totalBytes },
    certificateMs: Number.isNaN(endsS) ? undefined : endsS * 1_000 - Date.now(),
  };
}

/** A node that is starting knows no configuration yet. */
const NO_CONFIGURATION: ConfigurationFields = { voters: [], outgoing: [], learners: [], members: [] };

/** Undefined if `text` is not the status of a node. */
function statusOf(text: string): StatusLook | undefined {
  const json = tryParse(text);
  if (json === undefined) return undefined;
  const configuration = readConfiguration(json["configuration"]) ?? NO_CONFIGURATION;
  const leader = textIn(fieldsIn(json["leader"]) ?? {}, "id");
  const { id, clusterId } = json;
  if (typeof id !== "string" || typeof clusterId !== "string") return undefined;
  return {
    id,
    clusterId,
    incarnation: textIn(json, "incarnation"),
    state: textIn(json, "state") || "running",
    version: textIn(json, "version"),
    role: textIn(json, "role"),
    term: numberIn(json, "term") ?? 0,
    leader: leader === "" ? undefined : { id: leader },
    commit: numberIn(json, "commit") ?? 0,
    applied: numberIn(json, "applied") ?? 0,
    digest: numberIn(json, "digest"),
    apiUrl: textIn(json, "apiUrl"),
    alarm: textIn(json, "alarm") || undefined,
    idempotencyWindowMs: numberIn(json, "idempotencyWindowMs"),
    accessRequired: typeof json["accessRequired"] === "boolean" ? json["accessRequired"] : undefined,
    upgradeAwaits: textsIn(json, "upgradeAwaits"),
    sendsSnapshotTo: objectsIn(json, "peers")
      .filter((peer) => peer["state"] === "snapshot")
      .map((peer) => textIn(peer, "id")),
    ...configuration,
    members: configuration.members.map((member) => ({ ...member, api: member.api.replace(/\/+$/, "") })),
    electionTimeoutMs: numberIn(json, "electionTimeoutMs"),
    peers: objectsIn(json, "peers").map((peer) => ({
      id: textIn(peer, "id"),
      reachable: peer["reachable"] === true,
      roundTripMs: numberIn(peer, "roundTripMs"),
    })),
  };
}

function tryParse(text: string): JsonFields | undefined {
  try {
    return fieldsIn(parseExact(text));
  } catch {
    return undefined;
  }
}

function fieldsIn(json: Json | undefined): JsonFields | undefined {
  return typeof json === "object" && json !== null && !Array.isArray(json) ? (json as JsonFields) : undefined;
}

function textIn(fields: JsonFields, name: string): string {
  const value = fields[name];
  return typeof value === "string" ? value : "";
}

function textsIn(fields: JsonFields, name: string): readonly string[] {
  const value = fields[name];
  return Array.isArray(value) ? value.filter((one) => typeof one === "string") : [];
}

function numberIn(fields: JsonFields, name: string): number | undefined {
  const value = fields[name];
  return typeof value === "number" ? value : undefined;
}

function objectsIn(fields: JsonFields, name: string): readonly JsonFields[] {
  const value = fields[name];
  const items: readonly Json[] = Array.isArray(value) ? value : [];
  return items.map(fieldsIn).filter((item) => item !== undefined);
}
