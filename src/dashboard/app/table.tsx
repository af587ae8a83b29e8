import type { ComponentChildren, VNode } from "preact";

interface TableProps<Row> {
  readonly label: string;
  readonly rows: readonly Row[];
  /** Keeps the focus and a click on the same row when a poll inserts another above it. */
  readonly rowKey?: (row: Row) => string;
  /** The cells, by the title of their column. The first column names the row. */
  readonly columns: Readonly<Record<string, (row: Row) => ComponentChildren>>;
}

/** On a narrow screen, each row becomes a block of labeled lines. Without rows, there is no table. */
export function Table<Row>({ label, rows, rowKey, columns }: TableProps<Row>): VNode | null {
  if (rows.length === 0) return null;
  const [first, ...others] = Object.entries(columns);
  return (
    <table class="ops-table" aria-label={label}>
      <thead>
        <tr>
          {Object.keys(columns).map((name) => (
            <th key={name} scope="col">
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, at) => (
          <tr key={rowKey?.(row) ?? at}>
            <th scope="row">{first?.[1](row)}</th>
            {others.map(([name, cell]) => (
              <td key={name} data-label={name}>
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
