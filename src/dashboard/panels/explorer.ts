/**
 * Lists the counters in one of three ways: as a tree with sums, sorted by value, or filtered by a pattern. Values
 * update live, and each counter can be incremented.
 */

import { visible } from "../../base/index.ts";
import type { RaftallyClient } from "../../client/index.ts";
import { h, setAttribute, setCssVariables, setText, updateKeyedChildren } from "../dom.ts";
import { formatInteger, formatTimeSpan } from "../format.ts";
import { isDenied } from "../live/access.ts";
import { keepWatching } from "../live/watcher.ts";
import { rankUrls, type Writer } from "../live/writer.ts";
import { type Level, type TreeRow, toSearchPattern, treeRows } from "../model/tree.ts";
import type { ClusterStore } from "../store.ts";
import { saveButton } from "./csv-export.ts";

/** While counters change, the list and its sums are reloaded at most once in this many ms. */
const REFRESH_MS = 2_000;
const ROWS_MAX = 50;
/** The maximum number of counter values from the watch stream that are kept between two reloads of the list. */
const LIVE_MAX = 2_000;
const READ_TIMEOUT_MS = 4_000;

type Mode = "tree" | "top";

/** @param choose - shows a counter in the main counter panel. */
export function mountExplorer(
  root: HTMLElement,
  {
    store,
    writer,
    choose,
  }: { readonly store: ClusterStore; readonly writer: Writer; readonly choose: (key: string) => void },
): () => void {
  const explorer = new Explorer(root, { writer, choose, watch, mayWatch });
  // A browser opens at most six connections to one address, for all tabs together. If one address serves the whole
  // cluster, a third stream per tab would leave two tabs with no connection for their requests.
  function mayWatch(): boolean {
    const view = store.get();
    return view.nodes.length === 1 || rankUrls(view, "follower").length > 1;
  }
  function watch(prefix: string): () => void {
    return keepWatching(
      { store, writer, prefer: "follower" },
      { prefix },
      {
        event: (event) => {
          if (event.kind === "change") explorer.change(event.key, event.deleted ? undefined : event.value);
          else explorer.scheduleRead();
        },
        state: () => undefined,
        denied: () => undefined,
      },
    );
  }
  const observer = new IntersectionObserver((entries) => {
    if (entries.at(-1)?.isIntersecting === true) explorer.wake();
    else explorer.sleep();
  });
  observer.observe(root);
  return () => {
    observer.disconnect();
    explorer.sleep();
  };
}

interface ExplorerParts {
  readonly writer: Writer;
  readonly choose: (key: string) => void;
  /** Watches the counters with this key prefix, until the returned function is called. */
  readonly watch: (prefix: string) => () => void;
  /** Whether the page can spare a connection for a watch. Otherwise the panel polls. */
  readonly mayWatch: () => boolean;
}

class Explorer {
  readonly #writer: Writer;
  readonly #choose: (key: string) => void;
  readonly #watch: (prefix: string) => () => void;
  readonly #mayWatch: () => boolean;
  #stopWatch: (() => void) | undefined;
  /** The key prefixes that the page may read. */
  #roots: readonly string[] = [""];
  readonly #body: HTMLElement = h("tbody");
  readonly #empty: HTMLElement = h("p", { class: "faint" });
  readonly #total: HTMLElement = h("p", { class: "faint" });
  readonly #search: HTMLInputElement;
  readonly #modes: ReadonlyMap<Mode, HTMLButtonElement>;
  #mode: Mode = "tree";
  readonly #levels = new Map<string, Level>();
  readonly #open = new Set<string>();
  readonly #live = new Map<string, bigint>();
  #flat: Level = { groups: [], more: false };
  #awake = false;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #countdownTimer: ReturnType<typeof setTimeout> | undefined;
  #frame = 0;
  /** The sequence number of the latest request. Responses to earlier requests are ignored. */
  #requestNumber = 0;
  #problem = "";

