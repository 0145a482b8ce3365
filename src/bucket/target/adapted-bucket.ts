// Makes a server keep the promises of bucket.ts although it lists objects late (listing-barrier.ts) or has no
// conditional PUT (ballots.ts). The first PUT is preceded by a probe that finds out which of the two is needed. A
// client that only reads needs neither, and so never writes.
//
// - If the server pages by marker, listings use the marker. That costs nothing.
// - If the server demands a checksum, each PUT carries `Content-MD5`. That costs one more pass over the uploaded bytes.
// - If the server lists new objects late, each listing waits up to a minute for the broker's own objects. That costs a
//   few more listings in each round, and the backup is further behind by the delay.
// - If the server has no conditional PUT, masters agree on each catalog of the cold tier through listings. That costs
//   about nine more requests for each catalog, so for each file of the log.
//
// After a failover, the old master may still try to upload. On every provider it is fenced: it can neither overwrite
// the new master's objects nor hide them from a restore. This relies on three assumptions about the server. An object
// appears whole or not at all. A GET finds an object once its PUT was answered. And once a listing has shown an object,
// every later listing shows it too.
//
// The old and the new master can both write for a while if a server breaks the third assumption, or if its listings are
// late so rarely that the broker has not noticed. The new master's backup stays intact even then. But the bucket may
// lack the old master's last messages, although the old master reported them as uploaded. On a server without a
// conditional PUT, the old master may also replace the catalog, which is the object that lists the contents of the cold
// tier.

import { type Clock, type Logger, type Random, SharedRun, WorkQueue } from '../../common/index.ts';
import { putByBallots } from './ballots.ts';
import { type Bucket, type BucketCounts, faultOf, type PutOptions, uniqueName } from './bucket.ts';
import { ListingBarrier } from './listing-barrier.ts';

export interface AdaptedBucketDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger?: Logger | undefined;
}

/** The objects in this folder live for a moment. Those that a killed process has left may be removed. */
export const PROBES = 'probes/';
/** OSS and COS begin to ignore the condition when somebody turns versioning on, so a good result does not last. */
const TRUST_CONDITION_MS = 600_000;

type Condition = 'honoured' | 'ignored' | 'refused';

export class AdaptedBucket implements Bucket {
  readonly url: string;
  readonly counts: Readonly<BucketCounts>;
  readonly #server: Bucket;
  readonly #deps: AdaptedBucketDependencies;
  readonly #listings: ListingBarrier;
  #condition: Condition | undefined;
  #probedAtMs = 0;
  readonly #ballots = new WorkQueue();
  readonly #probing = new SharedRun();

  /** With `listsLate`, listings count as late even if none was seen to be. */
  constructor(server: Bucket, deps: AdaptedBucketDependencies, listsLate = false) {
    this.url = server.url;
    this.counts = server.counts;
    this.#server = server;
    this.#deps = deps;
    this.#listings = new ListingBarrier(server, deps, listsLate);
  }

  readonly get: Bucket['get'] = (...request) => this.#server.get(...request);
  readonly scan: Bucket['scan'] = (...request) => this.#server.scan(...request);
  readonly list: Bucket['list'] = (prefix, options = {}) => this.#listings.list(prefix, options);

  async put(key: string, body: Uint8Array | readonly Uint8Array[], options: PutOptions = {}): Promise<boolean> {
    const isOld = this.#deps.clock.monotonic() - this.#probedAtMs >= TRUST_CONDITION_MS;
    if (this.#condition === undefined || (options.ifAbsent && this.#condition === 'honoured' && isOld)) {
      await this.#probing.run(() => this.#probe());
    }
    const byBallots = options.ifAbsent && this.#condition !== 'honoured';
    const isStored = await (byBallots ? this.#putByBallots(key, body) : this.#server.put(key, body, options));
    this.#listings.expect(key);
    return isStored;
  }

  delete(key: string): Promise<void> {
    this.#listings.forget(key);
    return this.#server.delete(key);
  }

  describe(): Record<string, string> {
    const byBallots = this.#condition !== undefined && this.#condition !== 'honoured';
    return {
      ...this.#server.describe?.(),
      ...(this.#listings.isLate && { listings: 'they can be late, so a master waits for its objects to appear' }),
      ...(byBallots && { conditions: `a conditional PUT is ${this.#condition}, so masters use listings instead` }),
    };
  }

  close(): void {
    this.#server.close();
  }

  /** These puts run one at a time, so that the ballots of one client never outbid each other. */
  #putByBallots(key: string, body: Uint8Array | readonly Uint8Array[]): Promise<boolean> {
    return this.#ballots.run(() => putByBallots(this, key, body, uniqueName(this.#deps.random)));
  }

  async #probe(): Promise<void> {
    const { clock, logger, random } = this.#deps;
    const key = PROBES + uniqueName(random);
    const body = Buffer.from('A probe of what this server supports.\n');
    await this.#server.put(key, body);
    this.#listings.expect(key);
    try {
      await this.list(key);
      const condition = await this.#server.put(key, body, { ifAbsent: true }).then(
        (isStored): Condition => (isStored ? 'ignored' : 'honoured'),
        (error: unknown) => (faultOf(error) === 'refusing' ? 'refused' : Promise.reject(error)),
      );
      const isNews = condition !== this.#condition;
      this.#condition = condition;
      this.#probedAtMs = clock.monotonic();
      const facts = Object.entries(this.describe()).map(([subject, text]) => `${subject}: ${text}`);
      if (isNews) logger?.info([`${this.url} was probed`, ...facts].join('; '));
    } finally {
      // The upload works without the right to delete, and the broker reports that lack by itself.
      await this.delete(key).catch(() => {});
    }
  }
}
