// A table, declared by its columns.
import type { ComponentChildren } from 'preact';
import { Empty, Scroll } from './parts.tsx';

export interface TableColumn<Row> {
  readonly title: ComponentChildren;
  /** Names its cells on a phone, where a row is a card. By default the title, if that is text. */
  readonly label?: string;
  readonly cell: (row: Row, index: number) => ComponentChildren;
  /** The CSS class of its heading and cells. */
  readonly look?: string;
  readonly sorted?: 'ascending' | 'descending';
}

interface TableProps<Row> {
  /** null while they are loaded. */
  readonly rows: readonly Row[] | null | undefined;
  readonly columns: readonly TableColumn<NoInfer<Row>>[];
  /** Needed if rows have controls: the focus must stay with its row when the order changes. */
  readonly keyOf?: (row: Row) => string;
  /** Shown instead of a table without rows. */
  readonly empty?: string;
  /** Puts the table in a box of this name that scrolls. */
  readonly label?: string;
  readonly tall?: boolean;
  readonly look?: string;
  /** Further rows, at the end. */
  readonly children?: ComponentChildren;
}

/** As many columns fit on a phone. */
const SIDE_BY_SIDE = 2;

function labelOf<Row>({ label, title }: TableColumn<Row>): string | undefined {
  return label ?? (typeof title === 'string' ? title : undefined);
}

export function Table<Row>({ rows, columns, keyOf, empty, label, tall, look, children }: TableProps<Row>) {
  if (rows === null || rows === undefined) return null;
  if (rows.length === 0 && children === undefined) return empty === undefined ? null : <Empty>{empty}</Empty>;
  const table = (
    <table class={`${look ?? ''}${columns.length > SIDE_BY_SIDE ? ' cards' : ''}`}>
      <thead>
        <tr>
          {columns.map((column, i) => (
            <th key={i} class={column.look} aria-sort={column.sorted}>
              {column.title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, index) => (
          <tr key={keyOf?.(row) ?? index}>
            {columns.map((column, i) => (
              <td key={i} class={column.look} data-label={labelOf(column)}>
                <div>{column.cell(row, index)}</div>
              </td>
            ))}
          </tr>
        ))}
        {children}
      </tbody>
    </table>
  );
  if (label === undefined) return table;
  return (
    <Scroll look={tall ? 'table-box tall' : 'table-box'} label={label}>
      {table}
    </Scroll>
  );
}
