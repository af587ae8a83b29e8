/** Shows one counter in large digits, with buttons to increment it. */

import { visible } from "../../base/index.ts";
import { h, setAttribute, setCssVariables, setText } from "../dom.ts";
import { formatDuration, formatInteger } from "../format.ts";
import { keepWatching, type WatchState } from "../live/watcher.ts";
import type { ClickResult, Writer } from "../live/writer.ts";
import { isMotionAllowed } from "../motion.ts";
import type { ClusterStore } from "../store.ts";

const DEFAULT_KEY = "visits";
const STORAGE_KEY = "raftally-counter";
/**
 * The number of concurrent writes in "Hammer" mode, which increments continuously. A browser opens at most six
 * connections to a node, and the page's event streams use three, which leaves three for writes.
 */
const HAMMERS = 3;
/** "Hammer" mode, which increments continuously, stops automatically after this many ms. */
const HAMMER_MS = 120_000;
/** The number of bars in the chart of recent click latencies. */
const BARS = 48;
/** The latencies that the shortest and the tallest bar represent, ms. The scale between them is logarithmic. */
const BAR_MS_MIN = 0.5;
const BAR_MS_MAX = 5_000;
const RATE_MS = 3_000;
/**
 * The counter's value is shown as stale after this many ms without a live watch. The delay avoids a flicker when the
 * watch switches to another node.
 */
const STALE_MS = 800;

/** The functions that other parts of the page use. */
export interface CounterPanel {
  readonly close: () => void;
  show(key: string): void;
  click(by: bigint): void;
  toggleHammer(): void;
}

export function mountCounter(root: HTMLElement, store: ClusterStore, writer: Writer): CounterPanel {
  return new Panel(root, store, writer);
}

class Panel implements CounterPanel {
  readonly #store: ClusterStore;
  readonly #writer: Writer;
  readonly #digits: HTMLElement = h("span", { class: "digits", "aria-hidden": "true" });
  readonly #screenReaderValue: HTMLElement = h("span", { class: "sr" });
  readonly #caption: HTMLElement = h("p", { class: "counter-under faint" });
  readonly #result: HTMLElement = h("p", { class: "counter-result" });
  readonly #ownClicks: HTMLElement = h("p", { class: "counter-mine faint" });
  readonly #bars: readonly HTMLElement[] = Array.from({ length: BARS }, () => h("i", {}));
  readonly #input: HTMLInputElement;
  readonly #suggestions: HTMLElement = h("datalist", { id: "counter-keys" });
  readonly #hammer: HTMLButtonElement;
  #key = "";
  #value: bigint | undefined;
  #revision = 0;
  #state: WatchState = "waiting";
  /** The error message if the page may not read this counter, or else "". */
  #denied = "";
  /** The `performance.now()` at which the value was last known to be current. */
  #freshAtMs = 0;
  #stopWatch: () => void = () => {};
  #stopHammer: (() => void) | undefined;
  #nextBar = 0;
  #last: ClickResult | undefined;
  #frame = 0;
  /** The counter's values over the last few seconds, from which its rate of change is computed. */
  #history: { readonly atMs: number; readonly value: bigint }[] = [];
  readonly close: () => void;

