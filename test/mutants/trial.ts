/** Runs the killers of one mutant, the cheapest first, until one notices it. */

import { SEEDS_OF_EVERY_RUN } from "../../scripts/ci/jobs.ts";
import { type Mutant, testOf } from "./catalogue.ts";
import { isSeedOfEveryRun, isTestOfEveryRun } from "./data-mutants.ts";
import { type Finding, runSimulator, runTests } from "./killers.ts";
import { KILLING_SEEDS } from "./seeds.ts";
import type { Workspace } from "./workspace.ts";

export interface Plan {
  /** All killers must notice it, not only one. */
  readonly everyKiller: boolean;
  /** Run only the simulator. Any failure counts. */
  readonly simulatorOnly: boolean;
  /** The mutants that get only the tests, sizes and seeds of plain `.ci/run`. */
  readonly restricted: ReadonlySet<Mutant>;
  /** A time limit for the search of a killing seed. Without one, the result does not depend on the machine's speed. */
  readonly seconds: number | undefined;
}

export interface Verdict extends Finding {
  readonly mutant: Mutant;
  /** Declared killers that did not notice it, if all must. */
  readonly failed: readonly string[];
}

export function isKilled({ by, failed }: Verdict): boolean {
  return by.length > 0 && failed.length === 0;
}

/** Tests without processes and disks: they end before the simulator has begun. */
const PURE = /^test\/(?:(?:raft|counter|base|paper|api)\/|node\/[^.]+(?:\.slow)?\.test\.ts$)/;

/** A mutant survives the simulator if these seeds miss it. */
const SEARCHED_SEEDS = { from: 1, seeds: 250 };

export class Trials {
  readonly #workspace: Workspace;
  readonly #sound: Workspace;
  readonly #plan: Plan;

  /** @param sound a copy without mutants. */
  constructor(workspace: Workspace, sound: Workspace, plan: Plan) {
    this.#workspace = workspace;
    this.#sound = sound;
    this.#plan = plan;
  }

  async run(mutant: Mutant): Promise<Verdict> {
    this.#workspace.apply(mutant);
    try {
      return await this.#judge(mutant);
    } finally {
      this.#workspace.restore();
    }
  }

  async #judge(mutant: Mutant): Promise<Verdict> {
    const findings: Finding[] = [];
    const failed: string[] = [];
    for (const { look, missedBy } of this.#killersOf(mutant)) {
      const finding = await look();
      findings.push(finding);
      if (this.#plan.everyKiller) failed.push(...missedBy(finding));
      else if (finding.by.length > 0) break;
    }
    const { seed, seeds, detail } = findings.find((finding) => finding.seeds !== undefined) ?? {};
    const ms = findings.reduce((sum, finding) => sum + finding.ms, 0);
    const by = findings.flatMap((finding) => finding.by);
    const strays = findings.flatMap((finding) => finding.strays);
    return { mutant, by, strays, detail, seed, seeds, ms, failed };
  }

  /** Cheapest first. */
  #killersOf(mutant: Mutant): readonly Killer[] {
    const { name, simulator } = mutant;
    const isFull = !this.#plan.restricted.has(mutant);
    const tests = isFull ? mutant.tests : mutant.tests.filter(isTestOfEveryRun);
    if (this.#plan.simulatorOnly) return [this.#simulator(name, [""], isFull)];
    const pure = tests.filter((test) => PURE.test(testOf(test).file));
    const other = tests.filter((test) => !pure.includes(test));
    return [
      ...(pure.length === 0 ? [] : [this.#tests(pure, isFull)]),
      ...(simulator.length === 0 ? [] : [this.#simulator(name, simulator, isFull)]),
      ...(other.length === 0 ? [] : [this.#tests(other, isFull)]),
    ];
  }

  #tests(declared: readonly string[], isFull: boolean): Killer {
    return {
      look: () => runTests(this.#workspace.path, declared, isFull),
      missedBy: ({ by }) => declared.filter((one) => !by.includes(one)),
    };
  }

  #simulator(name: string, until: readonly string[], isFull: boolean): Killer {
    const stored = KILLING_SEEDS[name];
    const known = isFull || isSeedOfEveryRun(stored) ? stored : undefined;
    return {
      look: () => this.#simulate(known, until, isFull),
      missedBy: ({ by }) => (by.length > 0 ? [] : ["the simulator"]),
    };
  }

  /** A seed that also fails without the mutant does not count. */
  async #simulate(known: number | undefined, until: readonly string[], isFull: boolean): Promise<Finding> {
    const { path } = this.#workspace;
    let finding =
      known === undefined ? undefined : await runSimulator(path, { from: known, seeds: 1, until });
    if (finding === undefined || finding.by.length === 0)
      finding = await runSimulator(path, {
        ...(isFull ? SEARCHED_SEEDS : SEEDS_OF_EVERY_RUN),
        seconds: this.#plan.seconds,
        until,
      });
    if (finding.seed === undefined) return finding;
    const again = await runSimulator(this.#sound.path, { from: finding.seed, seeds: 1, until: [] });
    if (again.strays.length === 0) return finding;
    return { ...finding, by: [], strays: [`seed ${finding.seed} fails without the mutant too`] };
  }
}

/** Something that looks at the mutant, and which of its declared killers have missed it. */
interface Killer {
  readonly look: () => Promise<Finding>;
  readonly missedBy: (finding: Finding) => readonly string[];
}
