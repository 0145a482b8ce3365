// The address says what is shown, as #/page?name=value, so that every view can be bookmarked and shared.

export type Query = Record<string, string | undefined>;
export type Values = Record<string, string | number | undefined>;

export function currentRoute(): { page: string; query: Query } {
  const [, page, query] = /^#?\/?([^?]*)(.*)$/.exec(location.hash)!;
  return { page: page || 'overview', query: Object.fromEntries(new URLSearchParams(query)) };
}

export function withQuery(path: string, values: Values): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined && value !== '');
  return given.length === 0 ? path : `${path}?${new URLSearchParams(given.map(([name, value]) => [name, `${value}`]))}`;
}

export const link = (page: string, values: Values = {}): string => withQuery(`#/${page}`, values);

/** Changes values of the current page, without a new entry in the browser's history. */
export function refine(values: Values): void {
  const { page, query } = currentRoute();
  location.replace(link(page, { ...query, page: undefined, ...values }));
  // Fire the event now, because the browser's own comes later. A redraw in between would put the old text back into a
  // field.
  dispatchEvent(new Event('hashchange'));
}
