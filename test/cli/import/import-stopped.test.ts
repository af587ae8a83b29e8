/** Ctrl-C during an import. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { startProgram } from "../../../chaos/index.ts";
import { createApi, serveApi } from "../../../src/api/index.ts";
import { MemoryService } from "../../api/kits/memory-service.ts";
import { temporaryDirectory } from "../../store/real-log.ts";

it("Ctrl-C during an import prints how to resume, and the process dies of SIGINT", async () => {
  const directory = temporaryDirectory();
  const service = new MemoryService();
  const server = await serveApi(createApi(service, { onFatal: (error) => expect.fail(String(error)) }), {
    host: "127.0.0.1",
    port: 0,
  });
  const url = `http://127.0.0.1:${server.port}`;
  service.about = { apiUrl: url, leader: { id: service.id, url } };
  try {
    const file = join(directory.path, "counts.csv");
    writeFileSync(file, "key,value\na,1\n");
    const begun = new Promise<void>((resolve) => {
      service.write = () => {
        resolve();
        return new Promise(() => undefined);
      };
    });
    const program = startProgram(["import", file, "--yes", "--url", url]);
    await program.whileRunning(begun);
    program.child.kill("SIGINT");
    const { signal, error } = await program.ended;
    expect(signal).toBe("SIGINT");
    expect(error.trimEnd().split("\n").at(-1)).toBeMessage("stopped by a signal");
  } finally {
    await server.close(0);
    directory.remove();
  }
});
