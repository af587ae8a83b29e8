/**
 * Test files share a process. A timer that outlived its file would use the CPU time of later files, and could set its
 * successor on their fake clocks, which then run it hundreds of times. So the timers of a file end with that file.
 */

import { getCallSites } from "node:util";

/** Node.js and packages share their timers between files. For example, one timer drives all timeouts of `fetch`. */
const SHARED = /^node:|\/node_modules\//;

let endedFiles = 0;

for (const name of ["setTimeout", "setInterval"] as const) {
  const guarded = new Proxy(globalThis[name], {
    apply(set, _, [callback, ...rest]) {
      if (SHARED.test(getCallSites(2)[1]?.scriptName ?? "")) return set(callback, ...rest);
      const file = endedFiles;
      const timer = set(
        (...args) => (file === endedFiles ? callback.apply(timer, args) : clearTimeout(timer)),
        ...rest,
      );
      return timer;
    },
  });
  Object.assign(globalThis, { [name]: guarded });
}

/** Keeps the timers that this project's code has set so far from firing. */
export function endTimers(): void {
  endedFiles++;
}
