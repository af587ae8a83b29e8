interface Page {
  /** Undefined on the last page. */
  readonly cursor: string | undefined;
}

/** Yields the pages from `start` to the last one. A page is requested only when the loop asks for it. */
export async function* followCursor<T extends Page>(
  read: (cursor: string | undefined) => Promise<T>,
  start?: string,
): AsyncGenerator<T, void, void> {
  let cursor = start;
  do {
    const page = await read(cursor);
    yield page;
    cursor = page.cursor;
  } while (cursor !== undefined);
}
