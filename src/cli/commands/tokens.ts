/** `raftally token` and `raftally access`: API tokens and permissions. */

import { setTimeout as sleep } from "node:timers/promises";
import { operatorToken } from "../../access/index.ts";
import {
  type Anyone,
  type Json,
  printExact,
  RaftallyError,
  type Rights,
  type Tokens,
  type TokenView,
} from "../../client/index.ts";
import {
  type Command,
  type CommandGroup,
  command,
  EXIT,
  type Parsed,
  USUAL_EXITS,
  UsageError,
  WRITE_EXITS,
} from "../command.ts";
import { findSecret } from "../credentials.ts";
import { CLIENT_OPTIONS, type ClientValues, optional, SHARED } from "../options.ts";
import { type Column, printable, table } from "../output.ts";
import { createClient, explainingErrors, omitUndefined } from "../request.ts";
import type { Terminal } from "../terminal.ts";
import { formatRate, type Grant, grants, rate, text } from "../values.ts";

export const TOKEN_GROUP: CommandGroup = {
  name: "token",
  summary: "make, list and revoke the tokens of clients",
  about: [
    "A token says what a client may do, and with which keys. It limits nobody until raftally access require.",
    "These commands need the secret of the cluster, or a token that may operate. For a cluster that runs in ./data they find " +
      "it by themselves.",
  ],
};

export const ACCESS_GROUP: CommandGroup = {
  name: "access",
  summary: "say what is allowed without a token",
  about: [
    "At first everything is allowed. raftally token list shows what is allowed at the moment, and the tokens.",
  ],
};

/**
 * A longer default for --timeout, for the commands that change tokens or access settings. Such a change cannot be
 * retried safely, so it is better to wait for the response than to time out.
 */
const TOKEN_DEFAULTS = { timeout: "30s" } as const;

const tokenCreate = command({
  name: "token create",
  aliases: ["token add", "token new"],
  summary: "make a token for a client, and print it",
  about: [
    "Prints the token alone on standard output, so that it can be put into a variable. It cannot be shown again.",
    "NAME is 1 to 64 of a-z, 0-9, dot, _ and -.",
  ],
  positionals: ["NAME"],
  unflagged: ["may"],
  options: {
    may: optional("may", {
      placeholder: "RIGHT[=PREFIX][,…]",
      help:
        "What the token allows. read: values, sums, lists and changes. increment: only adding 1 to 100 per request, for " +
        "untrusted clients. count: increments up and down, with TTLs and holds. write: " +
        "everything that changes counters. operate: members, backups and tokens. With =PREFIX, only for keys that begin with " +
        "PREFIX.",
      read: grants,
      isList: true,
    }),
    prefixes: SHARED.prefixes,
    tokenExpires: optional("expires", {
      placeholder: "WHEN",
      help: "End the token after a duration such as 90d, or at a moment such as 2030-01-31T00:00:00Z.",
      read: text,
    }),
    tenant: optional("tenant", {
      placeholder: "NAME",
      help: "Make the token's idempotency keys and sessions private to the tokens of this tenant.",
      read: text,
    }),
    tokenRate: optional("rate-limit", {
      placeholder: "N/TIME",
      help: "Each node refuses the token's requests beyond N in TIME, such as 100/10s. Replaces the node's --rate-limit.",
      read: rate,
    }),
    data: SHARED.data,
    ...CLIENT_OPTIONS,
  },
  defaults: TOKEN_DEFAULTS,
  examples: [
    {
      description: "may count in keys that begin with stock:",
      line: "raftally token create shop --may count --prefix stock:",
    },
    {
      description: "may also read everything, for 90 days",
      line: "raftally token create till --may read,count=stock: --expires 90d",
    },
  ],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    const { may, prefixes, tokenExpires: expires, tenant, tokenRate: rateLimit, json } = parsed.values;
    if (may === undefined) throw new UsageError("--may is needed: what the token allows", "token create");
    const permissions = buildPermissions(may, prefixes, "token create");
    return explainingErrors(parsed, terminal, `make the token ${name}`, async () => {
      const client = createClient(parsed.values);
      const created = await client.createToken(
        name,
        permissions,
        omitUndefined({ expires, tenant, rateLimit }),
      );
      terminal.out(json ? printExact(created as unknown as Json) : created.token);
      if (json) return EXIT.done;
      const until = created.expiresAt === undefined ? "" : ` until ${formatToMinute(created.expiresAt)} UTC`;
      terminal.error(
        `(${name} may ${printable(formatPermissions(created.may))}${formatTokenRate(created.rateLimit)}${until}; the token is not shown again)`,
      );
      const anyone = await client.tokens({ timeoutMs: HINT_TIMEOUT_MS }).catch(() => undefined);
      if (anyone?.anyone === "everything") terminal.error(`(${OPEN_ACCESS_NOTE})`);
      return EXIT.done;
    });
  },
});

