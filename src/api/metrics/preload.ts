import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { isAbsolute } from "node:path";
import { setImmediate } from "node:timers/promises";

/**
 * Loads a CommonJS package from its leaves up, one file in each turn of the event loop. An `import` alone would load all
 * files in one turn. Never rejects.
 * @param from - the path or URL of the module that requires `name`.
 */
export async function preload(name: string, from: string, seen: Set<string> = new Set()): Promise<void> {
  try {
    const require = createRequire(from);
    const file = require.resolve(name);
    if (!isAbsolute(file) || seen.has(file)) return;
    seen.add(file);
    for (const [, required = ""] of readFileSync(file, "utf8").matchAll(/\brequire\(["'](.+?)["']\)/g))
      await preload(required, file, seen);
    await setImmediate();
    require(file);
  } catch {
    // A match may be a comment, and the later `import` reports a real failure.
  }
}
