/** Sets the wall clock of nodes as `raftally/testing` does. libfaketime would read a file for each timestamp. */

import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Launch } from "../../chaos/index.ts";

export class NodeClock {
  readonly #file: string;

  constructor(directory: string, time: number) {
    this.#file = join(directory, "clock-offset");
    this.set(time);
  }

  /** Running nodes follow within 250 ms. */
  set(time: number): void {
    writeFileSync(`${this.#file}.new`, `${time - Date.now()}`);
    renameSync(`${this.#file}.new`, this.#file);
  }

  /** @param source the measured source tree, whose front-end threads follow its own shared clock */
  launch(source: string): Launch {
    const module = pathToFileURL(join(source, "src/threads/shared-clock.ts"));
    const preload = `
      import { readFileSync, watchFile } from "node:fs";
      import { isMainThread } from "node:worker_threads";
      if (isMainThread) {
        const move = (await import(${JSON.stringify(module)})).createSharedClock();
        const file = ${JSON.stringify(this.#file)};
        let offset = 0;
        const follow = () => {
          const next = Number(readFileSync(file, "utf8"));
          move(next - offset);
          offset = next;
        };
        follow();
        watchFile(file, { interval: 250, persistent: false }, follow);
      }`;
    return { node: [`--import=data:text/javascript,${encodeURIComponent(preload)}`] };
  }
}
