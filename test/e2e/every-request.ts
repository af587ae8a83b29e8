/** Sends the example of every HTTP route, and every Redis command. */

import { RedisConnection } from "../../chaos/index.ts";
import type { RouteDeclaration } from "../../src/api/route.ts";
import { ROUTES } from "../../src/api/routes/all.ts";
import { COMMANDS, type CommandRow } from "../../src/redis/commands.ts";

interface RouteReplies {
  /** By operation ID. */
  readonly statuses: Readonly<Record<string, number>>;
  /** All bodies but those of open streams. */
  readonly text: string;
}

/** The routes that show nothing of a cluster's data, and need no token. */
export const PUBLIC_ROUTES: readonly string[] =
  `checkLive checkReady home countersView limitsView subjectsView
  operationsView readAsset readDocument readDocs readErrors readRunbooks readDocsFolder readMachines readSecurity
  readMetricsGuide readDocsStyle readDocsScript readSearchLibrary readSearchIndex readDocsImage readDocsPage
  readDocsNestedPage`.split(/\s+/);

function sendExample(url: string, { method, curl }: RouteDeclaration, token?: string): Promise<Response> {
  const { target, options = "" } = curl;
  const body = /--json '([^']*)'/.exec(options)?.[1] ?? null;
  const headers = new Headers(body === null ? {} : { "Content-Type": "application/json" });
  for (const [, name = "", value = ""] of options.matchAll(/-H '([\w-]+): ([^']*)'/g))
    headers.set(name, value);
  if (token !== undefined && headers.has("Raftally-Token")) headers.set("Raftally-Token", token);
  else if (token !== undefined) headers.set("Authorization", `Bearer ${token}`);
  return fetch(url + target, { method, headers, body });
}

/** Sends the requests together, because a node looks up unknown tokens at intervals. */
export async function sendEveryRoute(
  url: string,
  token: string | undefined,
  skipped: readonly string[] = [],
): Promise<RouteReplies> {
  const statuses: Record<string, number> = {};
  const texts = ROUTES.filter(({ id }) => !skipped.includes(id)).map(async (route) => {
    const response = await sendExample(url, route, token);
    statuses[route.id] = response.status;
    if (response.headers.get("content-type")?.startsWith("text/event-stream") !== true)
      return response.text();
    await response.body?.cancel();
    return "";
  });
  return { statuses, text: (await Promise.all(texts)).join("\n") };
}

export const REDIS_COMMANDS: readonly CommandRow[] = Object.values(COMMANDS).flat();

const ARGUMENTS: Readonly<Record<string, readonly string[]>> = {
  eval: ["return redis.call('INCR', KEYS[1])", "1", "visits"],
  eval_ro: ["return redis.call('GET', KEYS[1])", "1", "visits"],
  evalsha: ["0".repeat(40), "0"],
  evalsha_ro: ["0".repeat(40), "0"],
  script: ["FLUSH"],
  scan: ["0"],
  keys: ["*"],
  select: ["0"],
  client: ["LIST"],
  config: ["GET", "*"],
  sentinel: ["MASTERS"],
  wait: ["0", "0"],
};

function formatCommand({ name, arity }: CommandRow): readonly string[] {
  const filled = Array.from({ length: Math.abs(arity) - 1 }, (_, at) => (at === 0 ? "visits" : "1"));
  return [name, ...(ARGUMENTS[name] ?? filled)];
}

/**
 * Sends each command on a connection of its own, and returns the replies by command.
 * @param prepare - runs once all connections have sent `AUTH token`.
 */
export async function sendEveryCommand(
  { url, redisPort }: { readonly url: string; readonly redisPort: number },
  token?: string,
  prepare?: () => Promise<unknown>,
): Promise<Readonly<Record<string, string>>> {
  const host = new URL(url).hostname;
  const clients = REDIS_COMMANDS.map((command) => ({ command, redis: new RedisConnection(redisPort, host) }));
  try {
    if (token !== undefined) await Promise.all(clients.map(({ redis }) => redis.ask("AUTH", token)));
    await prepare?.();
    const replies = clients.map(async ({ command, redis }) => [
      command.name,
      await redis.ask(...formatCommand(command)),
    ]);
    return Object.fromEntries(await Promise.all(replies));
  } finally {
    for (const { redis } of clients) redis.socket.destroy();
  }
}
