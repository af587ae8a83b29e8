/** The dialogs that change tokens, subjects and counters, in a browser with a real node. */

import type { Locator, Page } from "playwright-core";
import { afterAll, afterEach, describe, expect, it, onTestFinished, type TestContext } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { CUSTOMER_NOW } from "../support/customer.ts";
import { violations } from "./axe.ts";
import { awaitText } from "./browser.ts";
import { beginChange, button, expectText, signIn } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const ACME = { policy: "tokens", subject: "acme" };
const ACME_PAGE = "/subjects?name=acme";
const ACME_LIMIT = "/limits?policy=tokens&subject=acme";

/** Starts a node on which acme has the plan `pro`, and has used 500 of its 1,000 tokens. */
async function start(context: TestContext) {
  await stage.begin(context);
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
  await client.policies.put("images", { max: 10, per: "month" });
  await client.policies.put("tokens", { max: 100, per: "month" });
  await client.plans.put("pro", { limits: { tokens: { max: 1_000 } } });
  await client.plans.put("team", { limits: { tokens: { max: 5_000 } } });
  await client.subjects.update("acme", { plan: "pro" });
  await client.limit({ ...ACME, cost: 500 });
  const open = async (address: string): Promise<Page> => (await stage.open(node.url + address)).page;
  const openOperations = async (): Promise<Page> => {
    const page = await open("/counters");
    await page.getByRole("link", { name: "Operations" }).click();
    await button(page, "Sign in").click();
    await signIn(page, node.token);
    return page;
  };
  return { node, client, open, openOperations };
}

async function openDialog(page: Page, label: string, fields: Record<string, string> = {}): Promise<Locator> {
  await button(page, label).click();
  const dialog = page.getByRole("dialog");
  for (const [name, text] of Object.entries(fields))
    await dialog.getByLabel(name, { exact: true }).fill(text);
  return dialog;
}

const submit = (dialog: Locator): Promise<void> => dialog.locator("[type=submit]").click();

async function submitAndClose(dialog: Locator): Promise<void> {
  await submit(dialog);
  await dialog.waitFor({ state: "detached" });
}

/** Holds back the page's requests with this method, and returns the function that lets them continue. */
async function holdRequests(page: Page, method: string): Promise<() => void> {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  await page.route("**/v1/**", async (route) => {
    if (route.request().method() === method) await released;
    await route.continue();
  });
  return release;
}

