import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { visible } from "../../base/index.ts";
import { saveInTab } from "../live/tab-storage.ts";
import { Footer } from "./footer.tsx";
import { Header } from "./header.tsx";
import { ManualLink } from "./manual-link.tsx";
import { PastCard } from "./past.tsx";
import { PauseCard } from "./pause.tsx";
import { useAnonymousFrom, usePermissions } from "./permissions.ts";
import type { Route } from "./route.ts";
import { navigate, useRoute } from "./router.tsx";
import { useAccess, useCluster } from "./services.ts";
import { SignIn } from "./sign-in.tsx";
import { View } from "./view.tsx";

export function App(): VNode {
  const route = useRoute();
  const { state, refused, tokenExpired, lockedOut, statusDenied, beyondLoopback } = useAccess();
  const isExposed = ["network", "anywhere"].includes(useAnonymousFrom()) && beyondLoopback;
  const isSignedIn = state === "signedIn";
  const permissions = usePermissions();
  const readsCounters = (permissions?.prefixes("read").length ?? 0) > 0;
  const isSupport = isSignedIn && permissions?.helpsOnlyCustomers === true;
  const seesNodes = useCluster(({ nodes }) => !statusDenied || nodes.some(({ fresh }) => fresh));
  const showsNothing = lockedOut || (!seesNodes && !readsCounters);
  const [form, setForm] = useSignInForm();
  const isNeeded = refused || tokenExpired;
  const showsForm =
    !isSignedIn && (form === "requested" || lockedOut || (isNeeded && (form !== "closed" || showsNothing)));
  // While no token is required, only the management of tokens needs one.
  const offersSignIn = state === "required" || (state === "open" && route.view === "operations");
  const hasNoClusterView = !seesNodes && route.view === "cluster";
  useLayoutEffect(() => {
    if (hasNoClusterView && readsCounters) navigate("/counters", { replace: true });
  }, [hasNoClusterView, readsCounters]);
  // This runs only at the sign-in, so that the Cluster view stays available.
  useLayoutEffect(() => {
    if (isSupport && route.view === "cluster") navigate("/subjects", { replace: true });
  }, [isSupport]);
  useLayoutEffect(() => {
    document.title = pageTitle(route);
  }, [route]);
  return (
    <>
      <a class="skip" href="#main">
        Skip to the content
      </a>
      <Header route={route}>
        {isSignedIn && <SignButton label="Sign out" onClick={signOut} />}
        {offersSignIn && !showsForm && <SignButton label="Sign in" onClick={() => setForm("requested")} />}
      </Header>
      <main class="page" id="main" tabIndex={-1}>
        <section id="access" aria-label="Access">
          <PastCard />
          <PauseCard />
          {showsForm && (
            <SignIn
              takesFocus={showsNothing || form === "requested"}
              onClose={showsNothing ? undefined : () => setForm("closed")}
            />
          )}
          {state === "open" && isExposed && (
            <p class="access-note" role="note">
              Anyone who can reach this cluster can change every counter.{" "}
              <ManualLink path="/docs/security">Require a token</ManualLink>
            </p>
          )}
          {!seesNodes && readsCounters && (
            <p class="access-note">Without a token, this page shows only counters.</p>
          )}
        </section>
        {/* The key discards the state of a view when the page gets or loses its token. */}
        {!showsNothing && !hasNoClusterView && <View key={isSignedIn} route={route} />}
      </main>
      <Footer />
    </>
  );
}

type FormChoice = "requested" | "closed" | undefined;

/** Whether the user has opened or closed the sign-in form since the last sign-in. */
function useSignInForm(): readonly [FormChoice, (choice: FormChoice) => void] {
  const isSignedIn = useAccess().state === "signedIn";
  const [choice, setChoice] = useState<FormChoice>();
  useLayoutEffect(() => setChoice(undefined), [isSignedIn]);
  useLayoutEffect(() => {
    // The focused field has disappeared.
    if (choice === "closed") (document.getElementById("sign") ?? document.getElementById("main"))?.focus();
  }, [choice]);
  return [choice, setChoice];
}

/** Reloads the page, so that no data that was read with the token stays. */
function signOut(): void {
  saveInTab("token", undefined);
  location.reload();
}

function SignButton({ label, onClick }: { readonly label: string; readonly onClick: () => void }): VNode {
  return (
    <button class="button quiet small" type="button" id="sign" onClick={onClick}>
      {label}
    </button>
  );
}

const TITLES = { counters: "Counters", operations: "Operations", limits: "Limits" } as const;

function pageTitle(route: Route): string {
  if (route.view === "cluster") return "Raftally";
  if (route.view === "counter") return `${visible(route.key)} · Raftally`;
  if (route.view === "subjects") return `${visible(route.query.get("name") || "Subjects")} · Raftally`;
  return `${TITLES[route.view]} · Raftally`;
}
