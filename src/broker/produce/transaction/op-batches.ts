// Writes the records of ended transactions ("op messages"). Each record lists half messages, by queue offset, that need
// no more checks. Ends are collected for each half queue until a record is full or the oldest has waited long enough.
//
//   topic RMQ_SYS_TRANS_OP_HALF_TOPIC, same queue id as the half queue, TAGS d, WAIT true, body "12,14,13,"
//
// RocketMQ calls this TransactionalOpBatchService. Its thread runs in a busy loop after the first end, whereas this
// class uses a timer.

import { type BaseDependencies, RETRY_MS, type Timer } from '../../../common/index.ts';
import { PropertyName, propertiesTextInJavaOrder } from '../../../message/index.ts';
import { TRANS_OP_HALF_TOPIC } from '../../../protocol/index.ts';
import { PutMessageStatus, PutResult, putStatusName } from '../../../store/index.ts';
import { type InternalMessage, toPutRequest } from '../../base/internal-put.ts';
import type { PutDependencies } from '../../state/dependencies.ts';

export const REMOVE_TAG = 'd';
const SEPARATOR = ',';
/** At most this many ends are collected while the store accepts nothing. */
const MAX_GATHERED = 20_000;

/** Ends of one half queue that are not written yet. */
interface Gathered {
  readonly queueId: number;
  readonly offsets: number[];
  bytes: number;
  /** The monotonic time at which the last record of this queue was written. */
  lastWriteMs: number;
}

export interface OpDependencies extends BaseDependencies, PutDependencies {}

export class OpBatches {
  readonly #deps: OpDependencies;
  readonly #queues = new Map<number, Gathered>();
  readonly #properties: Uint8Array;
  readonly #result = new PutResult();
  #timer: Timer | undefined;
  #complained = false;
  #stopped = false;
  /** The number of records written since startup. */
  written = 0;
  /** The queue offset after the last written record, by queue id. */
  readonly ends: Map<number, number> = new Map();

  constructor(deps: OpDependencies) {
    this.#deps = deps;
    const properties = new Map<string, string>([
      [PropertyName.TAGS, REMOVE_TAG],
      [PropertyName.WAIT, 'true'],
    ]);
    this.#properties = Buffer.from(propertiesTextInJavaOrder(properties, 16));
  }

  /** Returns whether there are ends that are not written yet. */
  get waiting(): boolean {
    return [...this.#queues.values()].some(({ offsets }) => offsets.length > 0);
  }

  /** Returns false if too many ends wait, because the store accepts nothing. */
  hasRoom(queueId: number): boolean {
    return (this.#queues.get(queueId)?.offsets.length ?? 0) < MAX_GATHERED;
  }

  /** Adds the end of the half message at a queue offset. */
  add(queueId: number, offset: number): void {
    const { clock, config } = this.#deps;
    let gathered = this.#queues.get(queueId);
    if (gathered === undefined) {
      gathered = { queueId, offsets: [], bytes: 0, lastWriteMs: clock.monotonic() };
      this.#queues.set(queueId, gathered);
    }
    gathered.offsets.push(offset);
    gathered.bytes += digitsOf(offset) + SEPARATOR.length;
    if (gathered.bytes >= config.transactionOpMsgMaxSize && !this.#complained) this.#write(gathered);
    else this.#wakeIn(gathered.lastWriteMs + config.transactionOpBatchInterval - clock.monotonic());
  }

  /** Undoes `add`, unless that end is in the log already. */
  remove(queueId: number, offset: number): void {
    const gathered = this.#queues.get(queueId);
    const at = gathered?.offsets.lastIndexOf(offset) ?? -1;
    if (gathered === undefined || at < 0) return;
    gathered.offsets.splice(at, 1);
    gathered.bytes -= digitsOf(offset) + SEPARATOR.length;
  }

  /** Writes everything collected. Returns false if some of it could not be written. */
  flush(): boolean {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const gathered of this.#queues.values()) {
      while (gathered.offsets.length > 0) if (!this.#write(gathered)) return false;
    }
    return true;
  }

  start(): void {
    this.forget();
    this.#stopped = false;
  }

  /** Drops the collected ends. After a truncation of the log, their offsets may be those of other half messages. */
  forget(): void {
    this.#queues.clear();
    this.ends.clear();
  }

  /** Stops the timer. Ends that are added later are no longer written by the timer. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #wakeIn(ms: number): void {
    if (this.#timer !== undefined || this.#stopped) return;
    // Waits at least a moment, to include further ends in the same record.
    const waitMs = Math.max(ms, Math.min(100, this.#deps.config.transactionOpBatchInterval));
    this.#timer = this.#deps.clock.after(waitMs, () => this.flush());
  }

  /** Writes one record. */
  #write(gathered: Gathered): boolean {
    const { store, storeHost, clock, config, logger } = this.#deps;
    let body = '';
    let count = 0;
    while (count < gathered.offsets.length && body.length < config.transactionOpMsgMaxSize) {
      body += `${gathered.offsets[count++]}${SEPARATOR}`;
    }
    const message = opMessage(this.#deps, TRANS_OP_HALF_TOPIC, gathered.queueId, Buffer.from(body));
    const request = toPutRequest(message, storeHost);
    request.properties = this.#properties;
    request.propertiesEnd = this.#properties.length;
    store.put(request, this.#result);
    if (this.#result.status !== PutMessageStatus.PUT_OK) {
      if (!this.#complained) {
        const why = `${putStatusName(this.#result.status)} ${this.#result.reason}`;
        logger.warn(`${gathered.offsets.length} ended transactions cannot be noted (${why}); it is tried again`);
      }
      this.#complained = true;
      this.#wakeIn(RETRY_MS);
      return false;
    }
    this.#complained = false;
    this.written++;
    this.ends.set(gathered.queueId, this.#result.queueOffset + 1);
    gathered.offsets.splice(0, count);
    gathered.bytes -= body.length;
    gathered.lastWriteMs = clock.monotonic();
    return true;
  }
}

/** Builds a record of ends, still without properties. */
export function opMessage(
  { clock, storeHost }: Pick<OpDependencies, 'clock' | 'storeHost'>,
  topic: string,
  queueId: number,
  body: Uint8Array,
): InternalMessage {
  return {
    topic,
    queueId,
    flag: 0,
    sysFlag: 0,
    bornTimestamp: clock.now(),
    bornHost: storeHost,
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body,
    properties: new Map(),
    waitStoreMsgOK: false,
  };
}

function digitsOf(value: number): number {
  let digits = 1;
  for (let limit = 10; value >= limit; limit *= 10) digits++;
  return digits;
}

const COMMA = 0x2c;
const ZERO = 0x30;
const MAX_DIGITS = 15;

/**
 * Returns the half offsets in the body of a record. Invalid numbers are left out. Returns undefined if there is no
 * valid one.
 */
export function offsetsIn(body: Uint8Array): number[] | undefined {
  const offsets: number[] = [];
  let value = 0;
  let digits = 0;
  for (let at = 0; at <= body.length; at++) {
    const byte = at === body.length ? COMMA : body[at]!;
    const digit = byte - ZERO;
    if (byte === COMMA) {
      if (digits > 0 && digits <= MAX_DIGITS) offsets.push(value);
      value = 0;
      digits = 0;
    } else if (digit < 0 || digit > 9) digits = MAX_DIGITS + 1;
    else {
      value = value * 10 + digit;
      digits++;
    }
  }
  return offsets.length === 0 ? undefined : offsets;
}
