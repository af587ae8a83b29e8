/** `raftally token` and `raftally access`: who may do what. */

import { setTimeout as sleep } from "node:timers/promises";
import { operatorToken } from "../access/index.ts";
import {
  type Anyone,
  type Json,
  printExact,
  RaftallyError,
  type Rights,
  type Tokens,
  type TokenView,
} from "../client/index.ts";
import { asking, clientFor, given } from "./ask.ts";
import { EXIT } from "./commands.ts";
import { secretKnownTo } from "./credentials.ts";
import { type Column, printable, type Terminal, table } from "./output.ts";
import { type Parsed, UsageError } from "./parse.ts";
import type { Grant } from "./values.ts";

export async function tokenCreate(parsed: Parsed, terminal: Terminal): Promise<number> {
  const [name = ""] = parsed.positionals;
  const { may, prefixes, tokenExpires: expires, json } = parsed.values;
  if (may === undefined) throw new UsageError("--may is needed: what the token allows", "token create");
  const rights = rightsOf(may, prefixes, "token create");
  return asking(parsed, terminal, `make the token ${name}`, async () => {
    const client = clientFor(parsed.values);
    const made = await client.createToken(name, rights, given({ expires }));
    terminal.out(json ? printExact(made as unknown as Json) : made.token);
    if (json) return EXIT.done;
    const ends = made.expiresAt === undefined ? "" : ` until ${minute(made.expiresAt)} UTC`;
    terminal.error(`(${name} may ${printable(rightsText(made.may))}${ends}; the token is not shown again)`);
    const anyone = await client.tokens({ timeoutMs: HINT_MS }).catch(() => undefined);
    if (anyone?.anyone === "everything") terminal.error(`(${ANYTHING_GOES})`);
    return EXIT.done;
  });
}

/** A hint is not worth a longer wait, ms. */
const HINT_MS = 1_000;
const ANYTHING_GOES = "everything is allowed without a token, until raftally access require";

/**
 * @param prefixes for the permissions that have no prefix of their own.
 * @throws {UsageError} if they would apply to operate.
 */
function rightsOf(
  grants: readonly Grant[],
  prefixes: readonly string[] | undefined,
  command: "token create" | "access require",
): Rights {
  if (prefixes !== undefined && grants.some(({ right }) => right === "operate")) {
    const advice = "leave out operate, or limit only the other permissions, as in operate,count=stock:";
    throw new UsageError(`--prefix cannot limit operate, which covers the whole cluster; ${advice}`, command);
  }
  const rights: { -readonly [Name in keyof Rights]: readonly string[] } = {};
  for (const { right, prefix } of grants) {
    const own = prefix === undefined ? (prefixes ?? [""]) : [prefix];
    rights[right] = [...new Set([...(rights[right] ?? []), ...own])];
  }
  return rights;
}

const COLUMNS: readonly Column[] = [
  { title: "name" },
  { title: "may", widthMax: 60 },
  { title: "created (UTC)" },
  { title: "ends" },
  { title: "last used" },
];

export async function tokenList(parsed: Parsed, terminal: Terminal): Promise<number> {
  return asking(parsed, terminal, "list the tokens", async () => {
    const { tokens, anyone, silent } = await tokensOfAll(parsed);
    if (parsed.values.json) {
      terminal.out(printExact({ tokens, anyone } as unknown as Json, 2));
      return EXIT.done;
    }
    const rows = tokens.map(({ name, may, created, expiresAt, lastUsed }) => [
      name,
      rightsText(may),
      minute(created),
      expiresAt === undefined ? "never" : endText(expiresAt),
      lastUsed === undefined ? "" : minute(lastUsed),
    ]);
    if (rows.length > 0) for (const line of [...table(COLUMNS, rows), ""]) terminal.out(line);
    terminal.out(anyoneText(anyone));
    if (rows.length === 0) terminal.error("There are no tokens yet: raftally token create makes one.");
    if (silent.length > 0)
      terminal.error(`(${silent.join(", ")} may know of later uses, and did not answer)`);
    return EXIT.done;
  });
}

/** For the last use of each token, which only the node knows that saw it, ms. */
const MEMBER_MS = 2_000;