/**
 * After creating a token, `raftally token create` asks the cluster whether tokens are required at all, and prints
 * `OPEN_ACCESS_NOTE` if they are not. This is the timeout of that request.
 */
const HINT_TIMEOUT_MS = 1_000;
const OPEN_ACCESS_NOTE = "everything is allowed without a token, until raftally access require";

/**
 * Converts the grants of --may or --anyone-may to the permissions of the API.
 * @param prefixes - the key prefixes for grants that have no prefix of their own.
 * @throws {UsageError} if `prefixes` would apply to the operate permission.
 */
function buildPermissions(
  grants: readonly Grant[],
  prefixes: readonly string[] | undefined,
  command: "token create" | "access require",
): Rights {
  if (prefixes !== undefined && grants.some(({ right }) => right === "operate")) {
    const advice = "leave out operate, or limit only the other permissions, as in operate,count=stock:";
    throw new UsageError(`--prefix cannot limit operate, which covers the whole cluster; ${advice}`, command);
  }
  const permissions: { -readonly [Name in keyof Rights]: readonly string[] } = {};
  for (const { right, prefix } of grants) {
    const own = prefix === undefined ? (prefixes ?? [""]) : [prefix];
    permissions[right] = [...new Set([...(permissions[right] ?? []), ...own])];
  }
  return permissions;
}

const COLUMNS: readonly Column[] = [
  { title: "name" },
  { title: "may", widthMax: 60 },
  { title: "created (UTC)" },
  { title: "ends" },
  { title: "last used" },
];

const tokenList = command({
  name: "token list",
  aliases: ["token ls"],
  summary: "show the tokens, what each allows, and when it was last used",
  about: [
    "Also says what is allowed without a token. Nodes remember the last use of a token until they are restarted.",
  ],
  positionals: [],
  unflagged: ["url"],
  options: { data: SHARED.data, ...CLIENT_OPTIONS },
  examples: [{ description: "the tokens of the local cluster", line: "raftally token list" }],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    return explainingErrors(parsed, terminal, "list the tokens", async () => {
      const { tokens, anyone, silent } = await collectTokens(parsed);
      if (parsed.values.json) {
        terminal.out(printExact({ tokens, anyone } as unknown as Json, 2));
        return EXIT.done;
      }
      const rows = tokens.map(({ name, may, created, expiresAt, lastUsed, tenant = "", rateLimit }) => [
        name,
        formatPermissions(may) + formatTokenRate(rateLimit),
        formatToMinute(created),
        expiresAt === undefined ? "never" : formatExpiry(expiresAt),
        lastUsed === undefined ? "" : formatToMinute(lastUsed),
        tenant,
      ]);
      const hasTenants = tokens.some(({ tenant }) => tenant !== undefined);
      const columns = hasTenants ? [...COLUMNS, { title: "tenant" }] : COLUMNS;
      if (rows.length > 0) for (const line of [...table(columns, rows), ""]) terminal.out(line);
      terminal.out(formatAnonymousAccess(anyone));
      if (rows.length === 0) terminal.error("There are no tokens yet: raftally token create makes one.");
      if (silent.length > 0)
        terminal.error(`(${silent.join(", ")} may know of later uses, and did not answer)`);
      return EXIT.done;
    });
  },
});