describe("a dialog that is open while its subject is erased", () => {
  it.for([
    ["Grant credit…", ACME_PAGE, { Amount: "5" }],
    ["Change plan…", ACME_PAGE, {}],
    ["Void…", ACME_PAGE, {}],
    ["Override…", ACME_LIMIT, { Limit: "7" }],
    ["Remove override…", ACME_LIMIT, {}],
    ["Reset…", ACME_LIMIT, {}],
  ] as const)("does not store the name again with %s", async ([label, address, fields], context) => {
    const { client, open } = await start(context);
    await client.grants.put("tokens", "acme", "order-1", { amount: 10 });
    await client.policies.override("tokens", "acme", { max: 900 });
    const page = await open(address);
    const dialog = await openDialog(page, label, fields);
    // A hidden page does not poll, so it still shows the subject. The read lets its last poll end first.
    await page.evaluate(() => Object.defineProperty(document, "hidden", { value: true }));
    await client.subjects.get("acme");
    await client.subjects.erase("acme", { force: true });
    await submit(dialog);
    expect(await awaitText(dialog.locator(".ops-problem"))).toBeMessage("subject erased");
    expect((await client.subjects.search("acme")).subjects).toEqual([]);
    expect((await client.changes.page()).changes.filter(({ subject }) => subject === "acme")).toEqual([]);
  });

  it("notices the erasure of a subject with only past usage, and grants credit if the user insists", async (context) => {
    const { client, open } = await start(context);
    await client.usage.record({ ...ACME, subject: "ada", event: "job", by: 5, at: "2030-01-20T12:00:00Z" });
    const page = await open("/subjects?name=ada");
    await page.waitForResponse(/search=ada/);
    const checked = page.waitForResponse(/search=ada/);
    const dialog = await openDialog(page, "Grant credit…", { Amount: "5" });
    await dialog.getByLabel("Policy").selectOption("tokens");
    await checked;
    await client.subjects.erase("ada", { force: true });
    await submit(dialog);
    await dialog.getByRole("checkbox").check();
    expect(await violations(page)).toEqual([]);
    expect(await client.grants.list("tokens", "ada")).toEqual([]);
    await submitAndClose(dialog);
    expect(await client.grants.list("tokens", "ada")).toMatchObject([{ amount: 5n }]);
  });

  it("does not create the subject's counter again with an Add that has no condition", async (context) => {
    const { client, open } = await start(context);
    const key = "tokens:acme:2030-03";
    const { token } = await client.createToken("adder", { read: [""], increment: [""] });
    await client.setAccess({});
    const page = await open(`/counters?key=${key}`);
    await signIn(page, token);
    const dialog = await beginChange(page, "Add", "5");
    await client.subjects.erase("acme", { force: true });
    await submit(dialog);
    expect(await awaitText(dialog.locator(".change-alert"))).toBeMessage("subject erased");
    expect(await client.get(key)).toBeUndefined();
  });

  it.for([
    ["has usage", "tokens:acme", "subject erased"],
    ["does not exist yet", "images:acme:2030-03", "subject erased"],
    ["is a fixed window", "api:acme:window", "counter deleted meanwhile"],
  ] as const)("adds to a counter that %s only if the user insists", async ([, key, message], context) => {
    const { client, open } = await start(context);
    await client.policies.put("api", { max: 5, window: "1d", algorithm: "fixed" });
    await client.limit({ policy: "api", subject: "acme" });
    const page = await open(`/counters?key=${key}`);
    if (key !== "api:acme:window") await page.getByRole("link", { name: "Grant credit" }).waitFor();
    // Without the counter, the dialog needs a second request to see that the subject is stored.
    const checked = key.startsWith("images") && page.waitForResponse("**/v1/subjects/acme");
    const dialog = await beginChange(page, "Add", "5");
    await checked;
    await client.subjects.erase("acme", { force: true });
    for (let attempt = 0; attempt < 2; attempt++) {
      await submit(dialog);
      expect(await awaitText(dialog.locator(".change-alert"))).toBeMessage(message);
    }
    expect((await client.subjects.search("acme")).subjects).toEqual([]);
    await dialog.getByRole("checkbox").check();
    await submitAndClose(dialog);
    expect((await client.subjects.search("acme")).subjects).toEqual([{ subject: "acme" }]);
  });
});

