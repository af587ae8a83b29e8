import type { ComponentChildren, VNode } from "preact";

interface CardProps {
  /** The card gets the ID `NAME-card`, and its heading `NAME-heading`. */
  readonly name: string;
  readonly title: string;
  /** The number of the page's 12 columns that the card takes on a wide screen. By default all. */
  readonly span?: 5 | 7;
  /** Shown beside the heading. */
  readonly actions?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Card({ name, title, span, actions, children }: CardProps): VNode {
  const heading = `${name}-heading`;
  return (
    <section
      class={span === undefined ? "card" : `card span-${span}`}
      id={`${name}-card`}
      aria-labelledby={heading}
    >
      <header>
        <h2 id={heading}>{title}</h2>
        {actions}
      </header>
      {children}
    </section>
  );
}
