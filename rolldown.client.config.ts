/**
 * Builds the package `raftally-client` in .build/raftally-client. `npm run pack:client` then adds the type declarations
 * (tsconfig.client.json) and packs the folder.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { OutputOptions, Plugin, RolldownOptions } from "rolldown";

const OUTPUT: OutputOptions = {
  dir: ".build/raftally-client",
  // Editors show the documentation from the type declarations.
  comments: { jsdoc: false },
};

function read(path: string): string {
  return readFileSync(join(import.meta.dirname, path), "utf8");
}

function manifest(): object {
  // The release workflow sets `repository`.
  const root = JSON.parse(read("package.json")) as Record<string, unknown>;
  const { version, keywords, license, repository } = root;
  return {
    name: "raftally-client",
    version,
    description: "The client for Raftally, a replicated counter service. For Node.js and browsers.",
    keywords,
    license,
    repository,
    // This makes the declarations CommonJS, which both kinds of module can import.
    type: "commonjs",
    engines: { node: ">=26" },
    sideEffects: false,
    // The public declarations do not import these.
    files: [
      "index.*",
      "types",
      "!types/client/{admin/{access,operations},encoding/{arguments,endpoints}}.d.ts",
    ],
    main: "./index.cjs",
    types: "./types/client/index.d.ts",
    exports: {
      ".": {
        import: { types: "./index.d.mts", default: "./index.mjs" },
        // Where `require` can load an ES module, a program gets one copy of the error classes, so `instanceof` works.
        require: { types: "./types/client/index.d.ts", "module-sync": "./index.mjs", default: "./index.cjs" },
      },
      "./package.json": "./package.json",
    },
    // Only the option `ca` loads undici.
    peerDependencies: { undici: ">=5" },
    peerDependenciesMeta: { undici: { optional: true } },
  };
}

function packageFiles(): Plugin {
  return {
    name: "package-files",
    generateBundle() {
      const files = {
        "package.json": `${JSON.stringify(manifest(), undefined, 2)}\n`,
        "index.d.mts": 'export * from "./types/client/index.js";\n',
        "README.md": read("src/client/README.md"),
        LICENSE: read("LICENSE"),
      };
      for (const [fileName, source] of Object.entries(files))
        this.emitFile({ type: "asset", fileName, source });
    },
  };
}

const config: RolldownOptions = {
  input: "src/client/index.ts",
  platform: "neutral",
  transform: { target: "es2022" },
  // Leaves out the modules of src/base that the client does not use.
  treeshake: { moduleSideEffects: false },
  output: [
    { ...OUTPUT, format: "esm", entryFileNames: "index.mjs", cleanDir: true, plugins: [packageFiles()] },
    { ...OUTPUT, format: "cjs", entryFileNames: "index.cjs" },
  ],
};

export default config;