describe("a dialog that is open during another change", () => {
  async function expectOneRefusal(
    dialog: Locator,
    state: RegExp,
    isUnchanged: () => Promise<boolean>,
  ): Promise<void> {
    await submit(dialog);
    const text = (await awaitText(dialog.locator(".ops-problem"))) ?? "";
    expect(text).toBeMessage("changed meanwhile", state.exec(text)?.[0] ?? "the new state");
    expect(await isUnchanged()).toBe(true);
    await submitAndClose(dialog);
    expect(await isUnchanged()).toBe(false);
  }

  it("undoes another plan, or a scheduled one, only after a second confirmation", async (context) => {
    const { client, open } = await start(context);
    const page = await open(ACME_PAGE);
    const read = () => client.subjects.get("acme");
    const dialog = await openDialog(page, "Change plan…");
    await client.subjects.update("acme", { plan: "team" });
    await page.locator("#subject-overview strong", { hasText: "team" }).waitFor();
    await expectOneRefusal(dialog, /The subject[^.]* team\./, async () => (await read()).plan === "team");
    await page.locator("#subject-overview strong", { hasText: "pro" }).waitFor();
    await openDialog(page, "Change plan…");
    await client.subjects.update("acme", { next: { plan: "team", from: "2030-04-01T00:00:00Z" } });
    await dialog.locator(".change-caution").waitFor();
    await expectOneRefusal(dialog, /The subject.* team from .* UTC\./, async () => "next" in (await read()));
  });

  it("overwrites or removes a newer override only after a second confirmation", async (context) => {
    const { client, open } = await start(context);
    const page = await open(ACME_LIMIT);
    const isKept = async () => (await client.policies.subject("tokens", "acme")).limit === 900n;
    for (const [label, fields] of [
      ["Override…", { Limit: "700" }],
      ["Remove override…", {}],
    ] as const) {
      const dialog = await openDialog(page, label, fields);
      await client.policies.override("tokens", "acme", { max: 900 });
      await expectOneRefusal(dialog, /The override.* 900\./, isKept);
      if (label === "Override…") await page.getByText("500 of 700 used").waitFor();
    }
  });

  it("revokes a new token with the same name only after a second confirmation", async (context) => {
    const { client, openOperations } = await start(context);
    await client.createToken("shop", { read: [""] });
    const dialog = await openDialog(await openOperations(), "Revoke shop");
    await client.revokeToken("shop");
    await client.createToken("shop", { read: [""] });
    await expectOneRefusal(
      dialog,
      /A new token.* UTC\./,
      async () => (await client.tokens()).tokens.length > 0,
    );
  });
});

describe("Grant credit", () => {
  it("preselects the quota that the customer uses or has used up, and asks if that is unclear", async (context) => {
    const { client, open } = await start(context);
    const page = await open(ACME_PAGE);
    const readPreselected = async (): Promise<string> => {
      await page.reload();
      return (await openDialog(page, "Grant credit…")).getByLabel("Policy").inputValue();
    };
    expect(await readPreselected()).toBe("tokens");
    await client.limit({ policy: "images", subject: "acme" });
    expect(await readPreselected()).toBe("");
    await client.limit({ ...ACME, cost: 500 });
    expect(await readPreselected()).toBe("tokens");
  });

  it("grants a new customer credit once a policy is chosen", async (context) => {
    const { client, open } = await start(context);
    const dialog = await openDialog(await open("/subjects?name=new"), "Grant credit…", { Amount: "5" });
    await submit(dialog);
    expect(await awaitText(dialog.getByRole("alert"))).toBeMessage("no policy chosen");
    await dialog.getByLabel("Policy").selectOption("tokens");
    await submitAndClose(dialog);
    expect(await client.grants.list("tokens", "new")).toMatchObject([{ amount: 5n }]);
  });
});

describe("a dialog that offers only what can succeed", () => {
  it("offers Bill again for this month's spent grant, but not for last month's", async (context) => {
    const { node, client, open } = await start(context);
    for (const month of ["march", "april"]) {
      if (month === "april") await node.advance("31d");
      await client.grants.put("images", "acme", month, { amount: 5 });
      await client.limit({ policy: "images", subject: "acme", cost: 15 });
    }
    const page = await open(ACME_PAGE);
    const grants = page.getByRole("table", { name: "Grants of images" });
    await expectText(grants.locator("td[data-label=Action]"), ["Bill again…", ""]);
    await expectText(grants.locator("tbody th"), ["april", "march"]);
  });

  it("does not preview a decrement of a policy's period", async (context) => {
    const page = await (await start(context)).open("/counters?key=tokens:acme:2030-03");
    await page.getByRole("link", { name: "Grant credit" }).waitFor();
    const dialog = await beginChange(page, "Add", "-5");
    expect(await awaitText(dialog.locator(".one-error"))).toBeMessage("decrement of a period");
    expect(await button(dialog, "Add").isDisabled()).toBe(true);
    expect(await dialog.locator(".change-new").count()).toBe(0);
  });

  it("says that a blocked subject stays refused after a grant", async (context) => {
    const { client, open } = await start(context);
    await client.policies.put("api", { max: 1, window: "1m", blockFor: "1h" });
    await client.limit({ policy: "api", subject: "acme" });
    await client.limit({ policy: "api", subject: "acme" });
    await client.policies.override("tokens", "acme", { max: 0 });
    const dialog = await openDialog(await open(ACME_PAGE), "Grant credit…", { Amount: "5" });
    const [timed, override] = await dialog.locator(".change-caution").allTextContents();
    expect(timed).toMatch(/ api .* 2030-03-21 10:3\d:\d\d UTC\.$/);
    expect(override).toBeMessage("grant despite an override of 0", "tokens");
    await submitAndClose(dialog);
    expect((await client.limit(ACME)).allowed).toBe(false);
  });
});

