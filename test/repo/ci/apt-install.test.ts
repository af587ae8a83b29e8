/** scripts/apt-install, on a temporary root and with a stand-in for apt-get. */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, it } from "vitest";
import { ROOT } from "../../support/build-once.ts";

/** Prints its last argument, the exit code of the policy, and the presets. */
const APT_GET = `#!/bin/sh
[ "$1" = update ] && exit 0
for last; do :; done
"$DPKG_ROOT/usr/sbin/policy-rc.d"
echo "$last $? $(cat "$DPKG_ROOT"/run/systemd/system-preset/*)"
[ "$last" != missing ] || exit 100
`;

let root = "";
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "raftally-apt-"));
  mkdirSync(join(root, "usr/sbin"), { recursive: true });
  writeFileSync(join(root, "apt-get"), APT_GET, { mode: 0o755 });
  return () => rmSync(root, { recursive: true });
});

function install(name: string) {
  const env = { DPKG_ROOT: root, PATH: `${root}:/usr/bin:/bin` };
  const { status, stdout } = spawnSync(join(ROOT, "scripts/apt-install"), [name], { env, encoding: "utf8" });
  const left = ["usr/sbin", "run/systemd/system-preset"].flatMap((folder) => readdirSync(join(root, folder)));
  return { status, stdout, left };
}

it.each([
  { name: "nginx", status: 0 },
  { name: "missing", status: 100 },
])("forbids starting and enabling services only until apt-get exits with $status", ({ name, status }) => {
  expect(install(name)).toEqual({ status, stdout: `${name} 101 disable *\n`, left: [] });
});

it("uses and keeps an existing policy-rc.d", () => {
  const [path, policy] = [join(root, "usr/sbin/policy-rc.d"), "#!/bin/sh\nexit 104\n"];
  writeFileSync(path, policy, { mode: 0o755 });
  expect(install("nginx")).toEqual({ status: 0, stdout: "nginx 104 disable *\n", left: ["policy-rc.d"] });
  expect(readFileSync(path, "utf8")).toBe(policy);
});
