// Damages a store's files while no process runs: derived files are cut or deleted, and bits of units and records flip.

import assert from 'node:assert/strict';
import { type Logger, type Random, SeededRandom } from '../../src/common/index.ts';
import { FILES, queueLayout } from '../../src/store/derived/consume-queue/index.ts';
import type { DamagedRecordPolicy, MessageStoreConfig } from '../../src/store/index.ts';
import { damageDerived, rotQueue } from './damage.ts';
import { openStore, smallConfig } from './engine.ts';
import type { HistoryOptions, HistoryReport } from './history-options.ts';
import { checkRefusal, contents, durableMark, invert, type Rot, rot } from './rot.ts';
import type { Ending, FlushDiskType } from './settings.ts';
import type { StoreHost } from './store-host.ts';
import type { Tables } from './tables.ts';

export class BetweenRuns {
  readonly policy: DamagedRecordPolicy;
  /** Whether the derived files are as the store left them: nothing was damaged since the last clean stop. */
  claimsHold = true;
  /** Index files were damaged: key look-ups may miss messages, until the operator removes the folder. */
  indexIsBlind = false;
  /** A bit of a queue has flipped since the last start. */
  isRotten = false;
  /** The next start will meet this damage. */
  rot: Rot | undefined;
  readonly #world: StoreHost;
  /** Decides on damage of derived files. It is undefined if there is none. */
  readonly #extra: Random | undefined;
  /** Decides on damage of the log. */
  readonly #rots: Random | undefined;
  /** Decides on bits of queues that flip after a clean stop. */
  readonly #rotten: Random;
  readonly #report: HistoryReport;
  readonly #trace: (line: string) => void;

  constructor(
    world: StoreHost,
    seed: number,
    { damage }: HistoryOptions,
    extra: Random | undefined,
    report: HistoryReport,
    trace: (line: string) => void,
  ) {
    this.#world = world;
    this.#rots = damage === undefined ? undefined : new SeededRandom(seed ^ 0x5eed);
    this.policy = damage ?? 'refuse';
    this.#extra = extra;
    this.#rotten = new SeededRandom(seed ^ 0x707e);
    this.#report = report;
    this.#trace = trace;
  }

  /** Whether records of the log are damaged in this history. */
  get damagesLog(): boolean {
    return this.#rots !== undefined;
  }

  /** Damages the files that are derived from the log, or a table. */
  damage(ending: Ending, config: MessageStoreConfig, tables: Tables | undefined): void {
    const extra = this.#extra;
    // After any other end, or if there are too many queues, a start reads only the end of a queue and would miss other
    // damage. Files that only follow RocksDB have no checksum.
    const filesLed = queueLayout(config).leader === FILES;
    const isSummed = ending === 'clean' && this.claimsHold && config.gantryQueuesLookedAt > 0 && filesLed;
    if (extra !== undefined && isSummed && this.#rotten.int(6) === 0) {
      const what = rotQueue(this.#world.fs, this.#rotten);
      if (what === undefined) return;
      this.#trace(`damage: ${what}`);
      this.claimsHold = false;
      this.isRotten = true;
      this.#report.damages++;
      return;
    }
    if (extra === undefined || extra.int(4) > 0) return;
    if (extra.int(6) === 0) {
      const table = tables?.damage();
      if (table !== undefined) this.#trace(`damage: ${table}`);
      return;
    }
    const damage = damageDerived(this.#world.fs, extra);
    if (damage === undefined) return;
    this.#trace(`damage: ${damage.what}`);
    this.claimsHold = false;
    this.indexIsBlind ||= damage.blindsIndex;
    this.#report.damages++;
  }

  /**
   * Flips some bits. With the policy `refuse` the next start is refused, and everything is as before once they are
   * flipped back.
   */
  async decay(ending: Ending, flushDiskType: FlushDiskType, logger: Logger): Promise<void> {
    const { fs } = this.#world;
    if (this.#rots === undefined || this.rot !== undefined || this.#rots.int(2) === 0) return;
    const made = rot(this.#rots, fs, this.policy, ending !== 'kill');
    if (made === undefined) return;
    this.#report.rotten++;
    const flips = made.flips.map(({ offset, mask }) => `${offset} ^ ${mask}`).join();
    this.#trace(`records at ${made.records.join()} are damaged (${flips}), durable to ${durableMark(fs)}`);
    if (made.policy !== 'refuse') {
      this.rot = made;
      return;
    }
    const before = contents(fs);
    this.#world.newProcess();
    const config = smallConfig({ flushDiskType, messageIndexEnable: true });
    await assert.rejects(openStore(this.#world, config, { logger }), (error) => {
      checkRefusal(error, made);
      return true;
    });
    assert.deepEqual(contents(fs), before, 'a start that is refused changes nothing');
    invert(fs, made);
  }
}
