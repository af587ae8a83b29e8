/** Shows the sign-in form if the cluster requires a token, and a warning if anyone may change the counters. */

import { h, setAttribute, setText } from "../dom.ts";
import type { Access, AccessView } from "../live/access.ts";
import type { ClusterView } from "../model/view.ts";
import type { ClusterStore } from "../store.ts";

/**
 * @param root - the container at the top of the page.
 * @param button - the sign-in and sign-out button. It is hidden while no token is needed.
 */
export function mountAccess(
  root: HTMLElement,
  {
    button,
    store,
    access,
  }: { readonly button: HTMLElement; readonly store: ClusterStore; readonly access: Access },
): void {
  const form = new SignIn(access);
  const link = h("a", { href: "/docs/security" }, "Require a token");
  const open = h(
    "p",
    { class: "access-note", role: "note" },
    "Anybody who can reach this node can change every counter. ",
    link,
  );
  const limited = h("p", { class: "access-note" }, "Without a token this page shows only counters.");
  root.append(form.element, open, limited);
  let formRequested = false;
  let view: AccessView | undefined;
  const draw = (cluster: ClusterView): void => {
    if (view === undefined) return;
    const { state, refused, statusDenied, canReadCounters, beyondLoopback } = view;
    const signedIn = state === "signedIn";
    const seesNodes = !statusDenied || cluster.nodes.some(({ fresh }) => fresh);
    const shows = seesNodes ? "all" : canReadCounters ? "counters" : "nothing";
    setAttribute(document.body, "data-shows", shows);
    form.element.hidden = signedIn || !(refused || formRequested);
    open.hidden = !(state === "open" && beyondLoopback);
    limited.hidden = shows !== "counters";
    button.hidden = state === undefined || state === "open" || !form.element.hidden;
    setText(button, signedIn ? "Sign out" : "Sign in");
    form.draw(view);
    if (shows === "nothing" && document.activeElement === document.body) form.focus();
  };
  button.addEventListener("click", () => {
    // Sign out by reloading, so that no data read with the token stays on the page.
    if (view?.state === "signedIn") return location.reload();
    formRequested = true;
    draw(store.get());
    form.focus();
  });
  access.subscribe((next) => {
    if (next.state === "signedIn") formRequested = false;
    view = next;
    draw(store.get());
  });
  store.subscribe(draw);
}

class SignIn {
  readonly element: HTMLFormElement;
  readonly #access: Access;
  readonly #field: HTMLInputElement;
  readonly #submit = h("button", { class: "button primary", type: "submit" }, "Sign in");
  readonly #problem = h("p", { class: "access-problem", id: "access-problem", role: "alert" });
  #busy = false;

  constructor(access: Access) {
    this.#access = access;
    this.#field = h("input", {
      class: "field",
      id: "access-token",
      type: "password",
      autocomplete: "off",
      spellcheck: "false",
      "aria-describedby": "access-problem access-help",
    });
    this.element = h(
      "form",
      { class: "card access", "aria-labelledby": "access-heading", onsubmit: (event) => this.#send(event) },
      h("h2", { id: "access-heading" }, "This cluster requires a token"),
      h("label", { for: "access-token" }, "Token"),
      h("div", { class: "access-line" }, this.#field, this.#submit),
      this.#problem,
      h(
        "p",
        { class: "faint small", id: "access-help" },
        "An operator makes one with ",
        h("code", {}, "raftally token create NAME --may read"),
        ", and gets the operator's own with ",
        h("code", {}, "raftally token operator"),
        ".",
      ),
    );
  }

  draw({ tokenExpired }: AccessView): void {
    if (tokenExpired && this.#problem.textContent === "") {
      this.#showProblem("The cluster does not know your token any more. It has expired, or it was revoked.");
    }
  }

  focus(): void {
    this.#field.focus();
  }

  #send(event: Event): void {
    event.preventDefault();
    if (this.#busy) return;
    this.#busy = true;
    setAttribute(this.#submit, "aria-disabled", "true");
    void this.#access.signIn(this.#field.value).then((problem) => {
      this.#busy = false;
      setAttribute(this.#submit, "aria-disabled", undefined);
      this.#showProblem(problem ?? "");
      if (problem !== undefined) return this.#field.select();
      this.#field.value = "";
      // The form is hidden now, so move the keyboard focus to a visible element.
      document.getElementById("verdict")?.focus();
    });
  }

  #showProblem(problem: string): void {
    setText(this.#problem, problem);
    setAttribute(this.#field, "aria-invalid", problem === "" ? undefined : "true");
  }
}
