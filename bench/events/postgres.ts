/** The same events at PostgreSQL, with two standbys of which either confirms a commit. */

import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { tracked } from "../child.ts";
import {
  type Postgres,
  psqlArgs,
  query,
  startPostgresCluster,
  stopPostgresCluster,
} from "../contenders/postgres.ts";
import type { StartContext } from "../types.ts";
import { AT, EventLoad, type LoadPlan, POLICY, type UsageEvent } from "./load.ts";
import { measureSteps, type Print, type Reading, readCosts, sum } from "./steps.ts";

const SCHEMA = `
  CREATE TABLE events (key text, id text, amount bigint NOT NULL, at timestamptz NOT NULL, PRIMARY KEY (key, id));
  CREATE TABLE totals (key text PRIMARY KEY, used bigint NOT NULL)`;

/** Only new events count. All statements lock the totals in key order, so they cannot deadlock. */
const PREPARE = `
  PREPARE record (text[], text[], bigint[], timestamptz) AS
  WITH inserted AS (
    INSERT INTO events SELECT *, $4 FROM unnest($1, $2, $3) ON CONFLICT DO NOTHING RETURNING key, amount
  ), counted AS (
    INSERT INTO totals SELECT key, sum(amount) FROM inserted GROUP BY key ORDER BY key
    ON CONFLICT (key) DO UPDATE SET used = totals.used + excluded.used
  ) SELECT count(*) FROM inserted;\n`;

/** Short-lived processes are left out: their costs pass to the postmaster when they exit. */
const PROCESSES =
  "SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND backend_type <> 'autovacuum worker'";

interface Connection {
  send(events: readonly UsageEvent[]): Promise<void>;
  close(): void;
}

function connect(primary: Postgres): Connection {
  const args = [...psqlArgs(primary), "-v", "ON_ERROR_STOP=1"];
  const psql = spawn(join(primary.programs, "psql"), args, { stdio: ["pipe", "pipe", "inherit"] });
  tracked(psql);
  const lines = createInterface({ input: psql.stdout })[Symbol.asyncIterator]();
  psql.stdin.write(PREPARE);
  return {
    async send(events) {
      const keys = events.map(({ subject }) => `${POLICY}:${subject}:${AT.slice(0, 7)}`);
      const [ids, amounts] = [events.map(({ event }) => event), events.map(({ by }) => by)];
      psql.stdin.write(`EXECUTE record ('{${keys}}', '{${ids}}', '{${amounts}}', '${AT}');\n`);
      const { value = "none" } = await lines.next();
      if (Number(value) !== events.length)
        throw new Error(`PostgreSQL counted ${value} of ${events.length} events`);
    },
    close: () => psql.stdin.end(),
  };
}

async function readServers(primary: Postgres, servers: readonly Postgres[]): Promise<Reading> {
  const nodes = await Promise.all(
    servers.map(async (server) =>
      readCosts([server.child.pid, ...(await query(server, PROCESSES)).split("\n").map(Number)]),
    ),
  );
  const size = "SELECT pg_total_relation_size('events') + pg_total_relation_size('totals')";
  return { nodes, databaseBytes: Number(await query(primary, size)) };
}

/** @returns the events per second of each step */
export async function measurePostgres(
  context: StartContext,
  plan: LoadPlan & { readonly events: number; readonly step: number },
  print: Print,
): Promise<readonly number[]> {
  const servers = await startPostgresCluster(context);
  const [primary] = servers;
  const connections: Connection[] = [];
  try {
    await query(primary, SCHEMA);
    connections.push(...Array.from({ length: plan.connections }, () => connect(primary)));
    print(`## PostgreSQL ${await query(primary, "SHOW server_version")}\n`);
    const load = new EventLoad(plan, async (events, index) => await connections[index]?.send(events));
    const rates = await measureSteps({ load, read: () => readServers(primary, servers) }, plan, print);
    const found = Number(await query(primary, "SELECT sum(used) FROM totals"));
    const expected = sum([...load.totals().values()]);
    if (found !== expected) throw new Error(`PostgreSQL has a total of ${found}, expected ${expected}`);
    return rates;
  } finally {
    for (const connection of connections) connection.close();
    await stopPostgresCluster(servers);
  }
}
