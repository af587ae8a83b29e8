/** The frame of the page, and the view that the URL selects. */

import type { VNode } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { mountAccess } from "../panels/access.ts";
import { mountApiLink, mountFooter, mountTheme } from "../shell.ts";
import { ClusterPage } from "../views/cluster.tsx";
import { useRoute } from "./router.tsx";
import { useServices } from "./services.ts";

export function App(): VNode {
  const route = useRoute();
  const { store, access } = useServices();
  useLayoutEffect(() => {
    const find = (id: string): HTMLElement => document.getElementById(id) as HTMLElement;
    mountTheme(find("theme"));
    mountAccess(find("access"), { button: find("sign"), store, access });
    mountApiLink(find("api"), store);
    mountFooter(find("foot"), store);
  }, [store, access]);
  return (
    <>
      <a class="skip" href="#verdict">
        Skip to the state of the cluster
      </a>
      <header class="bar">
        <h1 class="brand">
          <svg
            viewBox="0 0 28 24"
            aria-hidden="true"
            fill="none"
            stroke="currentColor"
            stroke-width="2.6"
            stroke-linecap="round"
          >
            <path d="M5 4v16M11 4v16M17 4v16M23 4v16" />
            <path class="slash" stroke="currentColor" d="M1.5 18.5 26.5 5.5" />
          </svg>
          Raftally <small>counters that do not lose a count</small>
        </h1>
        <a class="button quiet small" id="api" href="/docs">
          API
        </a>
        <button class="button quiet small" type="button" id="sign" hidden />
        <button class="button quiet small" type="button" id="theme" />
        <button class="button quiet small" type="button" id="keys-button" aria-haspopup="dialog">
          Keys <kbd>?</kbd>
        </button>
      </header>
      <main class="page" id="main">
        <section id="access" aria-label="Access" />
        {route.view === "cluster" && <ClusterPage />}
      </main>
      <footer class="foot" id="foot" />
    </>
  );
}
