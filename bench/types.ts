/**
 * The terms of the benchmark.
 *
 * A **contender** is a system to measure: Raftally with three nodes, etcd, Raftally with slow disks. A **workload** is
 * one kind of work for it. Each run of a workload gives a **sample**: **figures** (a rate, latencies, bytes), and a
 * **check** that the system holds what it acknowledged. A **series** has the samples of one workload from all rounds.
 *
 * Each round starts every contender in an empty directory, runs each of its workloads once, and stops it: A, B, C, A,
 * B, C. So a disturbance of a minute affects all of them.
 */

/** Everything that can be measured. The table {@link FIGURES} has its unit, and which way is better. */
export type FigureName =
  | "rate"
  | "p50"
  | "p99"
  | "p999"
  | "max"
  | "cpu"
  | "loopDelay"
  | "stall"
  | "ready"
  | "memoryIdle"
  | "memoryLoaded"
  | "loopDelayFollowers"
  | "loopBusy"
  | "loopCost"
  | "httpBusy"
  | "appCost"
  | "clusterCost"
  | "stolen"
  | "nodeCpu"
  | "followerCpu"
  | "syncs"
  | "syncMs"
  | "batch"
  | "written"
  | "wire"
  | "snapshots";

export interface FigureInfo {
  /** Printed after the number. */
  readonly unit: string;
  readonly better: "higher" | "lower" | "neither";
  readonly about: string;
}

/** Every figure that a sample may have. */
export const FIGURES: Readonly<Record<FigureName, FigureInfo>> = {
  rate: { unit: "/s", better: "higher", about: "operations acknowledged in a second" },
  p50: { unit: "ms", better: "lower", about: "half of the operations took no longer" },
  p99: { unit: "ms", better: "lower", about: "99 of 100 operations took no longer" },
  p999: { unit: "ms", better: "lower", about: "999 of 1,000 operations took no longer" },
  max: { unit: "ms", better: "lower", about: "no operation took longer" },
  cpu: { unit: "cores", better: "neither", about: "what the generator of the load itself used" },
  loopDelay: {
    unit: "ms",
    better: "lower",
    about: "999 of 1,000 turns of the event loop were late by no more",
  },
  stall: { unit: "ms", better: "lower", about: "the longest time without an acknowledgement" },
  ready: { unit: "ms", better: "lower", about: "from the start of the process until it is ready" },
  memoryIdle: { unit: "MB", better: "lower", about: "resident memory of a node that has done nothing yet" },
  memoryLoaded: { unit: "MB", better: "lower", about: "resident memory of a node after its load" },
  loopDelayFollowers: { unit: "ms", better: "lower", about: "the same on the follower that was later" },
  loopBusy: {
    unit: "cores",
    better: "neither",
    about: "what the leader's main thread used: 1 is all it can",
  },
  loopCost: { unit: "µs", better: "lower", about: "CPU of the leader's main thread for an operation" },
  httpBusy: {
    unit: "cores",
    better: "neither",
    about: "what the leader's thread for HTTP used: 1 is all it can",
  },
  appCost: { unit: "µs", better: "lower", about: "CPU of the application process for a call" },
  clusterCost: { unit: "µs", better: "lower", about: "CPU of all nodes together for an operation" },
  stolen: { unit: "cores", better: "neither", about: "CPU time that the hypervisor gave to other machines" },
  nodeCpu: { unit: "cores", better: "neither", about: "what the busiest node used" },
  followerCpu: { unit: "cores", better: "neither", about: "what the busier follower used" },
  syncMs: { unit: "ms", better: "lower", about: "what a write of the leader's log took, on average" },
  syncs: { unit: "/s", better: "neither", about: "writes of the leader's log to its disk, each one sync" },
  batch: { unit: "ops", better: "higher", about: "operations in each of these writes" },
  written: { unit: "B/op", better: "lower", about: "what the leader wrote to its log for an operation" },
  wire: {
    unit: "B/op",
    better: "lower",
    about: "what the leader sent to all its peers together for an operation",
  },
  snapshots: { unit: "", better: "neither", about: "snapshots that the nodes took meanwhile" },
};

/** The figures of one run of a workload: the same ones in each round. */
export type Figures = Readonly<Partial<Record<FigureName, number>>>;

/** Compares what the system holds with what it acknowledged. */
export interface Check {
  /** What was compared, as the end of "counted is ...": "the sum of 1,000 counters". */
  readonly about: string;
  /** The acknowledged operations: the system must hold at least these. */
  readonly acknowledged: bigint;
  /** What the system holds afterwards. */
  readonly found: bigint;
  /**
   * Operations still in flight when the load ended. The system may hold up to this many more. 0 if the generator waits
   * for all answers.
   */
  readonly underway: number;
}

/** The result of one run of a workload. */
export interface Sample {
  readonly figures: Figures;
  readonly check: Check;
}

/** The generator of HTTP load: wrk, or bare sockets of this process (see `load/http.ts`). */
export type HttpGenerator = "wrk" | "sockets";

/** The duration of a workload. */
export interface Timing {
  /** Warm-up, in seconds. */
  readonly warmupSeconds: number;
  /** Measured time, in seconds. Workloads of another shape (30 kills) do less with {@link quick}. */
  readonly seconds: number;
  /** Whether this is the short run of `--quick`. */
  readonly quick: boolean;
  /** The generator for everything that speaks HTTP. */
  readonly generator: HttpGenerator;
  /** Aborted by Ctrl-C. A workload must then end soon. */
  readonly signal: AbortSignal;
  /** Reports progress on a line that the next report overwrites. */
  readonly progress: (text: string) => void;
}

