import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { acceptedSecrets, watchSecrets } from "../../../src/cli/serve/secrets.ts";
import { COMPOSE_SECRET } from "../../../src/cli/shared/index.ts";
import { until } from "../../support/until.ts";

const OLD = "the-secret-of-today";
const NEW = "the-secret-of-tomorrow";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "raftally-secrets-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

describe("the accepted cluster secrets", () => {
  it("include the old and the new secret during a rotation, and only the new secret once the next-secret setting is removed", () => {
    const both = acceptedSecrets([OLD], OLD, NEW);
    expect(both).toEqual([OLD, NEW]);
    expect(acceptedSecrets(both, NEW, NEW)).toEqual([NEW, OLD]);
    expect(acceptedSecrets([NEW, OLD], NEW, undefined)).toEqual([NEW]);
  });

  it("are reloaded from their files during a rotation, and stay unchanged while a file is invalid", async () => {
    const file = (name: string): string => join(directory, name);
    writeFileSync(file("secret"), `${OLD}\n`);
    const problems: string[] = [];
    const changes: (readonly string[])[] = [];
    const stopping = new AbortController();
    onTestFinished(() => stopping.abort());
    const secrets = watchSecrets(
      { secret: undefined, secretFile: file("secret"), nextSecretFile: file("next") },
      {
        current: [OLD],
        everyMs: 2,
        signal: stopping.signal,
        onChange: (counted) => changes.push(counted),
        onProblem: (sentence) => problems.push(sentence),
      },
    );
    writeFileSync(file("next"), `${NEW}\n`);
    await until(() => secrets().length === 2, "the next one is accepted as well");
    writeFileSync(file("secret"), "short");
    await until(() => problems.length === 1, "a secret that is too short is noticed");
    expect(problems[0]).toBeMessage("short secret", 16, 5);
    expect(secrets()).toEqual([OLD, NEW]);
    writeFileSync(file("secret"), NEW);
    await until(() => secrets()[0] === NEW, "the next one is used");
    expect(secrets()).toEqual([NEW, OLD]);
    rmSync(file("next"));
    await until(() => secrets().length === 1, "the old one has gone");
    for (const [at, name] of ["next", "secret"].entries()) {
      writeFileSync(file(name), COMPOSE_SECRET);
      await until(() => problems.length === at + 2, "the published secret is noticed");
    }
    expect(problems.slice(1)).toEqual([
      expect.toBeMessage("published next secret"),
      expect.toBeMessage("published secret"),
    ]);
    expect(changes).toEqual([[OLD, NEW], [NEW, OLD], [NEW]]);
  });
});
