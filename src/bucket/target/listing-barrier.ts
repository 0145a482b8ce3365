// Two masters find each other by storing an object and then listing the other's folder (docs/formats/bucket.md, "One
// writer"). If listings are late, both could miss each other. So a listing here begins only when the server lists all
// that this client has stored before. Of two such clients, the one that lists later then sees the other's object,
// provided that an object which was listed once is listed from then on.
//
// That costs requests, so it begins only when a listing has lacked one of this client's objects.

import {
  BackOffs,
  backOffMs,
  type Clock,
  durationText,
  type Logger,
  pause,
  SLOW_RETRY_MS,
} from '../../common/index.ts';
import {
  type Bucket,
  BucketError,
  exists,
  faultOf,
  folderOf,
  type ListOptions,
  type ListPage,
  MAX_PAGE_OBJECTS,
} from './bucket.ts';

const PAUSES = { ...BackOffs.QUICK, maxMs: SLOW_RETRY_MS };
/** Once the pauses are this long, a GET checks that the object still exists. */
const DOUBT_PAUSE_MS = 1600;
/** A listing fails if an object has not appeared in this time. */
const MAX_DELAY_MS = 60_000;

export class ListingBarrier {
  isLate: boolean;
  readonly #server: Bucket;
  readonly #deps: { readonly clock: Clock; readonly logger?: Logger | undefined };
  /** The objects that no listing has shown yet, oldest first, with the time when each was stored. */
  readonly #expected = new Map<string, number>();

  constructor(server: Bucket, deps: { clock: Clock; logger?: Logger | undefined }, isLate: boolean) {
    this.#server = server;
    this.#deps = deps;
    this.isLate = isLate;
  }

  /** Notes that an object exists. */
  expect(key: string): void {
    const nowMs = this.#deps.clock.monotonic();
    this.#expected.delete(key);
    this.#expected.set(key, nowMs);
    for (const [old, atMs] of this.#expected) {
      if (this.isLate || nowMs - atMs < MAX_DELAY_MS) break;
      this.#expected.delete(old);
    }
  }

  forget(key: string): void {
    this.#expected.delete(key);
  }

  async list(prefix: string, options: ListOptions): Promise<ListPage> {
    if (options.page !== undefined) return await this.#list(prefix, options);
    const earlier = [...this.#expected.keys()];
    if (!this.isLate) {
      const page = await this.#list(prefix, options);
      const last = page.next === undefined ? '~' : (page.objects.at(-1)?.key ?? '');
      const isCovered = (key: string): boolean => key.startsWith(prefix) && key > (options.after ?? '') && key < last;
      const absent = earlier.find((key) => isCovered(key) && this.#expected.has(key));
      if (absent === undefined || !(await this.#stillExists(absent))) return page;
      this.isLate = true;
      this.#deps.logger?.info(`${this.#server.url} lists new objects late, so each listing now waits for them`);
    }
    for (const key of earlier.sort()) await this.#awaitListed(key, earlier.length);
    return await this.#list(prefix, options);
  }

  /** The pages begin with `key` and have `limit` objects, so that one request covers the log objects of a whole round. */
  async #awaitListed(key: string, limit: number): Promise<void> {
    const { clock } = this.#deps;
    const justBefore = `${key.slice(0, -1)}${String.fromCharCode(key.charCodeAt(key.length - 1) - 1)}~`;
    const giveUpAtMs = clock.monotonic() + MAX_DELAY_MS;
    for (let tries = 1; this.#expected.has(key); tries++) {
      const pauseMs = backOffMs(tries, PAUSES);
      await this.#list(folderOf(key), { after: justBefore, limit: Math.min(limit, MAX_PAGE_OBJECTS) });
      if (!this.#expected.has(key) || (pauseMs >= DOUBT_PAUSE_MS && !(await this.#stillExists(key)))) return;
      if (clock.monotonic() >= giveUpAtMs) {
        throw new BucketError('away', `${this.#server.url} has not listed ${key} for ${durationText(MAX_DELAY_MS)}`);
      }
      await pause(clock, pauseMs);
    }
  }

  async #list(prefix: string, options: ListOptions): Promise<ListPage> {
    const page = await this.#server.list(prefix, options);
    for (const { key } of page.objects) this.#expected.delete(key);
    return page;
  }

  /** Another client may have removed the object. Without the right to get, it counts as existing. */
  async #stillExists(key: string): Promise<boolean> {
    const isThere = await exists(this.#server, key).catch(
      (error) => faultOf(error) === 'refusing' || Promise.reject(error),
    );
    if (!isThere) this.forget(key);
    return isThere;
  }
}
