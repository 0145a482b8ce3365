// Tells send de-duplication whether a delayed message that it remembers has been recalled or cancelled. A repeated send
// must not be answered with such a message, because that message will never be delivered.
//
// A cancellation names its message by id and due time, and not by the key of de-duplication. So the window keeps a
// 32-bit hash of that name with each delayed message. A collision only lets a repeated send be stored again.

import { crc32 } from '../../../common/index.ts';
import { PropertyBytes, type PropertyTable } from '../../../message/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { deleteKey } from '../timer/timer-put.ts';
import { NO_HASH, type SendWindow } from './send-window.ts';

type Context = Pick<BrokerContext, 'config' | 'schedule'>;

const { DELAY, REAL_TOPIC, TIMER_DEL_UNIQKEY, TIMER_OUT_MS, UNIQ_KEY } = PropertyBytes;
/** The timer's cancellations are entries of the window under this name, which no topic can have. */
const CANCELLATIONS = ' cancellations';

export class CancelledSends {
  readonly #context: Context;
  readonly #window: SendWindow;
  readonly #key = Buffer.alloc(4);
  /** The hashes of the cancelled messages of delay levels, as of the table's change `#levelsVersion`. */
  #levels = new Set<number>();
  #levelsVersion = -1;

  constructor(context: Context, window: SendWindow) {
    this.#context = context;
    this.#window = window;
  }

  /** Returns the hash of a stored message with these properties, or NO_HASH if the message is not delayed. */
  hashOf(table: PropertyTable, queueOffset: number): number {
    if (table.find(REAL_TOPIC) < 0) return NO_HASH;
    const id = table.get(UNIQ_KEY) ?? '';
    if (Number(table.get(DELAY)) > 0) return levelHash(queueOffset, id);
    const slotMs = table.get(TIMER_OUT_MS);
    if (slotMs === undefined) return NO_HASH;
    return timerHash(Number(slotMs), deleteKey(this.#context.config, table.get(REAL_TOPIC)!, id));
  }

  /** Remembers the stored record with these properties if it is a cancellation for the timer. */
  keepRecord(table: PropertyTable, physicalOffset: number, timeMs: number): void {
    const key = table.get(TIMER_DEL_UNIQKEY);
    const slotMs = table.get(TIMER_OUT_MS);
    if (key !== undefined && slotMs !== undefined) this.keep(Number(slotMs), key, physicalOffset, timeMs);
  }

  /**
   * Remembers a cancellation for the timer. As an entry of the window, it outlasts the entry of its message, and goes
   * when its record is truncated.
   */
  keep(slotMs: number, key: string, physicalOffset: number, timeMs: number): void {
    this.#find(timerHash(slotMs, key), timeMs);
    this.#window.keep(physicalOffset, 0, 0, 0, timeMs);
  }

  /** Returns whether the message with this hash is cancelled. This replaces the key of the window's last lookup. */
  has(hash: number, nowMs: number): boolean {
    const { cancelled } = this.#context.schedule;
    if (this.#levelsVersion !== cancelled.changeCount) {
      this.#levelsVersion = cancelled.changeCount;
      this.#levels = new Set(
        cancelled.messages().map(({ messageId, queueOffset }) => levelHash(queueOffset, messageId)),
      );
    }
    return this.#levels.has(hash) || this.#find(hash, nowMs);
  }

  #find(hash: number, nowMs: number): boolean {
    this.#key.writeInt32BE(hash);
    return this.#window.find(CANCELLATIONS, this.#key, 0, this.#key.length, nowMs) !== undefined;
  }
}

/** It takes the second and not the slot, because timerPrecisionMs may change between a send and its recall. */
function timerHash(slotMs: number, key: string): number {
  return hashOfText(`timer ${Math.floor(slotMs / 1000)} ${key}`);
}

function levelHash(queueOffset: number, messageId: string): number {
  return hashOfText(`level ${queueOffset} ${messageId}`);
}

/** The lowest bit is set, so that no hash equals NO_HASH. */
function hashOfText(text: string): number {
  return crc32(Buffer.from(text)) | 1;
}