  constructor(root: HTMLElement, { writer, choose, watch, mayWatch }: ExplorerParts) {
    this.#writer = writer;
    this.#choose = choose;
    this.#watch = watch;
    this.#mayWatch = mayWatch;
    this.#search = h("input", {
      class: "field",
      type: "search",
      placeholder: "Search: acme, items:*, visits:2026-1[0-2]-*",
      "aria-label": "Search counters; * and ? and [ ] are wildcards",
      spellcheck: "false",
      autocomplete: "off",
      oninput: () => this.scheduleRead(150),
    });
    const button = (mode: Mode, text: string): HTMLButtonElement =>
      h(
        "button",
        {
          class: "button quiet small",
          type: "button",
          "aria-pressed": String(mode === this.#mode),
          onclick: () => this.#setMode(mode),
        },
        text,
      );
    this.#modes = new Map([
      ["tree", button("tree", "Tree")],
      ["top", button("top", "Largest")],
    ]);
    const heading = document.getElementById("explorer-heading");
    heading?.after(
      this.#total,
      h("div", { class: "chips", role: "group", "aria-label": "Order" }, ...this.#modes.values()),
    );
    const table = h(
      "table",
      { class: "explorer" },
      h("caption", { class: "sr" }, "Counters"),
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          h("th", { scope: "col" }, "Key"),
          h("th", { scope: "col", class: "number" }, "Counters"),
          h("th", { scope: "col", class: "number" }, "Value or sum"),
          h("th", { scope: "col" }, h("span", { class: "sr" }, "Count")),
        ),
      ),
      this.#body,
    );
    root.append(
      this.#search,
      h(
        "div",
        {
          class: "scroll explorer-scroll",
          tabindex: 0,
          role: "group",
          "aria-labelledby": "explorer-heading",
        },
        table,
      ),
      this.#empty,
      saveButton(() => ({
        client: this.#writer.client("follower"),
        prefixes: this.#roots,
        options: this.#searchOptions,
        isByValue: this.#mode === "top",
      })),
    );
  }

  wake(): void {
    if (this.#awake) return;
    this.#awake = true;
    this.scheduleRead(0);
  }

  sleep(): void {
    this.#awake = false;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    clearTimeout(this.#countdownTimer);
    // Close the watch while the panel is off screen. A watch puts load on the node, and uses one of the browser's few
    // connections.
    this.#stopWatch?.();
    this.#stopWatch = undefined;
  }

  /**
   * Records a change to a counter. The counter's new value is shown immediately, and the group sums are reloaded later.
   */
  change(key: string, value: bigint | undefined): void {
    if (value === undefined) this.#live.delete(key);
    else this.#live.set(key, value);
    if (this.#live.size > LIVE_MAX) {
      for (const oldest of this.#live.keys()) {
        this.#live.delete(oldest);
        break;
      }
    }
    this.#scheduleDraw();
    if (this.#timer === undefined) this.scheduleRead(REFRESH_MS);
  }

  scheduleRead(ms: number = 0): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      if (this.#awake) void this.#read();
    }, ms);
  }

  #setMode(mode: Mode): void {
    this.#mode = mode;
    for (const [name, button] of this.#modes) button.setAttribute("aria-pressed", String(name === mode));
    this.scheduleRead();
  }

  get #text(): string {
    return this.#search.value.trim();
  }

  get #searchOptions(): { readonly match?: string } {
    return this.#text === "" ? {} : { match: toSearchPattern(this.#text) };
  }

  async #read(): Promise<void> {
    const request = ++this.#requestNumber;
    const client = this.#writer.client("follower");
    try {
      if (this.#text !== "" || this.#mode === "top") await this.#readFlat(client, request);
      else await this.#readTree(client, request);
      if (request === this.#requestNumber) this.#afterRead();
    } catch (error) {
      this.#problem = error instanceof Error ? error.message : String(error);
      if (isDenied(error)) this.#restrictToPrefixes(error.prefixes ?? []);
      else if (request === this.#requestNumber && this.#timer === undefined) this.scheduleRead(REFRESH_MS);
    }
    this.#scheduleDraw();
  }

  #afterRead(): void {
    this.#problem = "";
    const [only = "", ...others] = this.#roots;
    if (!this.#awake) return;
    // With several prefixes, poll instead of watching: a browser has too few connections for one stream per prefix.
    if (others.length > 0 || !this.#mayWatch()) this.scheduleRead(REFRESH_MS);
    else this.#stopWatch ??= this.#watch(only);
  }

  /** Restricts the list to the prefixes that the token may read, until the user signs in with another token. */
  #restrictToPrefixes(prefixes: readonly string[]): void {
    if (this.#roots[0] === "") {
      void this.#writer.access.nextToken().then(() => {
        this.#roots = [""];
        this.#stopWatch?.();
        this.#stopWatch = undefined;
        this.scheduleRead();
      });
    }
    if (prefixes.length === 0 || prefixes.join() === this.#roots.join()) return;
    this.#roots = prefixes;
    this.scheduleRead();
  }

  async #readFlat(client: RaftallyClient, request: number): Promise<void> {
    const order = this.#mode === "top" ? ({ order: "-value" } as const) : {};
    const options = {
      ...this.#searchOptions,
      ...order,
      limit: ROWS_MAX,
      consistency: "stale",
      timeoutMs: READ_TIMEOUT_MS,
    } as const;
    const pages = await Promise.all(this.#roots.map((prefix) => client.list({ prefix, ...options })));
    if (request !== this.#requestNumber) return;
    this.#live.clear();
    const counters = pages.flatMap((page) => page.counters);
    if (this.#mode === "top") counters.sort((a, b) => Number(b.value - a.value));
    const groups = counters.slice(0, ROWS_MAX).map(({ key, value, expiresAt }) => ({
      prefix: key,
      sum: value,
      counters: 1,
      expiresAt,
    }));
    const more = counters.length > ROWS_MAX || pages.some(({ cursor }) => cursor !== undefined);
    this.#flat = { groups, more };
  }

  async #readTree(client: RaftallyClient, request: number): Promise<void> {
    const options = { consistency: "stale", timeoutMs: READ_TIMEOUT_MS } as const;
    const opened = [...this.#open].filter((prefix) => this.#isShown(prefix));
    const roots = this.#roots;
    const prefixes = [...roots, ...opened];
    const sums = await Promise.all(prefixes.map((prefix) => client.sum({ prefix, depth: 1, ...options })));
    if (request !== this.#requestNumber) return;
    this.#levels.clear();
    this.#live.clear();
    prefixes.forEach((prefix, index) => {
      const sum = sums[index];
      if (sum !== undefined) this.#levels.set(prefix, { groups: sum.groups, more: sum.more });
    });
    const tops = sums.slice(0, roots.length);
    this.#levels.set("", {
      groups: tops.flatMap(({ groups }) => groups),
      more: tops.some(({ more }) => more),
    });
    const counters = tops.reduce((all, top) => all + top.counters, 0);
    const sum = tops.reduce((all, top) => all + top.sum, 0n);
    const where = roots[0] === "" ? "" : `, of keys that begin with ${roots.map(visible).join(" or ")}`;
    setText(
      this.#total,
      `${formatInteger(counters)} ${counters === 1 ? "counter" : "counters"}, ${formatInteger(sum)} in all${where}`,
    );
  }

  /**
   * Whether all ancestors of this group are expanded. If the token may read only certain prefixes, ancestors above
   * those prefixes are not displayed and are ignored.
   */
  #isShown(prefix: string): boolean {
    const root = this.#roots.find((start) => prefix.startsWith(start));
    if (root === undefined) return false;
    const segments = prefix.split(":").slice(0, -2);
    const above = segments.map((_, index) => `${segments.slice(0, index + 1).join(":")}:`);
    return above.every((group) => group.length <= root.length || this.#open.has(group));
  }

  #scheduleDraw(): void {
    if (this.#frame !== 0) return;
    this.#frame = requestAnimationFrame(() => {
      this.#frame = 0;
      this.#draw();
    });
  }

  #draw(): void {
    const flat = this.#text !== "" || this.#mode === "top";
    const levels = flat ? new Map([["", this.#flat]]) : this.#levels;
    // In a flat list, a key that ends with a colon is a counter like any other.
    const rows = treeRows(levels, flat ? new Set() : this.#open, this.#live).map((row) =>
      flat && row.kind === "group" ? { ...row, kind: "counter" as const } : row,
    );
    updateKeyedChildren(this.#body, rows, {
      key: ({ id }) => id,
      make: (row) => this.#makeRow(row),
      update: (element, row) => showRow(element, row),
    });
    this.#scheduleCountdown(rows.some(({ expiresAt }) => expiresAt !== undefined));
    const none = rows.length === 0 || (rows.length === 1 && rows[0]?.kind === "wait");
    const emptyText = this.#text === "" ? "No counter yet: click +1." : "No counter fits.";
    setText(
      this.#empty,
      this.#problem === "" ? (rows.length === 0 ? emptyText : "") : `Not read: ${this.#problem}`,
    );
    this.#empty.hidden = this.#problem === "" && !none;
  }

  /**
   * While a listed counter has a TTL, redraws its countdown every second, and reloads periodically to drop expired
   * counters.
   */
  #scheduleCountdown(isNeeded: boolean): void {
    clearTimeout(this.#countdownTimer);
    if (!isNeeded || !this.#awake) return;
    this.#countdownTimer = setTimeout(() => {
      this.#scheduleDraw();
      if (this.#timer === undefined) this.scheduleRead(REFRESH_MS);
    }, 1_000);
  }

  #makeRow({ kind, prefix, depth }: TreeRow): HTMLTableRowElement {
    const name =
      kind === "group"
        ? h("button", {
            class: "twig",
            type: "button",
            "aria-expanded": "false",
            onclick: () => this.#toggle(prefix),
          })
        : kind === "counter"
          ? h("button", {
              class: "leaf",
              type: "button",
              title: "Show this counter above",
              onclick: () => this.#choose(prefix),
            })
          : h("span", { class: "faint" });
    const count = h(
      "button",
      { class: "button quiet small", type: "button", "aria-label": `Add 1 to ${visible(prefix)}` },
      "+1",
    );
    count.addEventListener(
      "click",
      () => void this.#writer.increment(prefix, 1n).then(() => this.scheduleRead(100)),
    );
    const row = h(
      "tr",
      { "data-kind": kind },
      h("th", { scope: "row" }, name),
      h("td", { class: "number faint" }),
      h("td", { class: "number value" }),
      h("td", { class: "act" }, kind === "counter" && count),
    );
    setCssVariables(row, { "--depth": depth });
    return row;
  }

  #toggle(prefix: string): void {
    if (!this.#open.delete(prefix)) this.#open.add(prefix);
    this.#scheduleDraw();
    this.scheduleRead();
  }
}

/** Formats the time until a counter expires, according to the browser's clock. */
function timeLeft(expiresAt: string | undefined): string {
  if (expiresAt === undefined) return "";
  return `ends in ${formatTimeSpan(Math.max(0, Date.parse(expiresAt) - Date.now()))}`;
}

function showRow(row: HTMLTableRowElement, { kind, name, value, counters, open, expiresAt }: TreeRow): void {
  const [head, count, sum] = row.cells;
  const label = head?.firstElementChild;
  if (label !== null && label !== undefined) {
    setText(label, visible(name));
    if (kind === "group") setAttribute(label, "aria-expanded", String(open));
  }
  if (count !== undefined) setText(count, kind === "group" ? formatInteger(counters) : timeLeft(expiresAt));
  if (sum === undefined) return;
  const text = value === undefined ? "" : formatInteger(value);
  if (sum.textContent === text) return;
  const first = sum.textContent === "";
  sum.textContent = text;
  if (!first) sum.animate([{ background: "var(--good-wash)" }, { background: "transparent" }], 600);
}
