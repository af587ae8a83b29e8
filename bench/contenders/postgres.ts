/** Starts PostgreSQL with two standbys. */

import { existsSync } from "node:fs";
import { chown, mkdir, readdir } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { freePorts } from "../../chaos/index.ts";
import { Child, type ChildOptions, output, versionOf } from "../child.ts";
import type { Availability, StartContext } from "../types.ts";

const CONNECTIONS = 64;
/** Debian keeps the programs of each version here, outside the search path. */
const DEBIAN = "/usr/lib/postgresql";
const USER = "postgres";

export interface Postgres {
  readonly child: Child;
  readonly port: number;
  readonly programs: string;
  readonly directory: string;
  /** The user that all its processes run as. */
  readonly as: ChildOptions;
}

/** The directory with the programs of the newest version. */
async function programsOf(): Promise<string | undefined> {
  const versions = await readdir(DEBIAN).catch(() => []);
  const debian = versions
    .sort((a, b) => Number(b) - Number(a))
    .map((version) => join(DEBIAN, version, "bin"));
  const path = (process.env["PATH"] ?? "").split(delimiter);
  return [...debian, ...path].find(
    (directory) => existsSync(join(directory, "postgres")) && existsSync(join(directory, "psql")),
  );
}

/** PostgreSQL refuses to run as root, so it runs as the user that its package creates. */
async function unprivileged(): Promise<ChildOptions> {
  if (process.getuid?.() !== 0) return {};
  const number = async (flag: string): Promise<number> => Number(await output("id", [flag, USER]));
  return { uid: await number("-u"), gid: await number("-g") };
}

export async function probePostgres(): Promise<Availability> {
  const programs = await programsOf();
  const version =
    programs === undefined ? undefined : await versionOf(join(programs, "postgres"), "--version");
  if (version === undefined) {
    return { available: false, reason: "PostgreSQL is not installed (Debian: postgresql)" };
  }
  const isRoot = process.getuid?.() === 0;
  if (isRoot && (await versionOf("id", "-u", USER)) === undefined) {
    return { available: false, reason: `it does not run as root, and there is no user ${USER}` };
  }
  return { available: true, version: version.replace(/^postgres \(PostgreSQL\) /, "PostgreSQL ") };
}

async function createDataDirectory(data: string, as: ChildOptions): Promise<void> {
  await mkdir(data, { mode: 0o700 });
  if (as.uid !== undefined && as.gid !== undefined) await chown(data, as.uid, as.gid);
}

async function startPostgres({ directory, signal }: StartContext): Promise<Postgres> {
  const programs = (await programsOf()) ?? "";
  const as = { ...(await unprivileged()), cwd: directory };
  const data = join(directory, "data");
  await createDataDirectory(data, as);
  const auth = ["--auth=trust", `--username=${USER}`, "--encoding=UTF8", "--locale=C"];
  await output(join(programs, "initdb"), ["-D", data, ...auth], { ...as, signal });
  return await serve({ programs, directory, as }, data, signal);
}

/** Starts a streaming standby from a base backup. */
async function startStandby(primary: Postgres, name: string, signal: AbortSignal): Promise<Postgres> {
  const data = join(primary.directory, name);
  await createDataDirectory(data, primary.as);
  const args = [
    ...way(primary),
    "-D",
    data,
    "--write-recovery-conf",
    "--checkpoint=fast",
    "--create-slot",
    `--slot=${name}`,
  ];
  await output(join(primary.programs, "pg_basebackup"), args, { ...primary.as, signal });
  return await serve(primary, data, signal);
}

/** A primary, followed by its standbys. */
export type PostgresCluster = readonly [Postgres, ...Postgres[]];

/** Starts a primary and two standbys. A commit waits until either standby has it on disk. */
export async function startPostgresCluster(context: StartContext): Promise<PostgresCluster> {
  const primary = await startPostgres(context);
  const servers: [Postgres, ...Postgres[]] = [primary];
  try {
    for (const name of ["standby1", "standby2"])
      servers.push(await startStandby(primary, name, context.signal));
    await query(primary, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'");
    await query(primary, "SELECT pg_reload_conf()");
    const quorum = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
    await primary.child.until("replicating", async () => (await query(primary, quorum)) === "2");
    return servers;
  } catch (error) {
    await stopPostgresCluster(servers);
    throw error;
  }
}

export async function stopPostgresCluster(servers: PostgresCluster): Promise<void> {
  for (const { child } of servers) await child.stop("SIGINT");
}

async function serve(
  { programs, directory, as }: Omit<Postgres, "child" | "port">,
  data: string,
  signal: AbortSignal,
): Promise<Postgres> {
  const [port = 0] = await freePorts(1);
  const settings = {
    listen_addresses: "127.0.0.1",
    port,
    unix_socket_directories: "",
    max_connections: CONNECTIONS + 16,
    // Both are defaults. They are explicit because durability is the point.
    fsync: "on",
    synchronous_commit: "on",
  };
  const flags = Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`]);
  const child = new Child(join(programs, "postgres"), ["-D", data, ...flags], as);
  const postgres = { child, port, programs, directory, as };
  try {
    const ready = ["-h", "127.0.0.1", "-p", String(port), "-U", USER, "-q"];
    await child.until(
      "ready",
      async () => (await versionOf(join(programs, "pg_isready"), ...ready)) !== undefined,
      signal,
    );
    return postgres;
  } catch (error) {
    await child.stop("SIGINT");
    throw error;
  }
}

function way({ port }: Postgres): readonly string[] {
  return ["-h", "127.0.0.1", "-p", String(port), "-U", USER];
}

/** With these arguments, psql prints only the rows. */
export function psqlArgs(postgres: Postgres): readonly string[] {
  return [...way(postgres), "-d", USER, "-X", "-A", "-t", "-q"];
}

export async function query(postgres: Postgres, sql: string): Promise<string> {
  const args = [...psqlArgs(postgres), "-c", sql];
  return (await output(join(postgres.programs, "psql"), args, postgres.as)).trim();
}
