import type { ComponentChildren, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { respondingBase } from "../model/view.ts";
import { currentTheme, onThemeChange, toggleTheme } from "../theme.ts";
import { usePermissions } from "./permissions.ts";
import type { Route } from "./route.ts";
import { Link, navigate } from "./router.tsx";
import { useCluster } from "./services.ts";
import { ShortcutsButton, useShortcuts } from "./shortcuts.tsx";
import { loadViews } from "./view.tsx";

/** @param children - the button that signs in or out, if there is one. */
export function Header({
  route,
  children,
}: {
  readonly route: Route;
  readonly children: ComponentChildren;
}): VNode {
  return (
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
        Raftally
      </h1>
      <Navigation route={route} />
      <DocsLink />
      {children}
      <ThemeButton />
      <ShortcutsButton />
    </header>
  );
}

const VIEWS = [
  { view: "cluster", address: "/", label: "Cluster", key: "1" },
  { view: "counters", address: "/counters", label: "Counters", key: "2" },
  { view: "operations", address: "/operations", label: "Operations", key: "3" },
  { view: "limits", address: "/limits", label: "Limits", key: "4" },
  { view: "subjects", address: "/subjects", label: "Subjects", key: "5" },
] as const;

function Navigation({ route }: { readonly route: Route }): VNode {
  const { isOperator = false, seesLimits = false } = usePermissions() ?? {};
  const isOffered = {
    cluster: true,
    counters: true,
    operations: isOperator,
    limits: seesLimits,
    subjects: seesLimits,
  };
  const current = route.view === "counter" ? "counters" : route.view;
  const views = VIEWS.filter(({ view }) => isOffered[view] || view === current);
  useShortcuts(
    views.map(({ key, label, address }) => ({
      key,
      description: `go to ${label}`,
      run: () => navigate(address),
    })),
  );
  useSearchShortcut(route);
  return (
    <nav class="views" aria-label="Views">
      {views.map(({ view, address, label }) => (
        <Link key={view} href={address} aria-current={view === current ? "page" : undefined}>
          {label}
        </Link>
      ))}
    </nav>
  );
}

/** Makes "/" lead to the search field of the counters view. That view handles the key itself. */
function useSearchShortcut(route: Route): void {
  const readsCounters = (usePermissions()?.prefixes("read").length ?? 0) > 0;
  const wantsFocus = useRef(false);
  const search = async (): Promise<void> => {
    await loadViews();
    wantsFocus.current = true;
    navigate("/counters");
  };
  const isEnabled = readsCounters && route.view !== "counters";
  useShortcuts(isEnabled ? [{ key: "/", description: "search counters", run: () => void search() }] : []);
  useLayoutEffect(() => {
    if (wantsFocus.current) document.querySelector<HTMLElement>("main search input")?.focus();
    wantsFocus.current = false;
  }, [route]);
}

function DocsLink(): VNode {
  const base = useCluster(respondingBase);
  return (
    <a class="button quiet small" id="api" href={`${base}/docs`}>
      Docs
    </a>
  );
}

function ThemeButton(): VNode {
  const [theme, setTheme] = useState(currentTheme);
  useLayoutEffect(() => onThemeChange(() => setTheme(currentTheme())), []);
  useShortcuts([{ key: "t", description: "switch between light and dark", run: toggleTheme }]);
  const next = theme === "dark" ? "Light" : "Dark";
  return (
    <button
      class="button quiet small"
      type="button"
      id="theme"
      aria-label={`Switch to ${next.toLowerCase()} colours`}
      onClick={toggleTheme}
    >
      {next}
    </button>
  );
}