describe("Change plan", () => {
  it("warns that the next call will be refused, and of an override that keeps the old limit", async (context) => {
    const { client, open } = await start(context);
    const page = await open(ACME_PAGE);
    const dialog = await openDialog(page, "Change plan…");
    const cautions = dialog.locator(".change-caution");
    await dialog.getByLabel("Plan").selectOption("");
    expect(await awaitText(cautions)).toBeMessage("next call refused", "tokens", 500, 100);
    await dialog.getByLabel("Plan").selectOption("team");
    await expectText(cautions, []);
    await client.policies.override("tokens", "acme", { max: 800 });
    expect(await awaitText(cautions)).toBeMessage("override keeps the limit", "tokens", 800, "5,000");
    expect(await violations(page)).toEqual([]);
  });
});

describe("Set on a counter with holds", () => {
  it("gives an example for each choice, shows what a release does, and warns of a result below 0", async (context) => {
    const { client, open } = await start(context);
    await client.set("pears", 10);
    await client.holdCart({ event: "order-1", items: { pears: 4 }, hold: "1h" });
    const page = await open("/counters?key=pears");
    const dialog = await beginChange(page, "Set", "3");
    const [excludes, includes] = await dialog.locator(".change-force .faint").allTextContents();
    expect(excludes).toBeMessage("example without holds", 10, 3, 10, 7);
    expect(includes).toBeMessage("example with holds", 10, 3, 7);
    await dialog.getByLabel("excludes").check();
    expect(await awaitText(dialog.locator(".change-caution"))).toBeMessage("result below 0", 1);
    expect(await violations(page)).toEqual([]);
    await dialog.getByLabel("includes").check();
    await dialog.getByText("rises to 7").waitFor();
    await expectText(dialog.locator(".change-caution"), []);
    await submitAndClose(dialog);
    await client.release("pears", "order-1");
    expect((await client.get("pears"))?.value).toBe(7n);
  });

  it("warns if the release of holds that add would leave less than 0", async (context) => {
    const { client, open } = await start(context);
    await client.batch([{ key: "seats", by: 4, once: "order-1", hold: "1h" }]);
    const dialog = await beginChange(await open("/counters?key=seats"), "Set", "3");
    await dialog.getByLabel("includes").check();
    await dialog.getByText("falls to -1").waitFor();
    expect(await awaitText(dialog.locator(".change-caution"))).toBeMessage("below 0 after a release");
  });
});

describe("a dialog whose request is pending", () => {
  it.for([
    ["Revoke old", "DELETE", {}, []],
    ["Create token", "POST", { Name: "shop" }, ["old", "shop"]],
  ] as const)("stays open despite Cancel and Escape: %s", async ([label, method, fields, names], context) => {
    const { client, openOperations } = await start(context);
    await client.createToken("old", { read: [""] });
    const page = await openOperations();
    const dialog = await openDialog(page, label, fields);
    const release = await holdRequests(page, method);
    await submit(dialog);
    expect(await awaitText(dialog.locator(".ops-buttons p"))).toBeMessage("request pending");
    await button(dialog, "Cancel").click({ force: true });
    for (let press = 0; press < 3; press++) await page.keyboard.press("Escape");
    await expect.poll(() => dialog.isVisible()).toBe(true);
    expect(await violations(page)).toEqual([]);
    release();
    await page.locator("dialog.ops-dialog").waitFor({ state: "detached" });
    expect((await client.tokens()).tokens.map(({ name }) => name).sort()).toEqual(names);
  });

  it("does not close the next dialog if the user has left it with the Back button", async (context) => {
    const { openOperations } = await start(context);
    const page = await openOperations();
    const release = await holdRequests(page, "POST");
    await submit(await openDialog(page, "Create token", { Name: "shop" }));
    await page.goBack();
    await page.goForward();
    const dialog = await openDialog(page, "Create token");
    release();
    await page.getByLabel("Secret of shop").waitFor();
    expect(await dialog.isVisible()).toBe(true);
    await page.keyboard.press("Escape");
    await page.locator("dialog.ops-dialog").waitFor({ state: "detached" });
  });
});

