/** Reads examples/kubernetes, and runs its shell commands with replacements for the programs that they call. */

import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseAllDocuments } from "yaml";

const FOLDER = fileURLToPath(new URL("../../../examples/kubernetes/", import.meta.url));

type Labels = Readonly<Record<string, string>>;

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels: Labels };
}

export interface Service extends Manifest {
  readonly spec: {
    readonly clusterIP?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly selector: Labels;
    readonly ports: readonly { readonly name: string; readonly port: number; readonly targetPort: string }[];
  };
}

export interface Secret extends Manifest {
  readonly stringData: Readonly<Record<string, string>>;
}

export interface ConfigMap extends Manifest {
  readonly data: Readonly<Record<string, string>>;
}

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string };
  };
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
  readonly periodSeconds: number;
  readonly failureThreshold: number;
}

interface Container {
  readonly image: string;
  readonly securityContext: Readonly<Record<string, unknown>>;
  readonly command: readonly string[];
  readonly args?: readonly string[];
  readonly env: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: readonly string[] } } };
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

export interface StatefulSet extends Manifest {
  readonly spec: {
    readonly serviceName: string;
    readonly replicas: number;
    readonly podManagementPolicy: string;
    readonly selector: { readonly matchLabels: Labels };
    readonly template: {
      readonly metadata: { readonly labels: Labels };
      readonly spec: {
        readonly enableServiceLinks: boolean;
        readonly securityContext: Readonly<Record<string, unknown>>;
        readonly terminationGracePeriodSeconds: number;
        readonly affinity: unknown;
        readonly containers: readonly Container[];
        readonly volumes: readonly {
          readonly name: string;
          readonly configMap?: { readonly name: string; readonly optional: boolean };
          readonly secret?: { readonly secretName: string; readonly defaultMode: number };
        }[];
      };
    };
    readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string } }[];
  };
}

function textOf(file: string): string {
  return readFileSync(join(FOLDER, file), "utf8");
}

/** Every object of a file. @throws {Error} if one cannot be parsed, or the YAML parser reports a warning. */
export function manifestsOf(file: string): readonly Manifest[] {
  return parseAllDocuments(textOf(file)).map((document) => {
    const [problem] = [...document.errors, ...document.warnings];
    if (problem !== undefined) throw problem;
    return document.toJS() as Manifest;
  });
}

/** Expands variables as Kubernetes does. Unknown ones stay as they are written. */
export function expand(text: string, known: Readonly<Record<string, string>>): string {
  return text.replace(/\$\(([^)]*)\)/g, (all, name: string) => known[name] ?? all);
}

/** The directory in which the pods mount the Secret. */
export const SECRETS_MOUNT = "/secrets";

/**
 * Makes the keys of a Secret appear as files in a directory. Like the kubelet, it switches all files at once by replacing
 * the symbolic link `..data`, and then adds and removes the links of the keys.
 */
export function mountSecret(directory: string, data: Readonly<Record<string, string>>): void {
  mkdirSync(directory, { recursive: true });
  const version = mkdtempSync(join(directory, "..version-"));
  for (const [key, value] of Object.entries(data)) writeFileSync(join(version, key), value);
  symlinkSync(version, join(directory, "..next"));
  renameSync(join(directory, "..next"), join(directory, "..data"));
  const linked = readdirSync(directory).filter((name) => !name.startsWith(".."));
  for (const key of linked) if (!(key in data)) unlinkSync(join(directory, key));
  for (const key of Object.keys(data))
    if (!linked.includes(key)) symlinkSync(join("..data", key), join(directory, key));
}

export interface ShellRun {
  readonly exitCode: number | null;
  readonly error: string;
  /** The called commands with their arguments. */
  readonly calls: readonly (readonly string[])[];
}

export interface ShellOptions {
  readonly environment?: Readonly<Record<string, string>>;
  /** The exit codes of each command, in the order of its calls. 0 for all further calls. */
  readonly answers?: Readonly<Record<string, readonly number[]>>;
  /** Files for the folder that replaces `/ids`. */
  readonly ids?: Readonly<Record<string, string>>;
}

/** Runs shell commands in a real shell. It has only `cat` and replacements for `node`, `sleep` and `kubectl`. */
export function runShell(command: readonly string[], options: ShellOptions = {}): ShellRun {
  const { environment = {}, answers = {}, ids = {} } = options;
  const directory = mkdtempSync(join(tmpdir(), "raftally-shell-"));
  try {
    const bin = join(directory, "bin");
    for (const folder of [bin, join(directory, "ids")]) mkdirSync(folder);
    for (const name of ["node", "sleep", "kubectl"]) {
      const codes = (answers[name] ?? []).map((code, at) => `[ "$n" = ${at} ] && exit ${code}`);
      const lines = [
        "#!/bin/sh",
        `n=$(/bin/cat "${directory}/${name}.n" 2>/dev/null || echo 0)`,
        `echo $((n + 1)) > "${directory}/${name}.n"`,
        `printf '%s\\0' "${name}" "$@" >> "${directory}/calls"`,
        `printf '\\1' >> "${directory}/calls"`,
        ...codes,
        "exit 0",
      ];
      writeFileSync(join(bin, name), `${lines.join("\n")}\n`, { mode: 0o755 });
    }
    writeFileSync(join(bin, "cat"), '#!/bin/sh\nexec /bin/cat "$@"\n', { mode: 0o755 });
    for (const [name, text] of Object.entries(ids)) writeFileSync(join(directory, "ids", name), text);
    writeFileSync(join(directory, "calls"), "");
    const [shell = "", ...rest] = command.map((word) => word.replaceAll("/ids/", `${directory}/ids/`));
    const { status, stderr } = spawnSync(shell, rest, {
      env: { ...environment, PATH: bin },
      encoding: "utf8",
    });
    const calls = readFileSync(join(directory, "calls"), "utf8").split("\u0001").slice(0, -1);
    return { exitCode: status, error: stderr, calls: calls.map((call) => call.split("\0").slice(0, -1)) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}