/**
 * The timeout for asking one member when each token was last used. Every member is asked, because a node knows only
 * about the requests that it served itself.
 */
const MEMBER_TIMEOUT_MS = 2_000;

/**
 * Returns the tokens, each with the latest use that any member knows of. `silent` lists the members that did not
 * respond.
 */
async function collectTokens({
  values,
}: Parsed<ClientValues>): Promise<Tokens & { readonly silent: readonly string[] }> {
  const client = createClient(values);
  const { tokens, anyone } = await client.tokens();
  const { members } = await client.members();
  const timeout = Math.min(values.timeout, MEMBER_TIMEOUT_MS);
  const seen = new Map<string, string>();
  const silent: string[] = [];
  const queryMember = async ({ id, api }: { readonly id: string; readonly api: string }): Promise<void> => {
    try {
      // Pass `consistency: "stale"` so that only this member is asked. Otherwise `createClient` would add the URLs of
      // the other nodes of a local cluster.
      const own = createClient({ ...values, url: [api], timeout, consistency: "stale" });
      for (const { name, lastUsed = "" } of (await own.tokens()).tokens) {
        if (lastUsed > (seen.get(name) ?? "")) seen.set(name, lastUsed);
      }
    } catch (error) {
      if (!(error instanceof RaftallyError)) throw error;
      silent.push(id);
    }
  };
  await Promise.all(members.map(queryMember));
  const latest = ({ lastUsed, ...token }: TokenView): TokenView => {
    const used = [lastUsed ?? "", seen.get(token.name) ?? ""].toSorted()[1];
    return used === undefined || used === "" ? token : { ...token, lastUsed: used };
  };
  return { tokens: tokens.map(latest), anyone, silent: silent.toSorted() };
}

/**
 * Every node picks up a change to the tokens or access settings within this time. `token revoke` and the `access`
 * commands wait this long before they report success.
 */
const PROPAGATION_MS = 1_000;

const tokenRevoke = command({
  name: "token revoke",
  aliases: ["token rm", "token delete", "token remove"],
  summary: "end a token",
  about: ["From then on the cluster does not know it."],
  positionals: ["NAME"],
  options: { data: SHARED.data, ...CLIENT_OPTIONS },
  defaults: TOKEN_DEFAULTS,
  examples: [{ description: "shop has to ask for another one", line: "raftally token revoke shop" }],
  exits: WRITE_EXITS,
  async run(parsed, terminal) {
    const [name = ""] = parsed.positionals;
    return explainingErrors(parsed, terminal, `revoke the token ${name}`, async () => {
      await createClient(parsed.values).revokeToken(name);
      await sleep(PROPAGATION_MS);
      terminal.out(parsed.values.json ? printExact({ revoked: name }) : `${name} was revoked.`);
      return EXIT.done;
    });
  },
});

const tokenOperator = command({
  name: "token operator",
  summary: "print the token that allows everything",
  about: [
    "It follows from the secret of the cluster, and changes with it. Asks no node. For programs that operate a cluster; " +
      "commands that know the secret make it by themselves.",
  ],
  positionals: [],
  options: { data: SHARED.data, secretFile: SHARED.secretFile, secret: SHARED.secret },
  examples: [
    { description: "of the local cluster", line: "raftally token operator" },
    { description: "of another one", line: "raftally token operator --secret-file /etc/raftally.secret" },
  ],
  exits: USUAL_EXITS,
  async run(parsed, terminal) {
    const secret = findSecret(parsed);
    if (secret === undefined) {
      const why = "the operator's token follows from the secret of the cluster";
      throw new UsageError(`${why}: give --secret-file`, "token operator");
    }
    terminal.out(operatorToken(secret));
    return EXIT.done;
  },
});