describe("Create token", () => {
  it("keeps the secret across a change of view until Done, and out of the browser's storage", async (context) => {
    const page = await (await start(context)).openOperations();
    await submitAndClose(await openDialog(page, "Create token", { Name: "shop" }));
    const field = page.getByLabel("Secret of shop");
    const secret = await field.inputValue();
    const leaveAndReturn = async (): Promise<void> => {
      await page.getByRole("link", { name: "Counters" }).click();
      await page.getByRole("link", { name: "Operations" }).click();
      await button(page, "Revoke shop").waitFor();
    };
    await leaveAndReturn();
    expect(await field.inputValue()).toBe(secret);
    expect(await page.evaluate(() => JSON.stringify([sessionStorage, localStorage]))).not.toContain(secret);
    await button(page, "Done").click();
    await leaveAndReturn();
    expect(await field.count()).toBe(0);
  });

  it("hides the secret of a token that is revoked elsewhere, even if a new one has its name", async (context) => {
    const { client, openOperations } = await start(context);
    const page = await openOperations();
    for (const name of ["kept", "revoked", "rotated"]) {
      await submitAndClose(await openDialog(page, "Create token", { Name: name }));
      await button(page, `Revoke ${name}`).waitFor();
    }
    for (const name of ["revoked", "rotated"]) await client.revokeToken(name);
    await client.createToken("rotated", { read: [""] });
    await page.getByRole("link", { name: "Counters" }).click();
    await page.getByRole("link", { name: "Operations" }).click();
    await expectText(page.locator(".ops-secret strong"), ["Secret of kept."]);
  });

  it("hides the secret from the next operator who signs in on the same page", async (context) => {
    const { node, client, open } = await start(context);
    const { token } = await client.createToken("ada", { read: [""], operate: [""] });
    await client.setAccess({});
    const page = await open("/operations");
    await signIn(page, token);
    await submitAndClose(await openDialog(page, "Create token", { Name: "shop" }));
    await submit(await openDialog(page, "Revoke ada"));
    await signIn(page, node.token);
    await button(page, "Revoke shop").waitFor();
    expect(await page.getByLabel("Secret of shop").count()).toBe(0);
  });

  it("explains an outage without the client's attempts", async (context) => {
    const page = await (await start(context)).openOperations();
    const dialog = await openDialog(page, "Create token", { Name: "shop" });
    const json = { code: "NO_LEADER", outcome: "not-applied", detail: "no leader", retryAfterMs: 60_000 };
    await page.route("**/v1/tokens", (route) => route.fulfill({ status: 503, json }));
    await submit(dialog);
    expect(await awaitText(dialog.getByRole("alert"))).toMatch(/^The cluster is unavailable/);
  });

  it("reads stock:* as the prefix stock:, and refuses a star inside a prefix", async (context) => {
    const { client, openOperations } = await start(context);
    const fields = { Name: "shop", "Key prefix 1": "stock:*:eu" };
    const dialog = await openDialog(await openOperations(), "Create token", fields);
    await submit(dialog);
    expect(await awaitText(dialog.getByRole("alert"))).toBeMessage("star inside a prefix");
    await dialog.getByLabel("Key prefix 1").fill("stock:*");
    await dialog.getByText("“stock:”").waitFor();
    await submitAndClose(dialog);
    expect((await client.tokens()).tokens).toMatchObject([{ may: { read: ["stock:"] } }]);
  });
});

