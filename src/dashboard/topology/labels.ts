const LABEL_LENGTH_MAX = 9;

/** Returns a label for each ID, in the same order. If no way of shortening keeps them distinct, returns the IDs. */
export function nodeLabels(ids: readonly string[]): readonly string[] {
  const prefix = commonPrefix(ids);
  const shorteners: readonly ((id: string) => string)[] = [
    (id) => `…${id.slice(prefix.length)}`,
    (id) => `${id.slice(0, 4)}…${id.slice(-4)}`,
    (id) => `${id.slice(0, LABEL_LENGTH_MAX - 1)}…`,
  ];
  if (ids.every(fits)) return ids;
  const candidates = shorteners.map((shorten, index) =>
    // The common prefix is removed from every ID, so that raftally-9 and raftally-10 look alike.
    ids.map((id) => (fits(id) && index > 0 ? id : shorten(id))),
  );
  return candidates.find((labels) => labels.every(fits) && new Set(labels).size === ids.length) ?? ids;
}

function fits(label: string): boolean {
  return label.length <= LABEL_LENGTH_MAX;
}

/** The longest prefix that all IDs share and that is followed by a separator: "raftally" for "raftally-0". */
function commonPrefix([first = "", ...others]: readonly string[]): string {
  const ends = [...first.matchAll(/[-_.]/g)].map(({ index }) => index);
  return first.slice(
    0,
    ends.findLast((end) => others.every((id) => id.startsWith(first.slice(0, end + 1)))) ?? 0,
  );
}