const accessRequire = command({
  name: "access require",
  summary: "refuse clients that show no token",
  about: [
    "From then on each request needs a token that allows it. Make the tokens first: clients without one are refused at once. " +
      "The operator's token always works.",
  ],
  positionals: [],
  options: {
    anyoneMay: optional("anyone-may", {
      placeholder: "RIGHT[=PREFIX][,…]",
      help: "What is still allowed without a token, as in raftally token create --may. Nothing if not given.",
      read: grants,
      isList: true,
    }),
    prefixes: SHARED.prefixes,
    data: SHARED.data,
    ...CLIENT_OPTIONS,
  },
  defaults: TOKEN_DEFAULTS,
  examples: [
    { description: "nothing without a token", line: "raftally access require" },
    {
      description: "except to count page views",
      line: "raftally access require --anyone-may increment --prefix views:",
    },
  ],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    const { anyoneMay = [], prefixes } = parsed.values;
    if (anyoneMay.length === 0 && prefixes !== undefined)
      throw new UsageError("--prefix needs --anyone-may, the right", "access require");
    return setAccess(parsed, terminal, buildPermissions(anyoneMay, prefixes, "access require"));
  },
});

const accessOpen = command({
  name: "access open",
  summary: "allow everything without a token again",
  about: ["Tokens stay, and limit nobody."],
  positionals: [],
  options: { data: SHARED.data, ...CLIENT_OPTIONS },
  defaults: TOKEN_DEFAULTS,
  examples: [{ description: "as at the beginning", line: "raftally access open" }],
  exits: WRITE_EXITS,
  run(parsed, terminal) {
    return setAccess(parsed, terminal, "everything");
  },
});

function setAccess(parsed: Parsed<ClientValues>, terminal: Terminal, wanted: Anyone): Promise<number> {
  const operation = wanted === "everything" ? "open the access" : "require tokens";
  return explainingErrors(parsed, terminal, operation, async () => {
    const anyone = await createClient(parsed.values).setAccess(wanted);
    await sleep(PROPAGATION_MS);
    terminal.out(
      parsed.values.json ? printExact({ anyone } as unknown as Json) : formatAnonymousAccess(anyone),
    );
    return EXIT.done;
  });
}

function formatAnonymousAccess(anyone: Anyone): string {
  if (anyone === "everything") return `Access is open: ${OPEN_ACCESS_NOTE}.`;
  const rest = formatPermissions(anyone);
  return `Access is required: without a token, ${rest === "" ? "nothing is allowed" : `clients may only ${rest}`}.`;
}

/** Formats permissions as in `read, count stock:* sale:*`. A permission for all keys has no pattern. */
function formatPermissions(permissions: Rights): string {
  const parts = Object.entries(permissions).flatMap(([right, prefixes]) => {
    if (prefixes.length === 0) return [];
    // Print no key pattern for `operate`. A token from an older version may have a key prefix for that permission, but
    // the prefix never had an effect.
    return right === "operate" || prefixes.includes("")
      ? [right]
      : [[right, ...prefixes.map((prefix) => `${prefix}*`)].join(" ")];
  });
  return parts.join(", ");
}

function formatTokenRate(rateLimit: TokenView["rateLimit"]): string {
  return rateLimit === undefined ? "" : ` at ${formatRate(rateLimit)}`;
}

function formatExpiry(timestamp: string): string {
  return Date.parse(timestamp) > Date.now() ? formatToMinute(timestamp) : "has ended";
}

/** Shortens an ISO 8601 timestamp to `YYYY-MM-DD hh:mm`. */
function formatToMinute(text: string): string {
  return text.replace(/^(.{10})T(.{5}).*$/, "$1 $2");
}

export const TOKEN_COMMANDS: readonly Command[] = [
  tokenCreate,
  tokenList,
  tokenRevoke,
  tokenOperator,
  accessRequire,
  accessOpen,
];
