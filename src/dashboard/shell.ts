/** Parts of the page that belong to no panel: the theme button, keyboard shortcuts and the footer. */

import { h, setAttribute, setText } from "./dom.ts";
import { formatTimeSpan } from "./format.ts";
import { hasWorkingUrl } from "./model/view.ts";
import type { CounterPanel } from "./panels/counter.ts";
import type { ClusterStore } from "./store.ts";
import { currentTheme, onThemeChange, toggleTheme } from "./theme.ts";

export function mountTheme(button: HTMLElement): void {
  const show = (): void => {
    const next = currentTheme() === "dark" ? "Light" : "Dark";
    setText(button, next);
    button.setAttribute("aria-label", `Switch to ${next.toLowerCase()} colours`);
  };
  button.addEventListener("click", toggleTheme);
  onThemeChange(show);
  show();
}

interface Shortcut {
  readonly key: string;
  readonly description: string;
  readonly run: () => void;
}

/** Installs the keyboard shortcuts and their help dialog. Shortcuts are ignored while the user types in a field. */
export function mountShortcuts(button: HTMLElement, counter: CounterPanel): void {
  const keys: readonly Shortcut[] = [
    { key: "i", description: "add 1", run: () => counter.click(1n) },
    { key: "I", description: "add 10", run: () => counter.click(10n) },
    { key: "h", description: "hammer, or stop it", run: () => counter.toggleHammer() },
    { key: "t", description: "light or dark", run: toggleTheme },
    { key: "c", description: "to the counter", run: () => focusCard("counter-card") },
    {
      key: "b",
      description: "to what breaks the cluster, where it can be broken",
      run: () => focusCard("chaos-card"),
    },
    { key: "/", description: "search counters", run: () => focusField("#explorer input") },
    { key: "e", description: "filter events", run: () => focusField("#events input") },
    { key: "?", description: "these keys", run: () => dialog.showModal() },
  ];
  const close = h("button", { class: "button", type: "button", onclick: () => dialog.close() }, "Close");
  const list = keys.flatMap(({ key, description }) => [
    h("dt", {}, h("kbd", {}, key)),
    h("dd", {}, description),
  ]);
  const dialog = h(
    "dialog",
    { class: "keys", "aria-labelledby": "keys-heading" },
    h("h2", { id: "keys-heading" }, "Keys"),
    h("dl", {}, ...list),
    close,
  );
  document.body.append(dialog);
  button.addEventListener("click", () => dialog.showModal());
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || dialog.open || isTyping(event.target)) return;
    const shortcut = keys.find(({ key }) => key === event.key);
    if (shortcut === undefined) return;
    event.preventDefault();
    if (!event.repeat) shortcut.run();
  });
}

function isTyping(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLElement && target.closest("input, textarea, select, [contenteditable]") !== null
  );
}

function focusCard(id: string): void {
  const card = document.getElementById(id);
  if (card === null || card.hidden) return;
  card.scrollIntoView({ block: "start" });
  card.querySelector<HTMLElement>("button")?.focus({ preventScroll: true });
}

function focusField(selector: string): void {
  const field = document.querySelector<HTMLElement>(selector);
  field?.focus();
  field?.scrollIntoView({ block: "center" });
}

/** Points the API link at a node that responds, because the node that served the page may be down. */
export function mountApiLink(link: HTMLElement, store: ClusterStore): () => void {
  return store.subscribe(({ home, nodes }) => {
    const other = home.responds ? undefined : nodes.find((node) => node.fresh && hasWorkingUrl(node));
    setAttribute(link, "href", `${other?.url ?? ""}/docs`);
  });
}

/** Shows the cluster's ID and version, and the age of the displayed data. */
export function mountFooter(foot: HTMLElement, store: ClusterStore): () => void {
  const cluster = h("span", {});
  const fresh = h("span", {});
  foot.append(cluster, fresh);
  return store.subscribe(({ nodes, home }) => {
    const status = nodes.find((node) => node.fresh)?.statusSnapshot?.status;
    setText(cluster, status === undefined ? "" : `Cluster ${status.clusterId} · raftally ${status.version}`);
    const freshCount = nodes.filter((node) => node.fresh).length;
    const oldest = Math.max(0, ...nodes.filter((node) => node.fresh).map(({ ageMs }) => ageMs ?? 0));
    const from = home.id === undefined ? new URL(home.url).host : home.id;
    if (nodes.length === 0) return setText(fresh, `Page from ${from}`);
    const age = oldest < 1_000 ? "" : `, the oldest picture is ${formatTimeSpan(oldest)} old`;
    setText(fresh, `Page from ${from} · listening to ${freshCount} of ${nodes.length} nodes${age}`);
  });
}
