/** Imports files into the real API and state machine in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { OPERATOR } from "../../api/kits/kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "../../client/memory-cluster.ts";
import { temporaryDirectory } from "../../store/real-log.ts";
import { type Ran, raftally } from "../terminal.ts";

export interface Importer {
  readonly cluster: MemoryCluster;
  /** The arguments of a command that imports `content`. */
  prepare(content: string, flags?: string): string[];
  run(content: string, flags?: string): Promise<Ran>;
  /** Imports usage of the monthly policy `llm`. */
  usage(content: string, flags?: string): Promise<Ran>;
  /** The values by key, without the import's markers and receipts. */
  counters(): Promise<Record<string, number>>;
}

export async function createImporter(): Promise<Importer> {
  const directory = temporaryDirectory();
  const file = join(directory.path, "rows");
  const cluster = memoryCluster();
  syncClock(cluster);
  vi.stubGlobal("fetch", cluster.fetch);
  onTestFinished(() => {
    vi.unstubAllGlobals();
    directory.remove();
  });
  await cluster.client.policies.put("llm", { max: 10, per: "month" });
  const prepare = (content: string, flags = ""): string[] => {
    writeFileSync(file, content);
    return [
      "import",
      file,
      "--url",
      "http://localhost",
      "--token",
      OPERATOR,
      ...flags.split(" ").filter(Boolean),
    ];
  };
  const run = (content: string, flags = ""): Promise<Ran> => raftally(prepare(content, `--yes ${flags}`));
  return {
    cluster,
    prepare,
    run,
    usage: (content, flags = "") => run(content, `--usage llm ${flags}`),
    async counters() {
      const all = await Array.fromAsync(cluster.client.counters());
      const own = all.filter(({ key }) => !key.startsWith("raftally-import:"));
      return Object.fromEntries(own.map(({ key, value }) => [key, Number(value)]));
    },
  };
}
