// All that Gantry asks of a bucket. A key is a path below the bucket's prefix, with `/` between its parts.
//
// Every target promises that an object appears whole or not at all, that it is durable once `put` has resolved, and
// that `get` and `list` see it from then on. A `put` or `delete` that fails may have taken effect all the same, even
// after the failure was reported. If a provider lists objects late, only the client that stored one is sure to see it
// at once, and all others from that client's next listing on (adapted-bucket.ts).

import { GantryError, type Random } from '../../common/index.ts';

/**
 * `away`: no answer, a broken one, or "try later". `refusing`: credentials, rights or the address are wrong, which a
 * person has to repair. `full`: no space or quota is left. `missing`: the bucket answered that it has no such object.
 */
export type BucketFault = 'away' | 'refusing' | 'full' | 'missing';

/** Every failure of a bucket is one of these. Its text names the object and the cause, and never holds a secret. */
export class BucketError extends GantryError {
  readonly fault: BucketFault;

  constructor(fault: BucketFault, message: string, options: { cause?: unknown } = {}) {
    super('BUCKET', message, options);
    this.fault = fault;
  }
}

/** Returns what kind of failure of a bucket `error` is, or undefined if it is something else. */
export function faultOf(error: unknown): BucketFault | undefined {
  return error instanceof BucketError ? error.fault : undefined;
}

/** Totals since the bucket was opened. Every attempt counts as a request, as it does on the provider's bill. */
export interface BucketCounts {
  gets: number;
  puts: number;
  lists: number;
  deletes: number;
  /** Counts the requests that failed. The answer that an object is missing, or already exists, is not a failure. */
  failures: number;
  bytesRead: number;
  bytesWritten: number;
}

export function zeroCounts(): BucketCounts {
  return { gets: 0, puts: 0, lists: 0, deletes: 0, failures: 0, bytesRead: 0, bytesWritten: 0 };
}

export interface ByteRange {
  readonly start: number;
  /** It is at least 1. */
  readonly length: number;
}

/** Receives bytes and their position. The bytes are valid only during the call. */
export type TakeBytes = (bytes: Uint8Array, at: number) => void;

export interface ScanOptions {
  /** Reads from the bucket's disk itself where that is possible, and not from this machine's page cache. */
  readonly isUncached?: boolean;
}

export interface PutOptions {
  /** Does not overwrite an existing object. Of two simultaneous puts with this option, only one wins. */
  readonly ifAbsent?: boolean;
}

export interface ListedObject {
  readonly key: string;
  readonly size: number;
}

export interface ListPage {
  /** The objects are in ascending order of their keys. A page may be empty although more follow. */
  readonly objects: readonly ListedObject[];
  /** Pass it to `list` for the next page. It is undefined on the last page. */
  readonly next: string | undefined;
}

export interface ListOptions {
  /** Lists only keys that sort after this one. */
  readonly after?: string | undefined;
  /** The `next` of the page before. */
  readonly page?: string | undefined;
  /** Asks for a page of at most this many objects. */
  readonly limit?: number | undefined;
}

export interface Bucket {
  /** Names the bucket and prefix for people. It holds no secret. */
  readonly url: string;
  readonly counts: Readonly<BucketCounts>;
  /** Returns an object or a part of it. A range that reaches past the end gives fewer bytes, or none. */
  get(key: string, range?: ByteRange): Promise<Uint8Array>;
  /**
   * Hands a range to `take` as it arrives, so that a long GET needs no buffer of its length. The parts come in order,
   * but after a broken answer they begin again, and a server may send more than the range. `take` must not throw, and
   * is not called once the promise has settled.
   */
  scan(key: string, range: ByteRange, take: TakeBytes, options?: ScanOptions): Promise<void>;
  /**
   * Stores an object, which may be given in parts. The bytes must not change until the promise settles. The result is
   * false if `ifAbsent` found an object. That object may be the caller's own, stored by an attempt whose answer was
   * lost.
   */
  put(key: string, body: Uint8Array | readonly Uint8Array[], options?: PutOptions): Promise<boolean>;
  /** Returns one page of the objects whose keys begin with `prefix`. */
  list(prefix: string, options?: ListOptions): Promise<ListPage>;
  /** Removes an object. Nothing happens if it is not there. */
  delete(key: string): Promise<void>;
  /** Returns what the requests so far have shown about the server, as texts for people by their subject. */
  describe?(): Record<string, string>;
  /** Frees connections. Requests that are under way may fail as `away`. */
  close(): void;
}

