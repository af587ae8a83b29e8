/** `raftally import redis://…` */

import { printExact } from "../../client/index.ts";
import { EXIT, type ParsedBy, UsageError } from "../command.ts";
import type { IMPORT_OPTIONS } from "../commands/lazy-options.ts";
import { explainingErrors } from "../request.ts";
import type { Terminal } from "../terminal.ts";
import { agreed, reached } from "./before-writing.ts";
import { Progress } from "./progress.ts";

const SKIPPED_SHOWN = 20;

/**
 * Imports the integer keys of a Redis server. Users repeat this import until all their programs have migrated, so it
 * sets counters and never adds to them.
 */
export async function importRedis(
  url: string,
  parsed: ParsedBy<typeof IMPORT_OPTIONS>,
  terminal: Terminal,
): Promise<number> {
  const { add, ifAbsent, match, dryRun, yes, timeout, json } = parsed.values;
  if (add || ifAbsent)
    throw new UsageError("--add and --if-absent are for files: a Redis is copied as it is", "import");
  const { copyIntegers, withRedis } = await import("./redis.ts");
  return explainingErrors(parsed, terminal, "import the integers of Redis", () =>
    withRedis(url, timeout, async (redis) => {
      const size = await redis.dbsize();
      terminal.error(
        `Redis at ${new URL(url).host} has ${size.toLocaleString("en")} keys. This sets the counters that differ.`,
      );
      if (dryRun) return EXIT.done;
      const client = await reached(parsed.values);
      if (!yes && !(await agreed(terminal, url))) return EXIT.refused;
      const progress = new Progress(size);
      const { found, written, skipped } = await copyIntegers(redis, client, { match }, (done) =>
        progress.show(done),
      ).finally(() => progress.end());
      if (json) terminal.out(printExact({ found, written, skipped }));
      else {
        for (const line of skipped.slice(0, SKIPPED_SHOWN)) terminal.error(`left out ${line}`);
        const more = skipped.length - SKIPPED_SHOWN;
        if (more > 0) terminal.error(`left out ${more.toLocaleString("en")} more; --json lists all`);
        terminal.out(
          `${found.toLocaleString("en")} integers, ${written.toLocaleString("en")} of them written`,
        );
      }
      return EXIT.done;
    }),
  );
}
