/**
 * Adds the search, the copy buttons and the theme switch to the pages below /docs. This file is JavaScript, because the
 * node serves it to browsers without a build step.
 * @typedef {Record<"id" | "page" | "heading" | "text", string>} Entry - see `SearchEntry` in docs-search.ts.
 */

/** The node's URL, including the sub-path of a proxy. */
const ROOT = new URL("..", import.meta.url).href;
/** Shared with the dashboard. */
const THEME_KEY = "raftally-theme";
const MAX_RESULTS = 20;
/** One changed letter turns a shorter word into an unrelated word, such as "tier" into "timer". */
const TYPO_MIN_CHARACTERS = 5;
const EXCERPT_CHARACTERS = 200;
const COPY_FEEDBACK_MS = 2_000;

const select = (/** @type {string} */ selector) =>
  /** @type {HTMLElement} */ (document.querySelector(selector));
const dialog = /** @type {HTMLDialogElement} */ (select("dialog"));
const input = /** @type {HTMLInputElement} */ (select("dialog input"));

function create(
  /** @type {string} */ tag,
  /** @type {object} */ properties,
  /** @type {(Node | string)[]} */ ...children
) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/** Copies only the commands of a transcript, without the prompts and the output. */
async function copy(/** @type {Element} */ block) {
  const commands = [...block.querySelectorAll("kbd")].map((command) => command.textContent);
  const text = commands.join("\n") || (block.querySelector("code")?.textContent ?? "");
  if (isSecureContext) return navigator.clipboard.writeText(text);
  // Plain HTTP on another machine has no Clipboard API.
  const field = /** @type {HTMLTextAreaElement} */ (block.appendChild(create("textarea", { value: text })));
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  if (!isCopied) throw new Error("the browser refused to copy");
}

