import type { ChildProcess } from "node:child_process";

/** Resolves to a child's first output. Rejects if the child ends without any. */
export function firstOutput(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    child.stdout?.once("data", (chunk) => resolve(String(chunk)));
    child.once("error", reject);
    child.once("close", (code, signal) =>
      reject(new Error(`the child ended silently, with ${signal ?? code}`)),
    );
  });
}
