/** Injects faults into a local cluster: kills, pauses and replaces nodes, and cuts the links between them. */

import { type Choice, nodeChoices, stateText } from "../chaos/choices.ts";
import {
  type ChaosAction,
  Control,
  type ControlAddress,
  ControlError,
  describeAction,
  type LocalNode,
  type LocalState,
} from "../chaos/control.ts";
import { h, setAttribute, setCssVariables, setText, updateKeyedChildren } from "../dom.ts";
import { formatTime, nodeHue } from "../format.ts";
import type { Access } from "../live/access.ts";
import type { ClusterView } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";
import { button, disable, onPress } from "./chaos-button.ts";
import { CutForm } from "./chaos-cut.ts";

const POLL_MS = 1_000;
const HISTORY_MAX = 8;

/**
 * Shows the fault injection panel while the page may use it. This needs a local cluster and, if tokens are required, an
 * operator token.
 */
export function mountChaos(root: HTMLElement, store: ClusterStore, access: Access): void {
  let shown: ControlAddress | undefined;
  let remove: () => void = () => undefined;
  access.subscribe(({ control }) => {
    if (control?.token === shown?.token) return;
    remove();
    shown = control;
    remove = control === undefined ? () => undefined : show(root, store, control);
  });
}

/** Shows the panel and polls the control server. @returns a function that removes the panel. */
function show(root: HTMLElement, store: ClusterStore, address: ControlAddress): () => void {
  const panel = new ChaosPanel(root, new Control(address));
  const card = root.closest("section");
  if (card !== null) card.hidden = false;
  const unsubscribe = store.subscribe((view) => panel.draw(view));
  const timer = setInterval(() => {
    if (document.visibilityState === "visible") void panel.refresh();
  }, POLL_MS);
  void panel.refresh();
  return () => {
    unsubscribe();
    clearInterval(timer);
    root.replaceChildren();
    if (card !== null) card.hidden = true;
  };
}

/** An entry in the list of recent actions. */
interface HistoryEntry {
  readonly key: string;
  readonly atMs: number;
  readonly text: string;
  readonly command: string;
  readonly next: string;
  readonly failed: boolean;
}

class ChaosPanel {
  readonly #root: HTMLElement;
  readonly #control: Control;
  readonly #busy = new Set<string>();
  #local: LocalState | undefined;
  #view: ClusterView | undefined;
  #history: readonly HistoryEntry[] = [];
  #actionCount = 0;

  readonly #leader = button("Kill the leader", "danger");
  readonly #nodes = h("ul", { class: "chaos-nodes" });
  readonly #links = new CutForm((cut) => this.#perform({ kind: "links", ...cut }, "links"));
  readonly #problem = h("p", { class: "chaos-problem", role: "status" });
  readonly #none = h("p", { class: "faint" }, "Whatever you press, the command that does it stands here.");
  readonly #list = h("ol", { class: "chaos-deeds", "aria-label": "What was done, newest first" });
  readonly #dialog = new WipeDialog((id) => this.#perform({ kind: "node", id, verb: "wipe" }, id));

