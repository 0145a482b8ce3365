// Keeps a list of findings short, without hiding that there are more.

import { countText } from './units.ts';

/** Returns at most `max` findings. If some are left out, the text of the last one says how many. */
export function firstFindings<T extends { readonly text: string }>(findings: Iterable<T>, max: number): T[] {
  return findingsOfFirst([...findings], max, (finding) => finding);
}

/** Works like `firstFindings`, but makes only those that are shown. */
export function findingsOfFirst<Item, T extends { readonly text: string }>(
  items: readonly Item[],
  max: number,
  findingOf: (item: Item) => T,
): T[] {
  const shown = items.slice(0, max).map(findingOf);
  if (items.length <= max) return shown;
  const last = shown.pop()!;
  return [...shown, { ...last, text: `${last.text} (${countText(items.length - max)} more not shown)` }];
}
