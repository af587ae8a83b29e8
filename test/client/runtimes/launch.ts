/** Installs the packed client in a copy of the folder `app`, and starts that application in the real runtimes. */

import { execFile, spawn } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "rolldown";
import { atFileEnd } from "../../support/file-end.ts";

const ROOT = join(import.meta.dirname, "../../..");
const MODULES = join(import.meta.dirname, "node_modules");
const NEXT = join(MODULES, "next/dist/bin/next");

/** The packages of this platform, such as `@oven/bun-linux-x64`, are the only ones in their scopes. */
function findProgram(scope: string, path: string): string {
  return join(MODULES, scope, readdirSync(join(MODULES, scope)).sort()[0] ?? "", path);
}

export interface Server {
  readonly url: string;
  stop(): void;
}

export class Project {
  readonly folder: string;
  readonly #env: NodeJS.ProcessEnv;
  #nextBuild: Promise<unknown> | undefined;

  private constructor() {
    // The project resolves its frameworks from a parent folder, because Next.js does not follow links out of its root.
    const parent = join(import.meta.dirname, ".build");
    mkdirSync(parent, { recursive: true });
    this.folder = mkdtempSync(join(parent, "project-"));
    atFileEnd(() => rmSync(this.folder, { recursive: true, maxRetries: 5 }));
    const quiet = {
      NEXT_TELEMETRY_DISABLED: "1",
      DO_NOT_TRACK: "1",
      DENO_NO_UPDATE_CHECK: "1",
      NO_COLOR: "1",
    };
    this.#env = {
      ...quiet,
      PATH: process.env["PATH"],
      HOME: this.folder,
      npm_config_update_notifier: "false",
    };
  }

  /** @param urls - the nodes that the application uses. */
  static async create(urls: readonly string[]): Promise<Project> {
    const project = new Project();
    cpSync(join(import.meta.dirname, "app"), project.folder, { recursive: true });
    project.write("urls.mjs", `export default ${JSON.stringify(urls)};`);
    project.write("package.json", '{"private":true,"type":"module"}');
    // `npm run pack:client` has one fixed folder, which another test may be using.
    const built = join(project.folder, "built");
    await promisify(execFile)(
      join(ROOT, "node_modules/.bin/rolldown"),
      ["--config", "rolldown.client.config.ts", "--dir", built],
      { cwd: ROOT },
    );
    await project.run("npm", "install", "--offline", "--install-links", "--no-audit", "--no-fund", built);
    return project;
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text);
  }

  /** Installs this major version as the project's undici. */
  linkUndici(version: number): void {
    const link = join(this.folder, "node_modules/undici");
    rmSync(link, { force: true });
    symlinkSync(join(MODULES, `undici${version}`), link);
  }

  /** Returns the standard output. */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    return (await promisify(execFile)(program, args, { cwd: this.folder, env: this.#env })).stdout;
  }

  /** Starts a program that prints its URL, or its port in the way of workerd. */
  #serve(program: string, ...args: readonly string[]): Promise<Server> {
    const child = spawn(program, args, {
      cwd: this.folder,
      env: this.#env,
      stdio: ["ignore", "pipe", "inherit"],
    });
    const stop = (): void => void child.kill("SIGKILL");
    atFileEnd(stop);
    return new Promise((resolve, reject) => {
      let printed = "";
      child.stdout.on("data", (chunk) => {
        printed += chunk;
        const port = /(?:127\.0\.0\.1:|"port":)(\d+)\D/.exec(printed)?.[1];
        if (port !== undefined) resolve({ url: `http://127.0.0.1:${port}`, stop });
      });
      child.on("error", reject).on("exit", () => reject(new Error(`${program} has exited: ${printed}`)));
    });
  }

  node(): Promise<Server> {
    return this.#serve(process.execPath, "node.mjs");
  }

  express(): Promise<Server> {
    return this.#serve(process.execPath, "node.mjs", "express");
  }

  bun(): Promise<Server> {
    return this.#serve(findProgram("@oven", "bin/bun"), "--no-install", "bun.mjs");
  }

  deno(main: string): Promise<Server> {
    return this.#serve(...denoCommand(main));
  }

  async next(path: string): Promise<Server> {
    const config = { turbopack: { root: import.meta.dirname }, experimental: { cpus: 1 } };
    this.write("next.config.mjs", `export default ${JSON.stringify(config)};`);
    this.#nextBuild ??= this.run(process.execPath, NEXT, "build");
    await this.#nextBuild;
    const server = await this.#serve(
      process.execPath,
      NEXT,
      "start",
      "--hostname",
      "127.0.0.1",
      "--port",
      "0",
    );
    return { ...server, url: server.url + path };
  }

  /** @param outbound - the Cap'n Proto definition of the service that gets the worker's requests. */
  async workerd(input: string, compatibility: string, outbound: string): Promise<Server> {
    await build({ input: join(this.folder, input), output: { file: join(this.folder, "bundle.js") } });
    this.write(
      "config.capnp",
      `using Workerd = import "/workerd/workerd.capnp";
      const config :Workerd.Config = (
        sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "app")],
        services = [
          (name = "outbound", ${outbound}),
          (name = "app", worker = (${compatibility}, globalOutbound = "outbound", modules = [
            (name = "main.js", esModule = "import { handle } from './app.js'; export default { fetch: handle };"),
            (name = "app.js", esModule = embed "bundle.js")]))]);`,
    );
    const program: string = createRequire(import.meta.url)(join(MODULES, "workerd")).default;
    return this.#serve(program, "serve", "config.capnp", "--control-fd=1");
  }
}

export function denoCommand(...args: readonly string[]): [program: string, ...args: string[]] {
  return [findProgram("@deno", "deno"), "run", "--allow-net=localhost,127.0.0.1", ...args];
}
