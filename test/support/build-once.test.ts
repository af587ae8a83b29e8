import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { buildOnce, ROOT } from "./build-once.ts";

function newBuild() {
  const name = `build-once-${randomUUID()}`;
  const folder = join(ROOT, ".build", name);
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const build = (text: string) => {
    const built = buildOnce(name, (content) => writeFileSync(join(content, "file"), text));
    return readFileSync(join(built, "file"), "utf8");
  };
  return { folder, build };
}

describe("a folder that test runs share", () => {
  it("is filled only once", () => {
    const { build } = newBuild();
    expect([build("first"), build("second")]).toEqual(["first", "first"]);
  });

  it("is filled again after `git clean` has left only its link to the packages", () => {
    const { folder, build } = newBuild();
    mkdirSync(folder, { recursive: true });
    symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
    expect(build("again")).toBe("again");
  });
});
