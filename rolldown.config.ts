/** How the program is packed: few files, because a node loads its code in four threads, and each file takes its time. */

import { readFileSync } from "node:fs";
import { isAbsolute, join, sep } from "node:path";
import type { InputOptions, OutputOptions, Plugin } from "rolldown";

/** The program, the exports of the package, and the modules that threads and test nodes begin with. */
const ENTRIES = [
  "main",
  "client/index",
  "testing/index",
  "testing/child",
  "api/reference/manual-worker",
  "front-end/thread",
  "redis/scripting/worker",
  "store/snapshots/snapshot-worker",
  "store/state/flush-worker",
  "store/state/scan-worker",
  "store/state/state-worker",
];

/** Stands for `import.meta.url` of a module until it is known which file the module becomes a part of. */
const PLACE = /__placeOf\("([^"]+)"\)/g;

/** Modules find files by where they are themselves. They still find them when they are a part of another file. */
function keepPlaces(): Plugin {
  const source = join(import.meta.dirname, "src") + sep;
  return {
    name: "keep-places",
    transform(code, id) {
      if (!id.startsWith(source) || !code.includes("import.meta.url")) return null;
      const place = id.slice(source.length).replaceAll(sep, "/").replace(/\.ts$/, ".js");
      return { code: code.replaceAll("import.meta.url", `__placeOf("${place}")`) };
    },
    renderChunk(code, { fileName }) {
      const top = `./${"../".repeat(fileName.split("/").length - 1)}`;
      return code.replace(PLACE, `new globalThis.URL("${top}$1", import.meta.url).href`);
    },
  };
}

/** The node serves the script of the manual as it is. */
function copyDocsScript(): Plugin {
  const fileName = "api/reference/docs-script.js";
  return {
    name: "copy-docs-script",
    generateBundle() {
      this.emitFile({
        type: "asset",
        fileName,
        source: readFileSync(join(import.meta.dirname, "src", fileName)),
      });
    },
  };
}

const config: InputOptions & { readonly output: OutputOptions } = {
  input: Object.fromEntries(ENTRIES.map((entry) => [entry, `src/${entry}.ts`])),
  platform: "node",
  // What is installed beside the package stays there, and gets its own updates.
  external: (id) => !id.startsWith(".") && !isAbsolute(id),
  // Without this, a front-end thread would load the whole node for its first backup, and hold up requests meanwhile.
  treeshake: {
    moduleSideEffects: [{ test: /src[\\/](?:backup|node|store)[\\/]index\.ts$/, sideEffects: false }],
  },
  plugins: [keepPlaces(), copyDocsScript()],
  output: {
    dir: "dist",
    keepNames: true,
    chunkFileNames: "parts/[name]-[hash].js",
  },
};

export default config;
