/** The style sheet of the pages below /docs. Text has a contrast of at least 4.5:1 in the light and the dark theme. */
export const DOCS_STYLE = `:root {
  --text: #1b1f24; --ground: #ffffff; --panel: #f3f5f7; --line: #d0d7de; --link: #0a58ca;
}
@media (prefers-color-scheme: dark) {
  :root {
    --text: #e6edf3; --ground: #0f1419; --panel: #1a2129; --line: #343d47; --link: #6cb0ff;
  }
}
* { box-sizing: border-box; }
html { scroll-padding-top: 1rem; }
body {
  margin: 0; color: var(--text); background: var(--ground); font: 1rem/1.55 system-ui, sans-serif;
  display: grid; grid-template-columns: minmax(14rem, 20rem) minmax(0, 1fr); grid-template-areas: "head head" "menu main";
}
header { grid-area: head; border-bottom: 1px solid var(--line); }
header ul { display: flex; flex-wrap: wrap; gap: 0.25rem 1.25rem; margin: 0; padding: 0.75rem 1.25rem; list-style: none; }
header li:first-child { font-weight: 700; margin-right: auto; }
header .menu { display: none; }
#manual-menu {
  grid-area: menu; padding: 1rem; border-right: 1px solid var(--line); font-size: 0.875rem;
  position: sticky; top: 0; height: 100vh; overflow-y: auto;
}
#manual-menu summary { padding: 0.4rem 0.25rem; font-weight: 600; cursor: pointer; }
#manual-menu ul { margin: 0 0 0.5rem 0.85rem; padding: 0; list-style: none; }
#manual-menu ul.headings { margin-left: 0.5rem; padding-left: 0.5rem; border-left: 1px solid var(--line); }
#manual-menu a { display: block; padding: 0.25rem 0.5rem; border-radius: 4px; text-decoration: none; }
#manual-menu a:hover { text-decoration: underline; }
#manual-menu a[aria-current] { color: var(--text); background: var(--panel); font-weight: 600; }
#manual-menu a[href^="#chapter-"] { margin-top: 0.5rem; font-weight: 600; }
.api-copy:not(:has(:target)), .index:has(+ .api-copy :target) { display: none; }
main { grid-area: main; padding: 1rem 1.5rem 4rem; max-width: 58rem; }
main:focus, #manual-menu:focus { outline: none; }
h1 { font-size: 1.7rem; line-height: 1.2; }
h2 { font-size: 1.35rem; margin-top: 3rem; }
h3 { font-size: 1.05rem; margin-top: 2.25rem; padding-top: 1rem; border-top: 1px solid var(--line); }
h1, h2, h3 { overflow-wrap: anywhere; }
h2 a, h3 a, h4 a { color: inherit; text-decoration: none; }
h2 a:hover, h3 a:hover { text-decoration: underline; }
a { color: var(--link); }
a:focus-visible, summary:focus-visible, .wide:focus-visible { outline: 3px solid var(--link); outline-offset: 2px; }
code, pre { font-family: ui-monospace, monospace; font-size: 0.9em; }
pre {
  margin: 0.5rem 0; padding: 0.75rem; background: var(--panel); border: 1px solid var(--line); border-radius: 6px;
  white-space: pre-wrap; overflow-wrap: anywhere;
}
p, li { overflow-wrap: anywhere; }
img { max-width: 100%; height: auto; border: 1px solid var(--line); border-radius: 6px; }
blockquote { margin: 1rem 0; padding-left: 1rem; border-left: 3px solid var(--line); }
pre code { font-size: 1em; }
.wide { overflow-x: auto; }
table { border-collapse: collapse; margin: 0.5rem 0; }
th, td { padding: 0.35rem 0.75rem; border: 1px solid var(--line); text-align: left; vertical-align: top; }
.skip { position: absolute; left: -999px; }
.skip:focus { left: 0.5rem; top: 0.5rem; padding: 0.5rem; background: var(--ground); z-index: 1; }
@media (max-width: 52rem) {
  body { grid-template-columns: minmax(0, 1fr); grid-template-areas: "head" "main" "menu"; }
  header li:first-child { flex: 1 0 60%; order: -2; }
  header .menu { display: block; order: -1; }
  #manual-menu { position: static; height: auto; min-height: 100vh; border-right: 0; border-top: 1px solid var(--line); }
  main { padding: 0.5rem 1rem 3rem; }
}
@media print { header, nav { display: none; } body { display: block; } }
`;
