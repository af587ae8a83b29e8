/**
 * Builds the unchanged Dockerfile with buildah. No image registry is needed: the base image is a stand-in, made from
 * this machine's apt source, the project's Node.js and the npm that runs this test.
 */

import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { getCACertificates } from "node:tls";
import { readCompose } from "../../cli/compose.ts";
import { onlyText, parseDockerfile } from "../../cli/dockerfile.ts";
import { buildah, run } from "./programs.ts";

const ROOT = join(import.meta.dirname, "../../..");

/** Installs a minimal system of this machine's distribution. Without an HTTP source, debootstrap uses its default. */
async function bootstrap(root: string): Promise<void> {
  const release = await run(["sh", "-c", '. /etc/os-release && echo "$VERSION_CODENAME"']);
  const filter = [`Release: ${release}`, "Component: main"];
  const sources = await run([
    "apt-get",
    "indextargets",
    "--no-release-info",
    "--format",
    "$(REPO_URI)",
    ...filter,
  ]);
  const mirror = sources.split("\n").filter((uri) => uri.startsWith("http"));
  // Node.js is linked with libatomic, which the official image also has.
  await run([
    "debootstrap",
    "--variant=minbase",
    "--include=libatomic1",
    release,
    root,
    ...mirror.slice(0, 1),
  ]);
  rmSync(join(root, "var/cache/apt"), { recursive: true });
}

/** Adds what the official image adds to Debian: Node.js and npm in /usr/local, and the user "node". */
async function installNode(root: string): Promise<void> {
  const local = join(root, "usr/local");
  const npm = process.env["npm_execpath"];
  if (npm === undefined || !existsSync(npm)) throw new Error("start this test with `npm run containers`");
  cpSync(process.execPath, join(local, "bin/node"));
  cpSync(dirname(dirname(npm)), join(local, "lib/node_modules/npm"), { recursive: true, dereference: true });
  symlinkSync("../lib/node_modules/npm/bin/npm-cli.js", join(local, "bin/npm"));
  await run(["chroot", root, "useradd", "--uid", "1000", "--user-group", "--create-home", "node"]);

  // npm uses this machine's registry, and trusts the same certificate authorities.
  const registry = await run(["npm", "config", "get", "registry"]);
  mkdirSync(join(local, "etc"), { recursive: true });
  writeFileSync(join(local, "etc/ca.pem"), getCACertificates().join("\n"));
  writeFileSync(
    join(local, "etc/npmrc"),
    `registry=${registry}\ncafile=/usr/local/etc/ca.pem\naudit=false\n`,
  );
}

async function buildStandIn(name: string): Promise<void> {
  const root = join(tmpdir(), "base");
  await bootstrap(root);
  await installNode(root);
  const container = await buildah("from", "scratch");
  await buildah("add", container, root, "/");
  await buildah(
    "config",
    "--env",
    "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    container,
  );
  await buildah("commit", "--rm", "--format", "docker", container, name);
  rmSync(root, { recursive: true });
}

// A cache still holds the containers of the previous run.
await buildah("rm", "--all");

const base = onlyText(parseDockerfile(readFileSync(join(ROOT, "Dockerfile"), "utf8")).at(-1) ?? [], "FROM");
const images = await buildah("images", "--format", "{{.Name}}:{{.Tag}}");
if (!images.split("\n").includes(`localhost/${base}`)) {
  console.log(`Building a stand-in for ${base}`);
  await buildStandIn(`localhost/${base}`);
}

const { build, image } = readCompose().services["secret"] ?? {};
if (build === undefined || image === undefined) throw new Error("the service secret builds no image");
console.log(`Building the image ${image}`);
// The OCI format has no health check.
const flags = ["--isolation", "chroot", "--format", "docker", "--pull-never", "--layers"];
await buildah("bud", ...flags, "--tag", image, join(ROOT, build));
