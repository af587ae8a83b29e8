/** Helpers that create and update DOM elements. None of them parses HTML from a string. */

export type Child = Node | string | number | undefined | false;

/**
 * HTML attributes by name. A function is added as an event listener (`onclick`). The value true sets an attribute
 * without a value, and undefined or false omits the attribute.
 *
 * The page's Content Security Policy forbids `style`, so use {@link setCssVariables} instead.
 */
export type Attributes = Readonly<
  Record<string, string | number | boolean | undefined | ((event: Event) => void)>
>;

export function h<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag);
  setAttributes(element, attributes);
  append(element, children);
  return element;
}

export function svg<K extends keyof SVGElementTagNameMap>(
  tag: K,
  attributes: Attributes = {},
  ...children: readonly Child[]
): SVGElementTagNameMap[K] {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  setAttributes(element, attributes);
  append(element, children);
  return element;
}

function setAttributes(element: Element, attributes: Attributes): void {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value);
    else setAttribute(element, name, value);
  }
}

/** Sets or removes an attribute. Changes the document only if the value differs. */
export function setAttribute(
  element: Element,
  name: string,
  value: string | number | boolean | undefined,
): void {
  if (value === undefined || value === false) {
    if (element.hasAttribute(name)) element.removeAttribute(name);
    return;
  }
  const text = value === true ? "" : String(value);
  if (element.getAttribute(name) !== text) element.setAttribute(name, text);
}

function append(element: Element, children: readonly Child[]): void {
  for (const child of children) {
    if (child !== undefined && child !== false)
      element.append(typeof child === "number" ? String(child) : child);
  }
}

/** Sets the text only if it differs, so that screen readers announce only real changes. */
export function setText(node: Node, text: string): void {
  if (node.textContent !== text) node.textContent = text;
}

/**
 * Sets CSS variables (`--name`) on an element. The Content Security Policy allows this, unlike a `style` attribute.
 */
export function setCssVariables(
  element: HTMLElement | SVGElement,
  values: Readonly<Record<string, string | number>>,
): void {
  for (const [name, value] of Object.entries(values)) {
    const text = String(value);
    if (element.style.getPropertyValue(name) !== text) element.style.setProperty(name, text);
  }
}

/**
 * Updates the children of `parent` to match `items`, in order. Elements whose key remains are reused, which preserves
 * focus, selection and animations.
 */
export function updateKeyedChildren<T, E extends Element>(
  parent: Element,
  items: readonly T[],
  rules: {
    readonly key: (item: T) => string;
    readonly make: (item: T) => E;
    readonly update?: (element: E, item: T) => void;
  },
): void {
  const known = elementsByParent.get(parent) ?? new Map<string, Element>();
  elementsByParent.set(parent, known);
  const wanted = new Set(items.map(rules.key));
  for (const [key, element] of known) {
    if (wanted.has(key)) continue;
    element.remove();
    known.delete(key);
  }
  let previous: Element | undefined;
  for (const item of items) {
    const key = rules.key(item);
    let element = known.get(key) as E | undefined;
    if (element === undefined) {
      element = rules.make(item);
      known.set(key, element);
    }
    rules.update?.(element, item);
    const position: Element | null =
      previous === undefined ? parent.firstElementChild : previous.nextElementSibling;
    if (position !== element) parent.insertBefore(element, position);
    previous = element;
  }
}

const elementsByParent = new WeakMap<Element, Map<string, Element>>();
