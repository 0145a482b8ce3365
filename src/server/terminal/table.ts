// Formats aligned tables. Every cell is made safe for terminals here.

import { cutText, paint, type Style, safeText, textWidth } from './text.ts';

export interface Column<Row> {
  readonly title: string;
  readonly text: (row: Row) => string;
  /** Aligns the column to the right, as suits numbers. */
  readonly right?: boolean;
  readonly maxWidth?: number;
  readonly style?: (row: Row) => Style | undefined;
}

/** Returns a line of titles and a line for each row, without a line break at the end. */
export function table<Row>(rows: readonly Row[], columns: readonly Column<Row>[]): string {
  const cells = columns.map((column) => cellsOf(column, rows));
  const line = (i: number): string => cells.map((column) => column[i]).join('  ');
  return Array.from({ length: rows.length + 1 }, (_, i) => line(i).trimEnd()).join('\n');
}

function cellsOf<Row>({ title, text, right, maxWidth, style }: Column<Row>, rows: readonly Row[]): string[] {
  const fit = (cell: string): string => (maxWidth === undefined ? cell : cutText(cell, maxWidth));
  const texts = [title, ...rows.map((row) => fit(safeText(text(row))))];
  const width = texts.reduce((most, cell) => Math.max(most, textWidth(cell)), 0);
  return texts.map((cell, i) => {
    const painted = paint(i === 0 ? 'bold' : style?.(rows[i - 1]!), cell);
    const padding = ' '.repeat(width - textWidth(cell));
    return right === true ? padding + painted : painted + padding;
  });
}

/** Returns labels with their values, one a line. A label without a value is left out. */
export function facts(pairs: ReadonlyArray<readonly [label: string, value: string | undefined]>): string {
  const known = pairs.filter(([, value]) => value !== undefined);
  const width = Math.max(...known.map(([label]) => label.length));
  return known
    .map(([label, value]) => `${paint('dim', safeText(label).padEnd(width))}  ${safeText(value!)}`)
    .join('\n');
}
