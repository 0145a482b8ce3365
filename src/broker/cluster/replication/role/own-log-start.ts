// Knows where this member's log begins, and whether ordinary retention explains that.

import { Rounds } from '../../../../common/index.ts';
import { type LogStart, lacksOldLog } from '../../../../protocol/index.ts';
import { messageAt } from '../../../base/store-reads.ts';
import type { Member } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'heldLog' | 'peerClock' | 'logger' | 'store'>;

const CHECK_INTERVAL_MS = 1000;

export class OwnLogStart {
  readonly #deps: Dependencies;
  readonly #checks: Rounds;
  /** The store time of the first record. After a deletion, it stays in use until the new first record has been read. */
  #first = { begin: -1, firstMs: -1 };

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#checks = new Rounds({
      clock: deps.peerClock,
      logger: deps.logger,
      failure: 'cannot read the first record of the log',
      work: () => this.#readFirst(),
      pauseMs: () => CHECK_INTERVAL_MS,
    });
  }

  start(): void {
    void this.#checks.run();
  }

  stop(): void {
    this.#checks.stop();
  }

  /** It is undefined with a bucket, from which a master reads what its disk lacks. */
  get value(): LogStart | undefined {
    const { config, heldLog, peerClock, store } = this.#deps;
    if (config.gantryBucket !== '') return undefined;
    const { minimum: begin, wrote: end } = store.watermarks;
    const log = { begin, end, firstMs: this.#first.firstMs, keptFrom: heldLog.ownKeptFrom };
    return { begin: Math.min(begin, log.keptFrom), isPartial: lacksOldLog(log, 0, heldLog.kept, peerClock.now()) };
  }

  async #readFirst(): Promise<void> {
    const { config, store } = this.#deps;
    const { minimum: begin, wrote } = store.watermarks;
    if (config.gantryBucket !== '' || begin === this.#first.begin || begin === wrote) return;
    const record = await messageAt(store, store.ledger?.firstRecord ?? begin);
    if (record !== undefined) this.#first = { begin, firstMs: record.storeTimestamp };
  }
}
