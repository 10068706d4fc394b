// A table with a row of column headings; the children are the rows of its body.
import type { ComponentChildren } from 'preact';
import { Scroll } from './parts.tsx';

/** A column title, optionally with a CSS class. */
type Heading = string | { readonly title: ComponentChildren; readonly look: string };

interface TableProps {
  readonly heads: readonly Heading[];
  readonly look?: string;
  readonly children: ComponentChildren;
}

/** The heading of a column of numbers. */
export function numeric(title: ComponentChildren): Heading {
  return { title, look: 'number' };
}

export function Table({ heads, look, children }: TableProps) {
  return (
    <table class={look}>
      <thead>
        <tr>
          {heads.map((head, i) =>
            typeof head === 'string' ? (
              <th key={i}>{head}</th>
            ) : (
              <th key={i} class={head.look}>
                {head.title}
              </th>
            ),
          )}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}

/** A table in a box that scrolls. */
export function ScrollTable({
  label,
  tall,
  ...table
}: TableProps & { readonly label: string; readonly tall?: boolean }) {
  return (
    <Scroll look={tall ? 'table-box tall' : 'table-box'} label={label}>
      <Table {...table} />
    </Scroll>
  );
}
