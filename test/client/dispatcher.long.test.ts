/** The packed client avoids `fetch` only while nobody expects to see its calls there, with each version of undici. */

import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { requires } from "../support/capability.ts";
import { Authority } from "../support/certificates.ts";
import { type Asked, counted, fakeNode } from "./fake-node.ts";
import { Project } from "./runtimes/launch.ts";

let project: Promise<Project> | undefined;

it.for([6, 7, 8])(
  "the client sends through undici's dispatcher, but through fetch if the program has replaced or intercepted fetch (undici %i)",
  async (undici, context) => {
    requires(context, "runtimes");
    const transports: Record<string, string> = {};
    const note = ({ path, headers }: Pick<Asked, "path" | "headers">): void => {
      transports[path.split("/")[3] ?? ""] = headers["sec-fetch-mode"] ? "fetch" : "dispatch";
    };
    const node = await fakeNode(counted("1"));
    const authority = new Authority();
    const secure = createServer(authority.issue({}), ({ url: path = "", headers }, response) => {
      note({ path, headers });
      counted("1")({} as Asked, response);
    });
    onTestFinished(() => void secure.close());
    await once(secure.listen(0, "127.0.0.1"), "listening");
    const secureUrl = `https://localhost:${(secure.address() as AddressInfo).port}`;

    project ??= Project.create([]);
    (await project).linkUndici(undici);
    const printed = await (await project).run(
      process.execPath,
      "dispatcher.mjs",
      node.url,
      secureUrl,
      authority.cert,
    );

    // The fetch of Node.js ignores the global dispatcher of undici 6, and with it that version's interceptors and mocks.
    const isIgnored = undici === 6;
    node.asked.forEach(note);
    expect(transports).toEqual({
      standard: "dispatch",
      token: "dispatch",
      ca: "dispatch",
      imported: "dispatch",
      "own-agent": "dispatch",
      "replaced-before": "fetch",
      "replaced-after": "fetch",
      "proxy-of-fetch": "fetch",
      interceptor: "fetch",
      ...(isIgnored && { mocked: "fetch" }),
    });
    expect(node.asked.find(({ path }) => path.includes("token"))?.headers.authorization).toBe(
      "Bearer secret",
    );
    expect(JSON.parse(printed)).toEqual({
      "replaced before the import": true,
      "replaced after the import": true,
      ...(isIgnored ? { mocked: 1 } : { interceptor: true, mocked: 42 }),
    });
  },
);
