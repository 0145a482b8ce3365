import type { ComponentChildren } from 'preact';
import { useRef } from 'preact/hooks';
import type { Listing } from '../../api.ts';
import { type Query, refine } from '../route.ts';
import { count, type Phrase, t, visible } from '../text.ts';

/** On a narrow screen, each row of a table with more columns than this, or with a long text, becomes a card. */
const MAX_NARROW_COLUMNS = 3;

export interface Column<Row> {
  title: Phrase;
  cell(row: Row): ComponentChildren;
  /**
   * `number` aligns right, and `actions` holds buttons. `clipped` and `wide` cut a long text, and `whole` and `sentence` wrap
   * it. The second of each pair takes the free room.
   */
  class?: string;
  /** The field by which the server can sort. */
  sort?: string;
}

interface TableProps<Row> {
  columns: Column<Row>[];
  rows: Row[];
  /** Keeps the focus and open dialogs with their row when the order changes. */
  id(row: Row): string | number;
  empty?: Phrase;
  sortedBy?: string;
}

export function Table<Row>({ columns, rows, id, empty = 'Nothing here.', sortedBy }: TableProps<Row>) {
  if (rows.length === 0) return <p class="empty">{t(empty)}</p>;
  const hasCards = columns.length > MAX_NARROW_COLUMNS || columns.some((column) => column.class === 'wide');
  const direction = sortedBy === 'name' ? 'ascending' : 'descending';
  const shown = (cell: ComponentChildren) => (typeof cell === 'string' ? visible(cell) || null : cell);
  return (
    <div class="scroll">
      <table class={hasCards ? 'cards' : undefined}>
        <thead>
          <tr>
            {columns.map(({ title, sort, class: kind }) => (
              <th key={title} class={kind} aria-sort={sort && sort === sortedBy ? direction : undefined}>
                {sort && sortedBy ? (
                  <button type="button" onClick={() => refine({ sort })}>
                    {t(title)}
                  </button>
                ) : (
                  t(title)
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={id(row)}>
              {columns.map((column) => (
                <td key={column.title} class={column.class} data-label={t(column.title)}>
                  {shown(column.cell(row))}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export function Pager({ of: { page, pages, total } }: { of: Listing<unknown> }) {
  if (pages <= 1) return null;
  return (
    <div class="row end">
      <span class="muted">{t('Page {0} of {1}, {2} rows', page, pages, count(total))}</span>
      <button type="button" disabled={page === 1} onClick={() => refine({ page: page - 1 })}>
        {t('Previous')}
      </button>
      <button type="button" disabled={page === pages} onClick={() => refine({ page: page + 1 })}>
        {t('Next')}
      </button>
    </div>
  );
}

/** The brokers can only go forward, so this remembers the way back. After a reload, that leads to the first page. */
export function CursorPager({ after, next }: Record<'after' | 'next', string | undefined>) {
  const before = useRef(new Map<string | undefined, string | undefined>()).current;
  if (after === undefined && next === undefined) return null;
  const forward = () => {
    before.set(next, after);
    refine({ after: next });
  };
  return (
    <div class="row end">
      <button type="button" disabled={after === undefined} onClick={() => refine({ after: before.get(after) })}>
        {t('Previous')}
      </button>
      <button type="button" disabled={next === undefined || next === after} onClick={forward}>
        {t('Next')}
      </button>
    </div>
  );
}

export function Filter({ query }: { query: Query }) {
  return (
    <search class="row">
      <input
        type="search"
        aria-label={t('Filter by name')}
        placeholder={t('Filter by name')}
        value={query.filter ?? ''}
        onInput={(event) => refine({ filter: event.currentTarget.value })}
      />
      <label>
        <input
          type="checkbox"
          checked={query.system === 'true'}
          onChange={(event) => refine({ system: event.currentTarget.checked ? 'true' : '' })}
        />{' '}
        {t('Include system')}
      </label>
    </search>
  );
}