  constructor(root: HTMLElement, control: Control) {
    this.#root = root;
    this.#control = control;
    root.classList.add("chaos");
    const first = h("div", { class: "chaos-first" }, this.#leader, this.#problem);
    const history = h(
      "div",
      { class: "chaos-by-hand" },
      h("h3", {}, "The same by hand"),
      this.#none,
      this.#list,
    );
    root.append(
      banner(),
      h(
        "div",
        { class: "chaos-body" },
        h("div", { class: "chaos-do" }, first, this.#nodes, this.#links.element),
        history,
      ),
    );
    root.append(this.#dialog.element);
    onPress(this.#leader, () => this.#perform({ kind: "killLeader" }, "leader"));
  }

  async refresh(): Promise<void> {
    try {
      this.#local = await this.#control.state();
      setText(this.#problem, "");
    } catch (error) {
      setText(this.#problem, formatError(error));
    }
    this.draw(this.#view);
  }

  draw(view: ClusterView | undefined): void {
    this.#view = view;
    const local = this.#local;
    if (local === undefined) return;
    const leader = view?.leader?.id;
    setText(this.#leader, leader === undefined ? "Kill the leader" : `Kill the leader (${leader})`);
    disable(this.#leader, leader === undefined || this.#busy.has("leader"));
    const nodes = local.nodes.filter(({ state }) => state !== "gone");
    updateKeyedChildren(this.#nodes, nodes, {
      key: ({ id }) => id,
      make: ({ id }) => this.#makeNode(id),
      update: (element, node) => this.#drawNode(element, node, local),
    });
    this.#links.draw(local, this.#busy.has("links"));
    this.#none.hidden = this.#history.length > 0;
    updateKeyedChildren(this.#list, this.#history, { key: ({ key }) => key, make: historyItem });
    this.#root.dataset["ready"] = "true";
  }

  #makeNode(id: string): HTMLLIElement {
    const dot = h("span", { class: "dot", "aria-hidden": "true" });
    setCssVariables(dot, { "--hue": `var(--node-${nodeHue(id)})` });
    return h(
      "li",
      { class: "chaos-node", "data-node": id },
      h("span", { class: "chaos-name" }, dot, h("strong", {}, id), h("span", { class: "chaos-role" })),
      h("span", { class: "chaos-state" }),
      h("div", { class: "chaos-buttons", role: "group", "aria-label": `Actions for ${id}` }),
    );
  }

  #drawNode(element: HTMLElement, node: LocalNode, local: LocalState): void {
    const [name, state, buttons] = element.children;
    const role = name?.querySelector(".chaos-role");
    if (role !== null && role !== undefined) {
      setText(role, this.#view?.leader?.id === node.id ? "leads" : "");
    }
    if (state !== undefined) setText(state, stateText(node, local));
    setAttribute(element, "data-state", node.state);
    if (buttons === undefined) return;
    // Buttons are keyed by position, not by action, so that "Pause" turns into "Resume" and keeps the focus.
    updateKeyedChildren(
      buttons,
      nodeChoices(node).map((choice, index) => ({ choice, index })),
      {
        key: ({ index }) => String(index),
        make: ({ index }) => {
          const control = button("", index === 3 ? "danger small" : "small");
          control.addEventListener("click", () => this.#choose(node.id, control.dataset["verb"]));
          return control;
        },
        update: (control, { choice }) => drawChoice(control, choice, node.id, this.#busy.has(node.id)),
      },
    );
  }

  #choose(id: string, verb: string | undefined): void {
    switch (verb) {
      case "wipe":
        this.#dialog.open(id);
        return;
      case "kill":
      case "pause":
      case "resume":
      case "restart":
      case "start":
        this.#perform({ kind: "node", id, verb }, id);
    }
  }

  /** @param busy - the group of controls to disable until the action has finished: a node ID, "leader" or "links". */
  #perform(action: ChaosAction, busy: string): void {
    if (this.#busy.has(busy)) return;
    this.#busy.add(busy);
    this.draw(this.#view);
    const finish = async (): Promise<void> => {
      try {
        const done = await this.#control.act(action);
        const { command, next } = done;
        this.#addToHistory({ text: `${describeAction(action, done)}.`, command, next, failed: false });
      } catch (error) {
        this.#addToHistory({ text: formatError(error), command: "", next: "", failed: true });
      }
      this.#busy.delete(busy);
      await this.refresh();
    };
    void finish();
  }

  #addToHistory(entry: Omit<HistoryEntry, "key" | "atMs">): void {
    this.#actionCount += 1;
    this.#history = [{ ...entry, key: String(this.#actionCount), atMs: Date.now() }, ...this.#history].slice(
      0,
      HISTORY_MAX,
    );
  }
}

function banner(): HTMLElement {
  return h(
    "p",
    { class: "chaos-banner", role: "note" },
    "These buttons break real processes and links on this machine. Only local clusters have them, if they were started " +
      "with ",
    h("code", {}, "--chaos"),
    ", as ",
    h("code", {}, "npm start"),
    " does. Keep counting meanwhile: no count gets lost.",
  );
}

function drawChoice(element: HTMLElement, choice: Choice, id: string, busy: boolean): void {
  setText(element, choice.text);
  setAttribute(element, "data-verb", choice.enabled && !busy ? choice.verb : undefined);
  setAttribute(element, "aria-label", `${choice.text.replace("…", "")} ${id}`);
  disable(element, busy || !choice.enabled);
}

function historyItem({ atMs, text, command, next, failed }: HistoryEntry): HTMLLIElement {
  return h(
    "li",
    { "data-failed": failed },
    h("time", { class: "faint", datetime: new Date(atMs).toISOString() }, formatTime(atMs)),
    h("strong", { class: "chaos-told" }, text),
    command !== "" && h("code", { class: "chaos-command" }, command),
    next !== "" && h("span", { class: "chaos-next" }, next),
  );
}

function formatError(error: unknown): string {
  const text = error instanceof ControlError ? error.message : "something unexpected happened";
  return `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, "")}.`;
}

/** Asks for confirmation before an action that cannot be undone. */
class WipeDialog {
  readonly element: HTMLDialogElement;
  readonly #question = h("p");
  readonly #heading = h("h3", { id: "chaos-wipe" });
  #id = "";

  constructor(confirmed: (id: string) => void) {
    const yes = button("Delete and replace", "danger");
    const no = button("Keep it");
    this.element = h(
      "dialog",
      { class: "chaos-dialog", "aria-labelledby": "chaos-wipe" },
      this.#heading,
      this.#question,
      h("div", { class: "chaos-links" }, no, yes),
    );
    no.addEventListener("click", () => this.element.close());
    yes.addEventListener("click", () => {
      this.element.close();
      confirmed(this.#id);
    });
  }

  open(id: string): void {
    this.#id = id;
    setText(this.#heading, `Delete all data of ${id}?`);
    setText(
      this.#question,
      `This kills ${id} and deletes its data. A new node with a new name copies everything from the others and replaces it. ` +
        "You cannot undo this. The cluster keeps every count as long as the other nodes are healthy.",
    );
    this.element.showModal();
  }
}
