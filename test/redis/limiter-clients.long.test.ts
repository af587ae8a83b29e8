/**
 * Unmodified rate limiter libraries against a real cluster, and against Redis as the control. Each node has its own
 * instance of each application in `limiters`. An instance reconnects to another node if its node dies.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, it, type TestContext } from "vitest";
import {
  CAPABILITIES,
  type Capability,
  CONDA_PYTHON,
  LITELLM_PYTHON,
  requires,
} from "../support/capability.ts";
import { until } from "../support/until.ts";
import { balance } from "./balancer.ts";
import { findRoles, makeLeader, startWithDeadUrls } from "./cluster.ts";
import { App, type Hit, type Outcome } from "./limiters/app.ts";
import { startRedis } from "./redis-server.ts";

interface Runtime {
  readonly name: string;
  readonly command: readonly [program: string, file: string];
  readonly needs: readonly Capability[];
  readonly database: number;
  readonly libraries: readonly string[];
}

const NODE: Runtime = {
  name: "npm",
  command: [process.execPath, "app.mjs"],
  needs: ["npm-limiters"],
  database: 0,
  libraries: [
    "@fastify/rate-limit",
    "@nest-lab/throttler-storage-redis",
    "hono-rate-limiter",
    ...[3, 4, 5, 6].map((major) => `rate-limit-redis ${major}`),
    "rate-limiter-flexible",
  ],
};
const PYTHON: Runtime = {
  name: "Debian",
  command: ["/usr/bin/python3", "app.py"],
  needs: ["django-redis", "limits"],
  database: 0,
  libraries: ["django-redis", "limits, fixed window"],
};
const CONDA: Runtime = {
  name: "conda-forge",
  command: [CONDA_PYTHON, "app.py"],
  needs: ["conda-limiters"],
  database: 2,
  libraries: [...PYTHON.libraries, "limits, sliding window"],
};
const RUBY: Runtime = {
  name: "Debian",
  command: ["/usr/bin/ruby", "app.rb"],
  needs: ["rack-attack"],
  database: 1,
  libraries: ["Rack::Attack"],
};
const PHP: Runtime = {
  name: "Debian",
  command: ["php", "app.php"],
  needs: ["php-limiters", "phpredis"],
  database: 0,
  libraries: [],
};
const TRAEFIK: Runtime = {
  ...NODE,
  name: "conda-forge",
  command: [process.execPath, "traefik.mjs"],
  needs: ["traefik"],
  libraries: [],
};
const LITELLM: Runtime = { ...TRAEFIK, command: [LITELLM_PYTHON, "litellm_app.py"], needs: ["litellm"] };
const RUNTIMES = [NODE, PYTHON, CONDA, RUBY, PHP, TRAEFIK, LITELLM];

/** The libraries that store strings, floats or hashes. A sequential one reads and writes in two steps, and races on Redis too. */
const WITH_VALUES = [
  ["@upstash/ratelimit, token bucket", NODE, "concurrent"],
  ["redis-gcra", NODE, "concurrent"],
  ["Traefik", TRAEFIK, "concurrent"],
  ["Laravel throttle", PHP, "concurrent"],
  ["Laravel funnel", PHP, "concurrent"],
  ["LiteLLM", LITELLM, "sequential"],
  ["Symfony, fixed window", PHP, "sequential"],
  ["Symfony, sliding window", PHP, "sequential"],
  ["Symfony, token bucket", PHP, "sequential"],
  ["Django REST framework", PYTHON, "sequential"],
] as const;

/** No `id` contains another, so a pattern finds the keys of one case under any prefix that its library adds. */
const CASES = RUNTIMES.flatMap((runtime, r) =>
  runtime.libraries.map((library, l) => ({
    runtime,
    library,
    id: `case-${r}-${l}-`,
    title: `${library} from ${runtime.name}`,
  })),
);
type Case = (typeof CASES)[number];

/** Vitest truncates `$title`, but not `%s`. */
const TITLED = CASES.map((one) => [one.title, one] as const);

const NO_LIMIT = 1_000_000;

const isPresent = (name: Capability): boolean => CAPABILITIES[name].probe() === "present";

interface Server {
  /** The Redis ports, starting with the leader's. */
  readonly ports: readonly number[];
  killLeader(): Promise<void>;
  stop(): Promise<void>;
}

async function startCluster(): Promise<Server> {
  const cluster = await startWithDeadUrls();
  const { leader } = await findRoles(cluster);
  const nodes = cluster.nodes.toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader));
  return {
    ports: nodes.map(({ redisPort }) => redisPort),
    killLeader: async () => {
      await makeLeader(cluster, leader);
      await cluster.kill(leader);
    },
    stop: () => cluster.stop(),
  };
}

