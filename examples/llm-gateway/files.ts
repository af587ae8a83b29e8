import { open, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

/** A crash leaves either the old file or the whole new file. Resolves when the new file is on disk. */
export async function writeDurably(path: string, text: string): Promise<void> {
  await writeFile(`${path}.tmp`, text, { flush: true });
  await rename(`${path}.tmp`, path);
  const directory = await open(dirname(path));
  await directory.sync().finally(() => directory.close());
}
