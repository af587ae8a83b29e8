import type { VNode } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { NodeDot } from "../app/node-dot.tsx";
import { useCluster } from "../app/services.ts";
import { useShortcuts } from "../app/shortcuts.tsx";
import { formatTime } from "../format.ts";
import type { FeedEvent } from "../model/view.ts";

/** The filter buttons, and the kinds of events that each one shows or hides. */
const GROUPS: readonly { readonly name: string; readonly kinds: readonly string[] }[] = [
  { name: "Elections", kinds: ["election", "role", "leader"] },
  { name: "Membership", kinds: ["configuration", "started", "stopping"] },
  { name: "Links", kinds: ["link"] },
  { name: "Disks", kinds: ["disk", "snapshot"] },
  { name: "Alarms", kinds: ["alarm"] },
];

const SHOWN_MAX = 120;

export function EventsPanel(): VNode {
  const events = useCluster((view) => view.events);
  const [search, setSearch] = useState("");
  const [hidden, setHidden] = useState<readonly string[]>([]);
  const toggle = (name: string): void =>
    setHidden(hidden.includes(name) ? hidden.filter((other) => other !== name) : [...hidden, name]);
  const query = search.trim().toLowerCase();
  const matching = events
    .filter((event) => matchesFilter(event, hidden, query))
    .slice(-SHOWN_MAX)
    .reverse();
  const save = (
    <button class="button quiet small" type="button" onClick={() => saveAsJson(events)}>
      Save as JSON
    </button>
  );
  return (
    <Card name="events" title="Events" actions={save}>
      <div id="events">
        <Filter search={search} hidden={hidden} onSearch={setSearch} onToggle={toggle} />
        {matching.length === 0 ? (
          <p class="faint">{events.length === 0 ? "No events yet." : "No event matches the filter."}</p>
        ) : (
          <ol class="feed" tabIndex={0} aria-label="Events, newest first">
            {matching.map((event) => (
              <EventRow key={event.key} event={event} />
            ))}
          </ol>
        )}
      </div>
    </Card>
  );
}

interface FilterProps {
  readonly search: string;
  /** The names of the groups that are switched off. */
  readonly hidden: readonly string[];
  readonly onSearch: (text: string) => void;
  readonly onToggle: (group: string) => void;
}

function Filter({ search, hidden, onSearch, onToggle }: FilterProps): VNode {
  const field = useRef<HTMLInputElement>(null);
  const focus = (): void => {
    field.current?.focus();
    field.current?.scrollIntoView({ block: "center" });
  };
  useShortcuts([{ key: "e", description: "filter the events", run: focus }]);
  return (
    <div class="feed-tools">
      <input
        ref={field}
        class="field"
        type="search"
        placeholder="Filter: n2, term 8, snapshot …"
        aria-label="Filter the events"
        autocomplete="off"
        value={search}
        onInput={({ currentTarget }) => onSearch(currentTarget.value)}
      />
      <div class="chips">
        {GROUPS.map(({ name }) => (
          <button
            key={name}
            class="button quiet small chip"
            type="button"
            aria-pressed={!hidden.includes(name)}
            onClick={() => onToggle(name)}
          >
            {name}
          </button>
        ))}
      </div>
    </div>
  );
}

function matchesFilter(event: FeedEvent, hidden: readonly string[], query: string): boolean {
  const group = GROUPS.find(({ kinds }) => kinds.includes(event.kind));
  if (group !== undefined && hidden.includes(group.name)) return false;
  if (query === "") return true;
  const text =
    `${event.node} ${event.kind} term ${event.term} ${event.peer ?? ""} ${event.text}`.toLowerCase();
  return query.split(/\s+/).every((word) => text.includes(word));
}

function EventRow({ event }: { readonly event: FeedEvent }): VNode {
  const time = useMemo(() => formatTime(event.atMs), [event.atMs]);
  return (
    <li data-kind={event.kind}>
      <time class="faint" dateTime={new Date(event.atMs).toISOString()}>
        {time}
      </time>
      <span class="feed-node">
        <NodeDot id={event.node} />
        {event.node}
      </span>
      <span class="feed-text">{event.text}</span>
      <span class="faint feed-term">term {event.term}</span>
    </li>
  );
}

function saveAsJson(events: readonly FeedEvent[]): void {
  const blob = new Blob([`${JSON.stringify(events, undefined, 2)}\n`], { type: "application/json" });
  const url = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href: url, download: "raftally-events.json" }).click();
  setTimeout(() => URL.revokeObjectURL(url), 10_000);
}
