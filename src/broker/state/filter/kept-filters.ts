// Caches the filters of expressions that come with pulls and pops, so that each text is compiled only once.

import { buildSubscription, isTagType, MATCH_ALL, tagFilterOf } from '../../../protocol/filter/index.ts';
import { SUB_ALL } from '../../../protocol/index.ts';
import type { TagFilter } from '../../../store/index.ts';
import { compileExpression, ExpressionFilter } from './expression-filter.ts';

/** All cached expressions together may have this many characters. A filter takes many times the memory of its text. */
const KEPT_CHARS = 512 * 1024;

export class KeptFilters {
  readonly #kept = new Map<string, TagFilter>();
  #keptChars = 0;
  /** The number of characters that the last `of` had to compile. */
  compiledChars = 0;

  /**
   * Returns the filter of an expression. An empty tag expression matches all messages.
   * @throws GantryError SUBSCRIPTION if the expression is invalid
   */
  of(topic: string, text: string, type: string | undefined): TagFilter {
    this.compiledChars = 0;
    const isTag = isTagType(type);
    if (isTag && (text === SUB_ALL || text === '')) return MATCH_ALL;
    const key = isTag ? text : `${type}\u0000${text}`;
    const kept = this.#kept.get(key);
    if (kept !== undefined) return kept;
    if (!isTag) this.compiledChars = text.length;
    const filter = isTag
      ? tagFilterOf(buildSubscription(topic, text, type))
      : new ExpressionFilter(compileExpression(type!, text));
    if (this.#keptChars + key.length > KEPT_CHARS) {
      this.#kept.clear();
      this.#keptChars = 0;
    }
    this.#kept.set(key, filter);
    this.#keptChars += key.length;
    return filter;
  }
}
