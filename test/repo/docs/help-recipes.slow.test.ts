/** Runs the shell recipes that the help of `get` and `incr` prints, with `set -e` and `pipefail`. */

import { expect, it } from "vitest";
import { requires } from "../../support/capability.ts";
import { Scene } from "./scene.ts";

it.for([
  { command: "get", key: "visits", without: "0", withFive: "5" },
  { command: "incr", key: "stock:apples", without: "sold out", withFive: "3" },
])(
  "the recipe in the help of $command prints the value, or $without without a counter, and fails in an outage",
  { timeout: 120_000 },
  async ({ command, key, without, withFive }, context) => {
    requires(context, "jq");
    const scene = await Scene.open(1);
    const help = await scene.shell(`raftally ${command} --help`);
    const recipe = /\{ raftally .*\n.*/.exec(help.out)?.[0] ?? "";

    expect(await scene.shell(recipe)).toMatchObject({ exitCode: 0, all: `${without}\n` });
    await scene.shell(`raftally set ${key} 5`);
    expect(await scene.shell(recipe)).toMatchObject({ exitCode: 0, all: `${withFive}\n` });

    // The scene has reserved this port for a second node, which is not running.
    const outage = await scene.shell(
      `export RAFTALLY_URL=http://127.0.0.1:4001 RAFTALLY_TIMEOUT=2s\n${recipe}`,
    );
    expect(outage).toMatchObject({ exitCode: 5, out: "" });
    expect(JSON.parse(outage.error)).toHaveProperty("code");

    const killed = await scene.shell(recipe.replace("raftally", "false"));
    expect(killed).toMatchObject({ exitCode: 5, out: "" });
  },
);