/** The control has no failover, so it only drops its connections. */
async function startControl(): Promise<Server> {
  const directory = mkdtempSync(join(tmpdir(), "raftally-limiters-"));
  const redis = await startRedis(directory);
  return {
    ports: [redis.port],
    killLeader: async () => {
      await withClient(redis.port, 0, (client) => client.call("CLIENT", "KILL", "TYPE", "normal"));
    },
    stop: async () => {
      redis.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

async function withClient<T>(port: number, db: number, use: (client: Redis) => Promise<T>): Promise<T> {
  const client = new Redis({ host: "127.0.0.1", port, db });
  try {
    return await use(client);
  } finally {
    client.disconnect();
  }
}

/** A server, and one instance of each installed application for each of its ports. */
class Deployment {
  readonly apps = new Map<Runtime, readonly App[]>();
  readonly #cleanups: (() => unknown)[] = [];
  #port = 0;
  killLeader = async (): Promise<void> => undefined;

  async start(server: Server): Promise<void> {
    const { ports } = server;
    this.#cleanups.push(server.stop);
    this.#port = ports.at(-1) ?? 0;
    this.killLeader = server.killLeader;
    const balancers = await Promise.all(ports.map((_, at) => balance(ports.slice(at))));
    this.#cleanups.push(...balancers.map(({ close }) => close));
    for (const runtime of RUNTIMES.filter(({ needs }) => needs.every(isPresent))) {
      const urls = balancers.map(({ port }) => `redis://127.0.0.1:${port}/${runtime.database}`);
      const apps = urls.map((url) => new App(...runtime.command, url));
      this.apps.set(runtime, apps);
      this.#cleanups.push(...apps.map((app) => () => app.stop()));
    }
  }

  async stop(): Promise<void> {
    for (const cleanup of this.#cleanups.toReversed()) await cleanup();
  }

  /** Spreads concurrent callers over the nodes. Each makes its calls in sequence. Returns the number of each outcome. */
  async call(runtime: Runtime, hit: Hit, callers: number, calls: number): Promise<Counts> {
    const apps = this.apps.get(runtime) ?? [];
    const counts: Counts = {};
    await Promise.all(
      Array.from({ length: callers }, async (_, caller) => {
        const app = apps[caller % apps.length];
        for (let call = 0; app !== undefined && call < calls; call++) record(counts, await app.hit(hit));
      }),
    );
    return counts;
  }

  /** Makes one call at a time, on each node in turn. */
  async callInTurn(runtime: Runtime, hit: Hit, calls: number): Promise<Counts> {
    const apps = this.apps.get(runtime) ?? [];
    const counts: Counts = {};
    for (let call = 0; call < calls; call++)
      record(counts, (await apps[call % apps.length]?.hit(hit)) ?? "failed: no app");
    return counts;
  }

  /** The values of the keys that contain `text`. */
  read(database: number, text: string): Promise<number[]> {
    return withClient(this.#port, database, async (client) => {
      const keys = await client.keys(`*${text}*`);
      return Promise.all(keys.map(async (key) => Number(await client.get(key))));
    });
  }
}

type Counts = Partial<Record<Outcome, number>>;

function record(counts: Counts, outcome: Outcome): void {
  counts[outcome] = (counts[outcome] ?? 0) + 1;
}

interface Failover {
  /** The outcomes on a key that callers on all nodes use. */
  readonly everywhere: Counts;
  /** The outcomes on a key that only callers on the followers use. */
  readonly followers: Counts;
}

/** Kills the leader once, while all libraries are counting. Every caller is admitted both before and after that. */
async function countThroughFailover(deployment: Deployment): Promise<Map<Case, Failover>> {
  const results = new Map<Case, Failover>();
  const callers: { readonly title: string; readonly own: Counts; readonly done: Promise<void> }[] = [];
  let isRunning = true;
  for (const one of CASES) {
    const result: Failover = { everywhere: {}, followers: {} };
    results.set(one, result);
    const start = (app: App, group: keyof Failover): void => {
      const own: Counts = {};
      const run = async (): Promise<void> => {
        while (isRunning) {
          const outcome = await app.hit({ library: one.library, key: one.id + group, limit: NO_LIMIT });
          for (const counts of [own, result[group]]) record(counts, outcome);
          if (outcome !== "admitted") await sleep(20);
        }
      };
      callers.push({ title: one.title, own, done: run() });
    };
    const apps = deployment.apps.get(one.runtime) ?? [];
    for (const app of apps) start(app, "everywhere");
    for (const app of apps.slice(1)) start(app, "followers");
  }
  const progress = async (): Promise<void> => {
    const targets = callers.map((caller) => ({ ...caller, target: (caller.own.admitted ?? 0) + 20 }));
    for (const { title, own, target } of targets)
      await until(() => (own.admitted ?? 0) >= target, `${title} counts`).catch((cause) => {
        throw new Error(`${title} is stuck at ${JSON.stringify(own)}`, { cause });
      });
  };
  try {
    await progress();
    await deployment.killLeader();
    await progress();
  } finally {
    isRunning = false;
  }
  await Promise.all(callers.map(({ done }) => done));
  return results;
}

describe.for([
  { name: "Redis", start: startControl, needs: ["redis-server"] as const },
  { name: "Raftally", start: startCluster, needs: [] as const },
])("rate limiter libraries on $name", ({ name, start, needs }) => {
  const deployment = new Deployment();
  const check = (context: TestContext, runtime: Runtime): void => {
    if (!deployment.apps.has(runtime)) requires(context, ...needs, ...runtime.needs);
  };

  beforeAll(async () => {
    if (needs.every(isPresent)) await deployment.start(await start());
  });
  afterAll(() => deployment.stop());

  it.for(TITLED)(
    "%s admits exactly 50 of 96 concurrent calls at a limit of 50",
    async ([, { runtime, library, id }], context) => {
      check(context, runtime);
      const counts = await deployment.call(runtime, { library, key: `${id}limit`, limit: 50 }, 12, 8);
      expect(counts).toEqual({ admitted: 50, refused: 46 });
    },
  );

  // Redis 7.0 refuses a flag of Upstash's scripts.
  it.for(WITH_VALUES.filter(([library]) => name !== "Redis" || !library.includes("upstash")))(
    "%s, which stores strings, floats or hashes, admits exactly 20 of 36 calls at a limit of 20",
    async ([library, runtime, order], context) => {
      check(context, runtime);
      if (runtime === PYTHON) requires(context, "rest-framework");
      const hit = { library, key: library.replace(/\W/g, ""), limit: 20 };
      const counts = await (order === "concurrent"
        ? deployment.call(runtime, hit, 6, 6)
        : deployment.callInTurn(runtime, hit, 36));
      expect(counts).toEqual({ admitted: 20, refused: 16 });
    },
  );

  it("Django REST framework, with a limit of 454, admits all 454 calls on Redis but 453 on Raftally, where its history outgrows the value size limit", async (context) => {
    check(context, PYTHON);
    requires(context, "rest-framework");
    const hit = { library: "Django REST framework", key: "largest", limit: 454 };
    const counts = await deployment.callInTurn(PYTHON, hit, 454);
    expect(counts.admitted, JSON.stringify(counts)).toBe(name === "Redis" ? 454 : 453);
  });

  it.for([PYTHON, CONDA])(
    "django-redis from $name counts all 400 increments of 8 concurrent callers",
    async (runtime, context) => {
      check(context, runtime);
      const hit = { library: "django-redis", key: "threads", limit: NO_LIMIT };
      expect(await deployment.call(runtime, hit, 8, 50)).toEqual({ admitted: 400 });
      expect(await deployment.read(runtime.database, "threads")).toEqual([400]);
    },
  );

  it.for([
    { title: "600 bytes", prefix: "long", rest: "x".repeat(595) },
    { title: "a tab", prefix: "tab", rest: "\t" },
  ])(
    "Rack::Attack gives two keys that contain $title and differ only in the last character separate limits, stored in database 1",
    async ({ prefix, rest }, context) => {
      check(context, RUBY);
      for (const last of ["a", "b"]) {
        const hit = { library: "Rack::Attack", key: prefix + rest + last, limit: 10 };
        expect(await deployment.call(RUBY, hit, 6, 4)).toEqual({ admitted: 10, refused: 14 });
      }
      expect(await deployment.read(1, `user:${prefix}`)).toEqual([24, 24]);
      expect(await deployment.read(0, `user:${prefix}`)).toEqual([]);
    },
  );

  describe("when the leader is killed", () => {
    let results: Map<Case, Failover>;
    beforeAll(async () => {
      results = await countThroughFailover(deployment);
    });

    it.for(TITLED)("%s loses no acknowledged count", async ([, one], context) => {
      check(context, one.runtime);
      const { everywhere = {}, followers = {} } = results.get(one) ?? {};
      const read = (group: keyof Failover) => deployment.read(one.runtime.database, one.id + group);
      // One call was in flight at the leader. It may have counted without a reply, whether or not the client resent it.
      const [count = 0] = await read("everywhere");
      expect(count - (everywhere.admitted ?? 0), JSON.stringify(everywhere)).toBeOneOf([0, 1]);
      expect(everywhere.refused).toBeUndefined();
      // Callers on the followers get no error, and each of their calls counts once.
      expect(followers).toEqual({ admitted: (await read("followers"))[0] });
    });
  });
});