/** `describe` gives this as `encryption` if the server was asked to encrypt, and may not have. */
export const NOT_ENCRYPTED = 'the server does not confirm that it encrypts the objects';

export type BucketOperation = 'get' | 'put' | 'list' | 'delete';

/** Returns a view of `bucket` that leaves it to `around` when and how often each request is made. */
export function intercept(
  bucket: Bucket,
  around: <T>(request: () => Promise<T>, operation: BucketOperation) => Promise<T>,
): Bucket {
  return {
    url: bucket.url,
    counts: bucket.counts,
    get: (...request) => around(() => bucket.get(...request), 'get'),
    scan: (...request) => around(() => bucket.scan(...request), 'get'),
    put: (...request) => around(() => bucket.put(...request), 'put'),
    list: (...request) => around(() => bucket.list(...request), 'list'),
    delete: (key) => around(() => bucket.delete(key), 'delete'),
    close: () => bucket.close(),
  };
}

/** Goes through all pages of a listing. */
export async function* listAll(
  bucket: Pick<Bucket, 'list'>,
  prefix: string,
  after?: string,
): AsyncGenerator<ListedObject> {
  let page: string | undefined;
  do {
    const answer: ListPage = await bucket.list(prefix, { after, page });
    yield* answer.objects;
    page = answer.next;
  } while (page !== undefined);
}

/** Asks with a GET, which no provider answers late. */
export async function exists(bucket: Pick<Bucket, 'get'>, key: string): Promise<boolean> {
  try {
    await bucket.get(key, { start: 0, length: 1 });
    return true;
  } catch (error) {
    if (faultOf(error) === 'missing') return false;
    throw error;
  }
}

/** Returns a part of a key that no other client chooses. */
export function uniqueName(random: Random): string {
  return `${random.int(2 ** 30)}-${random.int(2 ** 30)}`;
}

export function folderOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}

export function partsOf(body: Uint8Array | readonly Uint8Array[]): readonly Uint8Array[] {
  return body instanceof Uint8Array ? [body] : body;
}

/** S3 gives at most this many objects on a page, and the other targets do the same. */
export const MAX_PAGE_OBJECTS = 1000;

/**
 * Cuts one page out of `keys`, for targets that know all their keys. The last key of a page serves as the token for the
 * next page.
 */
export function pageOf(
  keys: Iterable<string>,
  prefix: string,
  options: ListOptions,
  pageObjects: number,
): { keys: string[]; next: string | undefined } {
  const after = options.page ?? options.after ?? '';
  const matching = [...keys].filter((key) => key.startsWith(prefix) && key > after).sort();
  const page = matching.slice(0, Math.min(pageObjects, options.limit ?? pageObjects));
  return { keys: page, next: matching.length > page.length ? page.at(-1) : undefined };
}

/** No part of a key is empty or begins with a dot, so a key from a damaged manifest can't lead out of the prefix. */
const KEY = /^[\w%|=+-][\w%|=+.-]*(\/[\w%|=+-][\w%|=+.-]*)*$/;
const MAX_KEY_LENGTH = 700;

export function checkKey(url: string, key: string): void {
  if (key.length > MAX_KEY_LENGTH || !KEY.test(key)) {
    throw new BucketError('refusing', `${JSON.stringify(key.slice(0, 100))} can't be the name of an object in ${url}`);
  }
}