it("every expiry field refuses 30 February, and takes never in any case", async (context) => {
  const { client, openOperations, open } = await start(context);
  await client.set("pears", 1, { expires: "1h" });
  const dialogs = [
    await openDialog(await openOperations(), "Create token", { Name: "shop" }),
    await openDialog(await open(ACME_PAGE), "Grant credit…", { Amount: "5" }),
    await beginChange(await open("/counters?key=pears"), "Expire"),
  ];
  for (const dialog of dialogs) {
    const field = dialog.getByLabel("Expires");
    for (const text of ["2091-02-30", "2091-02-29T08:00:00+01:00"]) {
      await field.fill(text);
      await field.press("Enter");
      const problem = dialog.locator(".ops-problem, .one-error", { hasText: text.slice(0, 10) });
      expect(await problem.textContent()).toBeMessage("no such date", text.slice(0, 10));
    }
    await field.fill("Never");
    await submitAndClose(dialog);
  }
  const stored = [
    ...(await client.tokens()).tokens,
    ...(await client.grants.list("tokens", "acme")),
    await client.get("pears"),
  ];
  expect(stored.map((one) => one?.expiresAt)).toEqual([undefined, undefined, undefined]);
});

it("every field for a time takes a time as the page shows it", async (context) => {
  const { client, openOperations, open } = await start(context);
  await client.set("pears", 1);
  const shown = "2091-01-31 08:15:30 UTC";
  await submitAndClose(
    await openDialog(await openOperations(), "Create token", { Name: "shop", Expires: shown }),
  );
  await submitAndClose(
    await openDialog(await open(ACME_PAGE), "Grant credit…", { Amount: "5", Expires: shown }),
  );
  await submitAndClose(await beginChange(await open("/counters?key=pears"), "Expire", shown));
  await submitAndClose(await openDialog(await open(ACME_LIMIT), "Override…", { Anchor: shown }));
  const stored = [
    (await client.tokens()).tokens[0]?.expiresAt,
    (await client.grants.list("tokens", "acme"))[0]?.expiresAt,
    (await client.get("pears"))?.expiresAt,
    (await client.policies.subject("tokens", "acme")).override?.anchor,
  ];
  expect(stored.map((time) => Date.parse(time ?? ""))).toEqual(stored.map(() => Date.parse(shown)));
});

it("a form names a wrong field by its label, without the terms of the API", async (context) => {
  const { openOperations, open } = await start(context);
  const forms = [
    [
      await openDialog(await openOperations(), "Create token", { Name: "shop" }),
      {
        Name: "anonymous",
        Tenant: "A b",
        "Key prefix 1": "x".repeat(600),
        "Rate limit": "9999999",
        Expires: "soon",
      },
    ],
    [
      await openDialog(await open(ACME_PAGE), "Grant credit…", { Amount: "5" }),
      { Amount: "0", Expires: "0s" },
    ],
    [
      await openDialog(await open(ACME_LIMIT), "Override…"),
      { "Maximum overage": "9".repeat(20), "Time zone": "Mars", Anchor: "Monday" },
    ],
  ] as const;
  const problems: (string | null)[] = [];
  for (const [dialog, mistakes] of forms)
    for (const [label, text] of Object.entries(mistakes)) {
      const field = dialog.getByLabel(label, { exact: true });
      const valid = await field.inputValue();
      await field.fill(text);
      await submit(dialog);
      const alert = dialog.getByRole("alert").filter({ hasNotText: problems.at(-1) ?? /^$/ });
      problems.push(await awaitText(alert));
      await field.fill(valid);
    }
  expect(problems.join("\n")).toBeMessage("problems of forms");
  expect(problems.join()).not.toMatch(/"|; got|[a-z][A-Z]|64-bit|\d{19}|\dT\d/);
});