/** Prefers the exact phrase, such as `--rate-limit`, and whole pages. Pages for contributors come last. */
function weigh(
  /** @type {string} */ id,
  /** @type {string} */ _term,
  /** @type {Partial<Entry>} */ entry = {},
) {
  const isExact = `${findTopic(id)} ${entry.page} ${entry.heading} ${entry.text}`
    .toLowerCase()
    .includes(input.value.trim().toLowerCase());
  return (isExact ? 4 : 1) * (id.includes("#") ? 1 : 2) * (/project\/|internals\//.test(id) ? 0.4 : 1);
}

/** A guide's file name of one word is its topic, which its title may lack: "Back up and restore" is in `backups`. */
function findTopic(/** @type {string} */ id) {
  return /\/(?:how-to|operations)\/(\w+)$/.exec(id)?.[1] ?? "";
}

async function loadSearch() {
  const [{ default: MiniSearch }, response] = await Promise.all([
    import("minisearch"),
    fetch(`${ROOT}docs/search.json`),
  ]);
  if (!response.ok) throw new Error(`status ${response.status}`);
  const index = new MiniSearch({
    fields: ["topic", "page", "heading", "text"],
    extractField: (/** @type {Entry} */ entry, field) =>
      field === "topic" ? findTopic(entry.id) : entry[/** @type {keyof Entry} */ (field)],
    storeFields: ["page", "heading", "text"],
    tokenize: (text) => text.split(/[^\p{L}\p{N}]+/u),
    // "quotas" also finds "quota".
    processTerm: (term) => term.toLowerCase().replace(/(?<=\w\w[^s])s$/, ""),
    searchOptions: {
      boost: { topic: 4, page: 2, heading: 3 },
      prefix: true,
      combineWith: "AND",
      boostDocument: weigh,
    },
  });
  await index.addAllAsync(await response.json(), { chunkSize: 200 });
  return index;
}

/** @type {ReturnType<typeof loadSearch> | undefined} */
let loading;

async function search() {
  const status = select("dialog p");
  if (loading === undefined) status.textContent = "Loading…";
  loading ??= loadSearch();
  try {
    const index = await loading;
    const query = input.value.replace(/(?<!\S)(?:a|an|can|do|how|i|the|to)(?= )/gi, "").trim();
    const exact = index.search(query);
    const fuzzy = (/** @type {string} */ term) => term.length >= TYPO_MIN_CHARACTERS && 0.25;
    const found = exact.length > 0 ? exact : index.search(query, { fuzzy, combineWith: "OR" });
    const label = exact.length > 0 ? "Results" : "No exact match. Similar results";
    const shown = found.slice(0, MAX_RESULTS);
    select("dialog ol").replaceChildren(
      ...shown.map((result) => resultItem(/** @type {Entry & typeof result} */ (result))),
    );
    status.textContent =
      query && (found.length === 0 ? "No results." : `${label}: ${shown.length} of ${found.length}.`);
  } catch (error) {
    loading = undefined;
    status.textContent = `The search could not be loaded (${error}). Type to try again.`;
  }
}

function resultItem(/** @type {Entry & { terms: string[] }} */ { id, page, heading, text, terms }) {
  // Terms consist of letters and digits, so they need no escaping.
  const pattern = new RegExp(`\\b((?:${terms.join("|")})[a-z]*)`, "i");
  const mark = (/** @type {string} */ words) =>
    words.split(pattern).map((part, index) => (index % 2 === 0 ? part : create("mark", {}, part)));
  const start = text.lastIndexOf(" ", text.search(pattern) - EXCERPT_CHARACTERS / 4) + 1;
  const end = start + EXCERPT_CHARACTERS;
  const excerpt = `${start > 0 ? "… " : ""}${text.slice(start, end)}${end < text.length ? "…" : ""}`;
  const title = create("strong", {}, ...mark(heading === "" ? page : `${page} › ${heading}`));
  return create(
    "li",
    {},
    create("a", { href: ROOT + id, onclick: () => dialog.close() }, title, ...mark(excerpt)),
  );
}

/** A fast typist presses Enter before the index has loaded. */
async function openFirstResult() {
  await search();
  if (dialog.open) dialog.querySelector("a")?.click();
}

function openSearch() {
  dialog.showModal();
  input.select();
  void search();
}

function handleKey(/** @type {KeyboardEvent} */ event) {
  const stops = [input, ...dialog.querySelectorAll("a")];
  const step = ["ArrowUp", "", "ArrowDown"].indexOf(event.key) - 1;
  if (!dialog.open && (event.key === "/" || (event.key === "k" && (event.ctrlKey || event.metaKey))))
    openSearch();
  else if (dialog.open && event.key === "Escape") dialog.close();
  else if (dialog.open && Math.abs(step) === 1)
    stops.at((stops.indexOf(/** @type {HTMLAnchorElement} */ (event.target)) + step) % stops.length)?.focus();
  else if (event.key === "Enter" && event.target === input) void openFirstResult();
  else return;
  event.preventDefault();
}

/** @param {string} [choice] - saved for later pages. By default, the saved theme is applied. */
function applyTheme(choice) {
  const { dataset } = document.documentElement;
  dataset["theme"] = choice ?? "";
  try {
    if (choice === undefined) dataset["theme"] = localStorage.getItem(THEME_KEY) ?? "";
    else localStorage.setItem(THEME_KEY, choice);
  } catch {
    // The browser may refuse access to local storage.
  }
}

/** Follows the link that stands in for a heading on another page. See `forwardingHtml` in api-anchors.ts. */
function forward() {
  const target = document.getElementById(location.hash.slice(1));
  if (target instanceof HTMLAnchorElement && target.matches(".forward a")) location.replace(target.href);
}

forward();
addEventListener("hashchange", forward);
applyTheme();
select(".theme").onclick = () =>
  applyTheme(getComputedStyle(document.body).colorScheme === "dark" ? "light" : "dark");
select(".find").onclick = openSearch;
select("dialog button").onclick = () => dialog.close();
input.oninput = search;
document.onkeydown = handleKey;
for (const button of document.querySelectorAll("header button")) button.removeAttribute("hidden");
for (const url of document.querySelectorAll(".node-url")) url.textContent = ROOT.slice(0, -1);
for (const block of document.querySelectorAll(".code")) {
  const button = block.appendChild(create("button", { type: "button", ariaLive: "polite" }, "Copy"));
  button.onclick = async () => {
    button.textContent = await copy(block).then(
      () => "Copied",
      () => "Not copied",
    );
    button.focus();
    setTimeout(() => button.replaceChildren("Copy"), COPY_FEEDBACK_MS);
  };
}