  constructor(root: HTMLElement, store: ClusterStore, writer: Writer) {
    this.#store = store;
    this.#writer = writer;
    this.#input = h("input", {
      class: "field counter-key",
      list: "counter-keys",
      "aria-label": "Which counter",
      spellcheck: "false",
      autocomplete: "off",
      onchange: () => this.show(this.#input.value.trim()),
      onfocus: () => void this.#suggest(),
    });
    this.#hammer = h(
      "button",
      {
        class: "button",
        type: "button",
        role: "switch",
        "aria-checked": "false",
        onclick: () => this.toggleHammer(),
      },
      "Hammer",
    );
    const one = h(
      "button",
      { class: "button primary counter-one", type: "button", onclick: () => this.click(1n) },
      "+1",
    );
    const ten = h(
      "button",
      { class: "button counter-ten", type: "button", onclick: () => this.click(10n) },
      "+10",
    );
    document.getElementById("counter-heading")?.after(this.#input, this.#suggestions);
    root.append(
      h("p", { class: "counter-value" }, this.#digits, this.#screenReaderValue),
      this.#caption,
      h("div", { class: "counter-buttons" }, one, ten, this.#hammer),
      h("p", { class: "clicks-caption faint" }, "How long each click took", h("i", {}), "retried"),
      h(
        "div",
        { class: "clicks", role: "img", "aria-label": "How long each of the last clicks took" },
        ...this.#bars,
      ),
      this.#result,
      this.#ownClicks,
    );
    const subscriptions = [
      writer.onResult((result) => this.#onResult(result)),
      store.subscribe(() => this.#draw()),
    ];
    this.close = () => {
      for (const unsubscribe of subscriptions) unsubscribe();
      this.#stopWatch();
      this.#stopHammer?.();
    };
    this.show(loadKey());
  }

  show(key: string): void {
    const wanted = key === "" ? DEFAULT_KEY : key;
    this.#input.value = wanted;
    if (wanted === this.#key) return;
    this.#stopWatch();
    this.#key = wanted;
    this.#value = undefined;
    this.#history = [];
    this.#denied = "";
    this.#setState("waiting");
    saveKey(wanted);
    this.#stopWatch = keepWatching(
      { store: this.#store, writer: this.#writer, prefer: "leader" },
      { key: wanted },
      {
        event: (event) => {
          if (event.kind === "open") this.#revision = 0;
          if (event.kind === "open" && event.counter !== undefined)
            this.#setValue(event.counter.value, event.revision);
          if (event.kind === "change" && event.revision >= this.#revision)
            this.#setValue(event.value, event.revision);
          if (event.kind === "resync") {
            this.#revision = 0;
            void this.#reread(wanted, event);
          }
        },
        state: (state) => this.#setState(state),
        denied: ({ message }) => {
          this.#denied = message;
          this.#scheduleDraw();
        },
      },
    );
    this.#scheduleDraw();
  }

  click(by: bigint): void {
    this.#animateIncrement(`+${by}`);
    void this.#writer.increment(this.#key, by);
    this.#scheduleDraw();
  }

  toggleHammer(): void {
    if (this.#stopHammer !== undefined) return this.#stopHammer();
    let on = true;
    const timer = setTimeout(() => this.#stopHammer?.(), HAMMER_MS);
    this.#stopHammer = () => {
      on = false;
      clearTimeout(timer);
      this.#stopHammer = undefined;
      setAttribute(this.#hammer, "aria-checked", "false");
    };
    setAttribute(this.#hammer, "aria-checked", "true");
    const incrementLoop = async (): Promise<void> => {
      while (on) {
        const result = await this.#writer.increment(this.#key, 1n);
        // Pause after a failure, or an immediate error would be retried thousands of times a second.
        if (result.kind === "failed") await new Promise((resolve) => setTimeout(resolve, 500));
      }
    };
    for (let index = 0; index < HAMMERS; index++) void incrementLoop();
  }

  #onResult(result: ClickResult): void {
    this.#last = result;
    if (result.kind === "counted") {
      this.#addBar(result);
      // The write's response often arrives before the watch event, so show its value immediately.
      if (result.key === this.#key && result.revision > this.#revision)
        this.#setValue(result.value, result.revision);
    }
    this.#scheduleDraw();
  }

  #addBar(result: Extract<ClickResult, { kind: "counted" }>): void {
    const bar = this.#bars[this.#nextBar];
    this.#nextBar = (this.#nextBar + 1) % BARS;
    if (bar === undefined) return;
    const clamped = Math.min(Math.max(result.ms, BAR_MS_MIN), BAR_MS_MAX);
    const height = Math.log(clamped / BAR_MS_MIN) / Math.log(BAR_MS_MAX / BAR_MS_MIN);
    setCssVariables(bar, { "--height": `${Math.round(8 + 92 * height)}%` });
    setAttribute(bar, "data-retried", result.retries > 0);
    setAttribute(bar, "data-on", true);
    for (const other of this.#bars) setAttribute(other, "data-newest", other === bar);
  }

  #setState(state: WatchState): void {
    this.#state = state;
    this.#scheduleDraw();
  }

  #setValue(value: bigint, revision: number): void {
    this.#value = value;
    this.#revision = revision;
    this.#denied = "";
    this.#scheduleDraw();
  }

  /**
   * Reads the counter again after the watch has missed changes. The counter may have been deleted, or a different
   * cluster may be responding.
   */
  async #reread(key: string, at: { readonly revision: number; readonly index: number }): Promise<void> {
    const reading = await this.#writer
      .client()
      .get(key, { consistency: "stale", minIndex: at.index })
      .then(
        (found) => found ?? { value: 0n, revision: at.revision },
        () => undefined,
      );
    if (key !== this.#key || reading === undefined || reading.revision < this.#revision) return;
    this.#setValue(reading.value, reading.revision);
  }

  /** Schedules a redraw, at most one per animation frame. */
  #scheduleDraw(): void {
    if (this.#frame !== 0) return;
    this.#frame = requestAnimationFrame(() => {
      this.#frame = 0;
      this.#draw();
    });
  }

  #draw(): void {
    const value = this.#value;
    showDigits(this.#digits, value === undefined ? "–" : formatInteger(value));
    const leaderless = this.#isLeaderless();
    const nowMs = performance.now();
    if (this.#state === "live" && !leaderless) this.#freshAtMs = nowMs;
    const stale = nowMs - this.#freshAtMs > STALE_MS;
    setAttribute(this.#digits, "data-stale", stale);
    setText(this.#screenReaderValue, value === undefined ? "not known" : String(value));
    const rate = this.#rate();
    const waits = this.#denied || (leaderless ? "last known value: no node leads" : "waiting for a node …");
    const state = stale || value === undefined ? waits : `revision ${formatInteger(this.#revision)}`;
    const seen = visible(this.#key);
    const caption = [
      ...(seen === this.#key ? [] : [seen]),
      state,
      ...(rate === 0 ? [] : [`${rate > 0 ? "+" : ""}${formatInteger(rate)} a second`]),
    ];
    setText(this.#caption, caption.join(" · "));
    this.#drawResult();
    const { counted, retried, replayed, unknown } = this.#writer.totals;
    const parts = [
      `${formatInteger(counted)} counted from this page`,
      ...(retried === 0 ? [] : [`${formatInteger(retried)} retried, each counted once`]),
      ...(replayed === 0 ? [] : [`${formatInteger(replayed)} recognised as already counted`]),
      ...(unknown === 0 ? [] : [`${formatInteger(unknown)} with unknown outcome`]),
    ];
    setText(
      this.#ownClicks,
      counted + unknown === 0
        ? "Each click counts exactly once, even if it has to be retried."
        : parts.join(" · "),
    );
  }

  /** Whether the cluster is known to have no leader. False if the page may not read the nodes' status. */
  #isLeaderless(): boolean {
    const { nodes, leader } = this.#store.get();
    return nodes.length > 0 && leader === undefined;
  }

  #drawResult(): void {
    const { waiting } = this.#writer;
    const last = this.#last;
    const leaderless = this.#isLeaderless();
    const pending =
      waiting > HAMMERS || (waiting > 0 && this.#stopHammer === undefined)
        ? `${formatInteger(waiting)} ${leaderless ? "waiting for a leader" : "under way"}`
        : "";
    if (last === undefined) return setText(this.#result, pending);
    setAttribute(
      this.#result,
      "data-tone",
      last.kind === "failed" ? "bad" : last.retries > 0 ? "warn" : "good",
    );
    if (last.kind === "failed") return setText(this.#result, last.text);
    const times = last.retries === 1 ? "once" : last.retries === 2 ? "twice" : `${last.retries} times`;
    const parts = [
      `+${last.by} → ${formatInteger(last.value)}`,
      `in ${formatDuration(last.ms)}${last.node === undefined ? "" : ` by ${last.node}`}`,
      ...(last.retries > 0 ? [`retried ${times}, counted once`] : []),
      ...(pending === "" ? [] : [pending]),
    ];
    setText(this.#result, parts.join(" · "));
  }

  /** The change of the counter per second, averaged over the last {@link RATE_MS}. */
  #rate(): number {
    const nowMs = performance.now();
    if (this.#value !== undefined) {
      const last = this.#history.at(-1);
      if (last === undefined || nowMs - last.atMs > 100)
        this.#history.push({ atMs: nowMs, value: this.#value });
    }
    while (this.#history.length > 1 && nowMs - (this.#history[0]?.atMs ?? nowMs) > RATE_MS)
      this.#history.shift();
    const first = this.#history[0];
    if (first === undefined || this.#value === undefined || nowMs - first.atMs < 500) return 0;
    return Math.round((Number(this.#value - first.value) * 1_000) / (nowMs - first.atMs));
  }

  /** Animates a small number that rises from the digits and fades. */
  #animateIncrement(text: string): void {
    if (!isMotionAllowed()) return;
    const spark = h("span", { class: "spark", "aria-hidden": "true" }, text);
    setCssVariables(spark, { "--drift": `${Math.round(Math.random() * 60 - 30)}px` });
    spark.addEventListener("animationend", () => spark.remove());
    this.#digits.parentElement?.append(spark);
  }

  async #suggest(): Promise<void> {
    const page = await this.#writer
      .client()
      .list({ limit: 50, consistency: "stale", timeoutMs: 2_000 })
      .catch(() => undefined);
    if (page === undefined) return;
    this.#suggestions.replaceChildren(
      ...page.counters.map(({ key }) => h("option", { value: key }, visible(key))),
    );
  }
}

/** Replaces only the digits that change. */
function showDigits(parent: HTMLElement, text: string): void {
  const old = parent.children;
  while (old.length > text.length) parent.firstElementChild?.remove();
  while (old.length < text.length) parent.prepend(h("span", {}));
  // A comma takes half the width of a digit.
  const width = [...text].reduce((sum, letter) => sum + (/\d/.test(letter) ? 1 : 0.5), 0);
  setCssVariables(parent, { "--width": Math.max(width, 2) });
  [...text].forEach((letter, index) => {
    const span = old[index];
    if (span === undefined || span.textContent === letter) return;
    span.textContent = letter;
    setAttribute(span, "class", /\d/.test(letter) ? "digit" : "comma");
  });
}

function loadKey(): string {
  try {
    return localStorage.getItem(STORAGE_KEY) ?? DEFAULT_KEY;
  } catch {
    return DEFAULT_KEY;
  }
}

function saveKey(key: string): void {
  try {
    localStorage.setItem(STORAGE_KEY, key);
  } catch {
    // The browser may refuse local storage. The next visit then starts with the default counter.
  }
}