/** How the nodes of Raftally are slowed down or limited. */
export interface World {
  /** Added to each fsync, ms. */
  readonly fsyncMs: number;
  /** Added to the round trip between two nodes, ms. */
  readonly rttMs: number;
  /** The memory limit of each node, MiB. */
  readonly memoryMb?: number;
}

/** The surroundings of a contender. */
export interface StartContext {
  /** An empty directory of its own, removed after {@link Contender} has stopped. */
  readonly directory: string;
  /** The source tree of Raftally to measure; the working tree if left out. */
  readonly source?: string;
  readonly world: World;
  readonly signal: AbortSignal;
}

/** Whether this machine can measure a contender; `reason` completes "skipped: ". */
export type Availability =
  | { readonly available: true; readonly version: string }
  | { readonly available: false; readonly reason: string };

/** A workload as the tables describe it. */
export interface WorkloadInfo {
  /** Unique within its contender: `hot-key`. */
  readonly id: string;
  readonly about: string;
  /** The number of callers at a time. */
  readonly connections: number;
  readonly keys: number;
  /** The first version of Raftally that can run it, if that is later than for its contender. */
  readonly since?: string;
  /** Its own duration in a full run, in seconds, if the usual one does not fit. */
  readonly seconds?: number;
  /** Only in a full run. */
  readonly fullOnly?: true;
}

/** One kind of work for a system, written for its own type of system. */
export interface WorkloadOf<System> extends WorkloadInfo {
  /** @throws {Error} if the system fails; the sample is then reported as failed, and the run too */
  readonly run: (system: System, timing: Timing) => Promise<Sample>;
}

/** A contender as the tables describe it. */
interface ContenderInfo {
  /** Unique: `etcd`. Together with a workload's id it names a series: `etcd/put`. */
  readonly id: string;
  readonly name: string;
  readonly about: string;
  /** Its Debian packages, which `--install` installs. */
  readonly packages: readonly string[];
  /** The first version of Raftally that can run its workloads. An older baseline is skipped. */
  readonly since?: string;
  /** The most rounds in which it takes part; all if left out. For workloads that take minutes (30 kills). */
  readonly rounds?: number;
  /** Only in a full run. */
  readonly fullOnly?: true;
}

/** A contender, written for its own type of system. {@link contender} makes a {@link Contender} of it. */
export interface ContenderOf<System> extends ContenderInfo {
  readonly probe: (world: World) => Promise<Availability>;
  /** Resolves when it is ready. If it rejects, it has ended its processes. */
  readonly start: (context: StartContext) => Promise<System>;
  /** Ends every process. Called once, also after a failed workload and after Ctrl-C. */
  readonly stop: (system: System) => Promise<void>;
  readonly workloads: readonly WorkloadOf<System>[];
}

/** A running system. */
export interface Running {
  /** @param id of one of its workloads */
  run(id: string, timing: Timing): Promise<Sample>;
  stop(): Promise<void>;
}

/** A contender of any type. */
export interface Contender extends ContenderInfo {
  readonly workloads: readonly WorkloadInfo[];
  probe(world: World): Promise<Availability>;
  start(context: StartContext): Promise<Running>;
}

/** Hides the type of a contender's system, so that contenders can stand in one list. */
export function contender<System>(of: ContenderOf<System>): Contender {
  const { start, stop, workloads, ...rest } = of;
  return {
    ...rest,
    workloads: workloads.map(({ run: _, ...info }) => info),
    start: async (context) => {
      const system = await start(context);
      return {
        run: async (id, timing) => {
          const workload = workloads.find((one) => one.id === id);
          if (workload === undefined) throw new Error(`${of.id} has no workload ${id}`);
          return await workload.run(system, timing);
        },
        stop: async () => await stop(system),
      };
    },
  };
}

/** The name of a contender or series of Raftally when it runs the baseline commit. Other names stay as they are. */
export function baselineName(name: string): string {
  return name.replace(/^raftally/, "baseline").replace(/^limiter/, "baseline-limiter");
}

/** One figure of one series: `{ series: "etcd/put", figure: "rate" }`. It stands for the median over the rounds. */
export interface FigureRef {
  readonly series: string;
  readonly figure: FigureName;
}

/** The result of a series in one round. */
export type Round =
  | { readonly outcome: "measured"; readonly sample: Sample }
  /** The count was wrong, so the run fails. */
  | { readonly outcome: "wrong"; readonly sample: Sample }
  | { readonly outcome: "failed"; readonly reason: string };

/** The samples of one workload of one contender. */
export interface Series extends WorkloadInfo {
  /** `contender/workload`. */
  readonly series: string;
  /** One for each round in which it took part, in order. */
  readonly rounds: readonly Round[];
}

/** The contenders that took part, and why the others did not. */
export interface Participant extends ContenderInfo {
  readonly availability: Availability;
}

/** The machine of a run. */
export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryGb: number;
  readonly kernel: string;
  readonly distribution: string;
  /** The filesystem of the data: `ext4`, `tmpfs`. */
  readonly filesystem: string;
  /** The load average of the minute before the run. */
  readonly loadBefore: number;
}

/** The version of the JSON file. Raise it when `--compare` would misread earlier files. */
export const RESULT_FORMAT = 1;

/** The JSON file of a run. Everything else can be computed from the series again. */
export interface Result {
  readonly format: number;
  /** ISO 8601. */
  readonly began: string;
  readonly tookSeconds: number;
  /** As it was typed. */
  readonly command: string;
  readonly quick: boolean;
  readonly rounds: number;
  readonly secondsPerWorkload: number;
  readonly world: World;
  readonly machine: Machine;
  /** Versions of what takes part without being a contender: Node.js, the HTTP generator, the commit of this project. */
  readonly versions: Readonly<Record<string, string>>;
  readonly participants: readonly Participant[];
  readonly series: readonly Series[];
}
