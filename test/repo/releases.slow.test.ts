import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../support/build-once.ts";
import { requires } from "../support/capability.ts";
import { RELEASE_0_3, RELEASES, releasesSince } from "../support/released.ts";

it("the list of releases for compatibility tests includes every earlier version in the changelog", () => {
  const changelog = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8");
  // The newest section is the version of this clone, whose release commit does not exist yet.
  const earlier = changelog.slice(changelog.indexOf("\n## ") + 2);
  const versions = [...earlier.matchAll(/^## (\d+\.\d+\.\d+(?:-rc\.\d+)?) /gm)].map(([, version]) => version);
  expect(versions).toContain("0.1.0");
  expect(RELEASES.map(({ version }) => version)).toEqual(expect.arrayContaining(versions));
});

// The package.json of release 0.2.0 says 0.1.0.
it.for(releasesSince(RELEASE_0_3))(
  "the commit listed for release $version has that package version and the listed cluster version",
  (release, context) => {
    requires(context, "history");
    const git = (...args: string[]): string => execFileSync("git", args, { cwd: ROOT, encoding: "utf8" });
    expect(JSON.parse(git("show", `${release.commit}:package.json`))).toMatchObject({
      version: release.version,
    });
    const declaration = git("grep", "-h", "const NEWEST_VERSION", release.commit, "--", "src");
    expect(declaration).toContain(`= ${release.clusterVersion};`);
  },
);
