// Adapts the answers of the change feed to the link and to the load of both brokers: their size, and how long each is
// awaited.

import { MAX_PAGE_CHARS } from './change-feed.ts';

const MIN_PAGE_CHARS = 32 * 1024;
/** The reader parses an answer in one turn of its event loop. */
const USUAL_PAGE_CHARS = 512 * 1024;
/** After this many answers in one pass, the changes may come faster than answers of the usual size carry them. */
const MAX_USUAL_PAGES = 256;
const MIN_TIMEOUT_MS = 5000;
const MAX_TIMEOUT_MS = 60_000;
/** Answers grow while they take less than this, and shrink if they take more than twice as long. */
const QUICK_MS = 1000;

export class PagePace {
  maxChars: number = USUAL_PAGE_CHARS;
  timeoutMs: number = MIN_TIMEOUT_MS;

  /** Notes an answer that took `ms`. `pages` is its number within its pass. */
  answered(ms: number, hasMore: boolean, pages: number): void {
    const most = hasMore && pages >= MAX_USUAL_PAGES ? MAX_PAGE_CHARS : USUAL_PAGE_CHARS;
    // On a link with a long round trip, smaller answers would be no quicker.
    const factor = ms < QUICK_MS || most > USUAL_PAGE_CHARS ? 2 : ms > 2 * QUICK_MS ? 0.5 : 1;
    this.maxChars = Math.min(most, Math.max(MIN_PAGE_CHARS, this.maxChars * (hasMore ? factor : 1)));
    this.timeoutMs = Math.min(MAX_TIMEOUT_MS, Math.max(MIN_TIMEOUT_MS, Math.ceil(4 * ms)));
  }

  /** Notes that an answer has not come in time. The one that is asked for again is as long as before. */
  late(): void {
    this.maxChars = Math.max(MIN_PAGE_CHARS, this.maxChars / 4);
    this.timeoutMs = Math.min(MAX_TIMEOUT_MS, 2 * this.timeoutMs);
  }
}
