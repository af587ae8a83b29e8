/**
 * Shared by the tests of one file: a Chromium, a real cluster, and a cluster of recorded statuses. Each starts when it
 * is first needed.
 */

import type { Browser } from "playwright-core";
import type { TestContext } from "vitest";
import { LocalCluster } from "../../chaos/index.ts";
import { type Capability, requires } from "../support/capability.ts";
import { launch } from "../support/chromium.ts";
import { open, type PageOptions, type Watched } from "./browser.ts";
import { FakeCluster } from "./fake-cluster.ts";

/** Starts a cluster as `npm start` does in a clone, so that the page shows commands that work there. */
export function npmStart(): Promise<LocalCluster> {
  return LocalCluster.start({ env: { npm_command: "run-script" } }, "--chaos");
}

export class Stage {
  #browser: Browser | undefined;
  #real: LocalCluster | undefined;
  readonly #recorded = new Map<number, FakeCluster>();
  readonly #pages: Watched[] = [];

  /** The real cluster. Skips the test if Chromium or anything else that is named is missing. */
  async real(context: Pick<TestContext, "skip">, ...needed: readonly Capability[]): Promise<LocalCluster> {
    await this.begin(context, needed);
    this.#real ??= await npmStart();
    return this.#real;
  }

  /** The recorded cluster, with all nodes healthy. Skips like {@link real}. */
  async recorded(
    context: Pick<TestContext, "skip">,
    count: number,
    ...needed: readonly Capability[]
  ): Promise<FakeCluster> {
    await this.begin(context, needed);
    const kept = this.#recorded.get(count) ?? (await FakeCluster.start(count));
    this.#recorded.set(count, kept);
    await kept.heal();
    return kept;
  }

  /** Starts only the browser, for a test that brings its own cluster. Skips like {@link real}. */
  async begin(context: Pick<TestContext, "skip">, needed: readonly Capability[] = []): Promise<void> {
    requires(context, ...(this.#browser === undefined ? (["chromium"] as const) : []), ...needed);
    this.#browser ??= await launch();
  }

  /** Opens a new page, which {@link closePages} closes. */
  async open(url: string, options: PageOptions = {}): Promise<Watched> {
    if (this.#browser === undefined) throw new Error("the stage has not begun");
    const watched = await open(this.#browser, url, options);
    this.#pages.push(watched);
    return watched;
  }

  /** Call this after each test. */
  async closePages(): Promise<void> {
    await Promise.all(this.#pages.splice(0).map(({ context }) => context.close()));
  }

  /** Call this after all tests. */
  async close(): Promise<void> {
    await this.closePages();
    await this.#browser?.close();
    await Promise.all([...this.#recorded.values()].map((cluster) => cluster.close()));
    await this.#real?.stop();
  }
}
