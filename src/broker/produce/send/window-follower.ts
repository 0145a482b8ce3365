// Fills the window of send de-duplication from the log. A slave follows its log as it grows, so that it has little left
// to read when it becomes the master, to which producers repeat their unanswered sends.

import { Rounds } from '../../../common/index.ts';
import type { RecordView } from '../../../message/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { SendWindow } from './send-window.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'logger' | 'role' | 'store'>;
type Visit = (bytes: Uint8Array, record: RecordView) => unknown;

const FOLLOW_MS = 500;
/** While nothing is de-duplicated, a slave looks this often whether a topic has begun to accept ids. */
const IDLE_MS = 30_000;

export class WindowFollower {
  readonly #context: Context;
  readonly #window: SendWindow;
  readonly #isSend: Visit;
  readonly #learn: Visit;
  readonly #rounds: Rounds;
  #reading: Promise<unknown> = Promise.resolve();
  /** The window has the log up to here. */
  #readTo = 0;
  #truncations = 0;

  constructor(context: Context, window: SendWindow, isSend: Visit, learn: Visit, isUsed: () => boolean) {
    this.#context = context;
    this.#window = window;
    this.#isSend = isSend;
    this.#learn = learn;
    const work = async (): Promise<void> => {
      if (context.role.isSlave && isUsed()) await this.catchUp();
    };
    this.#rounds = new Rounds({
      ...context,
      failure: 'send de-duplication cannot read the log',
      work,
      pauseMs: () => (isUsed() ? FOLLOW_MS : IDLE_MS),
    });
  }

  start(): void {
    this.#rounds.start();
  }

  async stop(): Promise<void> {
    this.#rounds.stop();
    await this.#reading;
  }

  truncated(offset: number): void {
    this.#truncations++;
    this.#readTo = Math.min(this.#readTo, offset);
    this.#window.forgetFrom(offset);
  }

  /** @throws GantryError IO */
  catchUp(): Promise<void> {
    const done = this.#reading.then(() => this.#read());
    this.#reading = done.catch(() => {});
    return done;
  }

  async #read(): Promise<void> {
    const { clock, config, store } = this.#context;
    const truncations = this.#truncations;
    const end = store.watermarks.committed;
    if (end <= this.#readTo) return;
    // A former master has added its own sends, and a read that was interrupted has added some.
    const visit: Visit = (bytes, record) =>
      truncations === this.#truncations &&
      record.physicalOffset > this.#window.newestOffset &&
      this.#learn(bytes, record);
    const limit = { from: this.#readTo, maxRecords: this.#window.capacity, counts: this.#isSend };
    await store.scanSince(clock.now() - config.gantrySendDeduplicationWindowMs, visit, limit);
    if (truncations === this.#truncations) this.#readTo = end;
  }
}