/** The tokens, each with the latest use that any member knows, and the members that did not say. */
async function tokensOfAll({ values }: Parsed): Promise<Tokens & { readonly silent: readonly string[] }> {
  const client = clientFor(values);
  const { tokens, anyone } = await client.tokens();
  const { members } = await client.members();
  const timeout = Math.min(values.timeout, MEMBER_MS);
  const seen = new Map<string, string>();
  const silent: string[] = [];
  const look = async ({ id, api }: { readonly id: string; readonly api: string }): Promise<void> => {
    try {
      // As a stale read: no other node answers in its place.
      const own = clientFor({ ...values, url: [api], timeout, consistency: "stale" });
      for (const { name, lastUsed = "" } of (await own.tokens()).tokens) {
        if (lastUsed > (seen.get(name) ?? "")) seen.set(name, lastUsed);
      }
    } catch (error) {
      if (!(error instanceof RaftallyError)) throw error;
      silent.push(id);
    }
  };
  await Promise.all(members.map(look));
  const latest = ({ lastUsed, ...token }: TokenView): TokenView => {
    const used = [lastUsed ?? "", seen.get(token.name) ?? ""].toSorted()[1];
    return used === undefined || used === "" ? token : { ...token, lastUsed: used };
  };
  return { tokens: tokens.map(latest), anyone, silent: silent.toSorted() };
}

/** Each node looks this often at what has changed, ms. What a command says then holds everywhere. */
const NOTICED_MS = 1_000;

export async function tokenRevoke(parsed: Parsed, terminal: Terminal): Promise<number> {
  const [name = ""] = parsed.positionals;
  return asking(parsed, terminal, `revoke the token ${name}`, async () => {
    await clientFor(parsed.values).revokeToken(name);
    await sleep(NOTICED_MS);
    terminal.out(parsed.values.json ? printExact({ revoked: name }) : `${name} was revoked.`);
    return EXIT.done;
  });
}

export async function tokenOperator(parsed: Parsed, terminal: Terminal): Promise<number> {
  const secret = secretKnownTo(parsed);
  if (secret === undefined) {
    const why = "the operator's token follows from the secret of the cluster";
    throw new UsageError(`${why}: give --secret-file`, "token operator");
  }
  terminal.out(operatorToken(secret));
  return EXIT.done;
}

export function accessRequire(parsed: Parsed, terminal: Terminal): Promise<number> {
  const { anyoneMay = [], prefixes } = parsed.values;
  if (anyoneMay.length === 0 && prefixes !== undefined)
    throw new UsageError("--prefix needs --anyone-may, the right", "access require");
  return setAccess(parsed, terminal, rightsOf(anyoneMay, prefixes, "access require"));
}

export function accessOpen(parsed: Parsed, terminal: Terminal): Promise<number> {
  return setAccess(parsed, terminal, "everything");
}

function setAccess(parsed: Parsed, terminal: Terminal, wanted: Anyone): Promise<number> {
  const doing = wanted === "everything" ? "open the access" : "require tokens";
  return asking(parsed, terminal, doing, async () => {
    const anyone = await clientFor(parsed.values).setAccess(wanted);
    await sleep(NOTICED_MS);
    terminal.out(parsed.values.json ? printExact({ anyone } as unknown as Json) : anyoneText(anyone));
    return EXIT.done;
  });
}

function anyoneText(anyone: Anyone): string {
  if (anyone === "everything") return `Access is open: ${ANYTHING_GOES}.`;
  const rest = rightsText(anyone);
  return `Access is required: without a token, ${rest === "" ? "nothing is allowed" : `clients may only ${rest}`}.`;
}

/** `read, count stock:* sale:*`; without a pattern for every key. */
function rightsText(rights: Rights): string {
  const parts = Object.entries(rights).flatMap(([right, prefixes]) => {
    if (prefixes.length === 0) return [];
    // Older tokens may have a prefix for operate, which never limited it.
    return right === "operate" || prefixes.includes("")
      ? [right]
      : [[right, ...prefixes.map((prefix) => `${prefix}*`)].join(" ")];
  });
  return parts.join(", ");
}

function endText(moment: string): string {
  return Date.parse(moment) > Date.now() ? minute(moment) : "has ended";
}

/** A moment of the API, to the minute. */
function minute(text: string): string {
  return text.replace(/^(.{10})T(.{5}).*$/, "$1 $2");
}
