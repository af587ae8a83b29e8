/** Finds the commands that install the programs and libraries that tests need (see test/support/capability.ts). */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { CONTAINERS, type Job } from "./jobs.ts";

/** Debian packages, each named like its command, or as COMMAND:PACKAGE. */
const PROGRAMS = [
  "strace",
  "busybox",
  "systemd-analyze:systemd",
  "script:bsdutils",
  "curl",
  "wrk",
  "gcc",
  "jq",
  "nginx",
  "haproxy",
  "caddy",
  "nutcracker",
  "nft:nftables",
  "ip:iproute2",
  "faketime",
  "chromium",
  "promtool:prometheus",
  "redis-server",
  "redis-cli:redis-tools",
  "php:php-cli",
  "ruby",
];
const CONTAINER_PROGRAMS = ["buildah", "debootstrap"];
const LANGUAGE_PROGRAMS = ["go:golang-go", "javac:default-jdk-headless"];
/** Debian packages without a command. */
const LIBRARIES = [
  "libnginx-mod-stream",
  "python3-redis",
  "python3-limits",
  "python3-django-redis",
  "ruby-redis",
  "ruby-rack-attack",
  "php-curl",
  "php-redis",
  "python3-djangorestframework",
  "php-illuminate-redis",
  "php-symfony-cache",
  "php-symfony-rate-limiter",
];

const PYTHON_TOOLS =
  "-c conda-forge httpx fastapi-core uvicorn websockets gunicorn flask django pytest hatchling python-build pip " +
  "gevent freezegun djangorestframework django-ninja flask-cors django-cors-headers requests";
/** A new release of a linter must not fail an unchanged commit. */
const PYTHON_LINTERS = "mypy=1.20 ruff=0.16";

function hasCommand(name: string): boolean {
  return spawnSync("sh", ["-c", `command -v ${name}`]).status === 0;
}

function apt(programs: readonly string[]): readonly Job[] {
  const missing = [
    ...programs.flatMap((entry) => {
      const [command = "", name = command] = entry.split(":");
      return hasCommand(command) ? [] : [name];
    }),
    ...LIBRARIES.filter((name) => !existsSync(`/var/lib/dpkg/info/${name}.list`)),
  ].join(" ");
  if (missing === "") return [];
  if (process.getuid?.() !== 0 || !hasCommand("apt-get")) {
    console.log(`Not root on Debian, so not installing: ${missing}. Tests that need them are skipped.`);
    return [];
  }
  return [`scripts/apt-install ${missing}`];
}

function npm(folder: string): readonly Job[] {
  return [`npm ci --prefix ${folder} --no-fund --no-audit --loglevel error`];
}

function conda(name: string, packages: string): readonly Job[] {
  return hasCommand("micromamba") ? [`micromamba create -q -y -p "$PWD/.build/${name}" ${packages}`] : [];
}

export function listInstalls(jobs: readonly Job[]): readonly Job[] {
  const has = (prefix: string): boolean => jobs.some((job) => job.startsWith(prefix));
  const hasLimiters = has("test/redis/limiter-clients.") || has("test/redis/resending-clients.");
  return [
    apt([
      ...PROGRAMS,
      ...(has(CONTAINERS) ? CONTAINER_PROGRAMS : []),
      ...(has("test/repo/docs/count-languages.") ? LANGUAGE_PROGRAMS : []),
    ]),
    has("test/api/reference/generated-client.") ? npm("test/api/generator") : [],
    has("test/e2e/oldest-node.") ? npm("test/e2e/oldest-node") : [],
    has("test/client/runtimes.") || has("test/client/dispatcher.long.") ? npm("test/client/runtimes") : [],
    has("test/repo/examples/gateways.") ? conda("traefik", "-c conda-forge traefik=3.7") : [],
    ["fastapi.slow", "python-package", "load-balancer.long"].some((name) =>
      has(`test/repo/examples/${name}.`),
    )
      ? conda("oldest-python", `${PYTHON_TOOLS} ${PYTHON_LINTERS} python=3.10 fastapi-core=0.118`)
      : [],
    has("test/repo/examples/fastapi.long.") ? conda("recent-python", `${PYTHON_TOOLS} python=3.14`) : [],
    hasLimiters ? npm("test/redis/limiters") : [],
    hasLimiters ? conda("conda", "-f test/redis/limiters/environment.yml") : [],
    hasLimiters ? conda("litellm", "-f test/redis/limiters/litellm.yml") : [],
  ].flat();
}
