import { cpSync } from "node:fs";
import { expect, it } from "vitest";
import { checkStoredAccess } from "../../../src/cli/serve/open-upgrade.ts";
import { newDirectory } from "../../store/sparse-node.ts";

it.for([
  { release: "2.0.0", hasSecret: true, beyondLoopback: false, refusal: "upgrade locks out everybody" },
  { release: "2.0.0", hasSecret: false, beyondLoopback: true, refusal: undefined },
  { release: "1.1.0", hasSecret: true, beyondLoopback: true, refusal: "upgrade locks out everybody" },
  { release: "1.1.0", hasSecret: false, beyondLoopback: true, refusal: "upgrade locks out other machines" },
  { release: "1.1.0", hasSecret: false, beyondLoopback: false, refusal: undefined },
])(
  "open data of $release is refused only if the default locks clients out (secret: $hasSecret, beyond loopback: $beyondLoopback)",
  async ({ release, refusal, ...node }) => {
    const directory = newDirectory();
    cpSync(new URL(`../../fixtures/data-v${release}/n1`, import.meta.url), directory, { recursive: true });
    const checked = checkStoredAccess(directory, node);
    if (refusal === undefined) await expect(checked).resolves.toBeUndefined();
    else
      await expect(checked).rejects.toMatchObject({
        name: "StartRefusal",
        message: expect.toBeMessage(refusal),
      });
  },
);
