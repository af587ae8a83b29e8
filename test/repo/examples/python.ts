/** Builds the Python package, and installs its wheel outside the checkout. */

import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EXECUTABLE } from "../../../chaos/index.ts";
import { ROOT } from "../../support/build-once.ts";
import { blocksOf } from "../docs/blocks.ts";

export const PACKAGE: string = join(ROOT, "clients/python");

/** A virtual environment with the wheel and `raftally`, and copies of the package's tests and of the example. */
export class Installation {
  readonly directory: string = mkdtempSync(join(tmpdir(), "raftally-python-"));
  readonly python: string = join(this.directory, "venv/bin/python");
  readonly tests: string = join(this.directory, "tests");
  readonly example: string = join(this.directory, "example");

  /**
   * @param base - a Python that has the tools and the package's dependencies.
   * @param source - the package's folder. The command `raftally` always runs the current code.
   */
  async install(base: string, source: string = PACKAGE): Promise<void> {
    const [venv, dist] = [join(this.directory, "venv"), join(this.directory, "dist")];
    // This builds the wheel from the source distribution.
    await this.run(source, ["-m", "build", "--no-isolation", "--outdir", dist], base);
    await this.run(dist, ["-m", "venv", "--system-site-packages", "--without-pip", venv], base);
    const wheel = readdirSync(dist).find((name) => name.endsWith(".whl"));
    await this.run(dist, ["-m", "pip", "install", "--no-index", `${wheel}[fastapi]`]);
    const script = `#!/bin/sh\nexec "${process.execPath}" "${EXECUTABLE}" "$@"\n`;
    writeFileSync(join(venv, "bin/raftally"), script, { mode: 0o755 });
    cpSync(join(source, "tests"), this.tests, { recursive: true });
    cpSync(join(ROOT, "examples/fastapi"), this.example, { recursive: true });
  }

  /** Returns the standard output. @throws {Error} with all output if the program fails. */
  run(cwd: string, args: readonly string[], program: string = this.python): Promise<string> {
    const env = { PATH: `${join(this.directory, "venv/bin")}:${process.env["PATH"]}` };
    return new Promise((resolve, reject) => {
      execFile(program, args, { cwd, env, maxBuffer: Infinity }, (error, output) =>
        error === null ? resolve(output) : reject(new Error(error.message + output)),
      );
    });
  }

  /** Runs python-stream.py against the manual's recipe for streamed responses, and returns the output of pytest. */
  testStreamRecipe(): Promise<string> {
    const recipe = blocksOf("docs/how-to/python.md").find(({ text }) => text.includes("StreamingResponse"));
    const folder = join(this.directory, "stream");
    cpSync(join(this.example, "services.py"), join(folder, "services.py"));
    cpSync(join(import.meta.dirname, "python-stream.py"), join(folder, "test_stream.py"));
    writeFileSync(join(folder, "recipe.py"), recipe?.text ?? "");
    return this.run(folder, ["-m", "pytest", "-q", "--tb=short"]);
  }

  remove(): void {
    rmSync(this.directory, { recursive: true });
  }
}
