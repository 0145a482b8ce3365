// Compares the logs of two stores. Messages are paired by topic, queue and queue offset, wherever they are in the log.
// Both logs are read side by side in the order of time. Until a message has found its partner, only its queue offset
// and physical offset are kept.

import { Fifo } from '../common/index.ts';
import { CRC_PROPERTY_NAME, isCounted, type StoredMessage, toMessage } from '../message/index.ts';
import { isInternalTopic } from '../protocol/index.ts';
import type { FinderOptions } from './select.ts';
import type { StoreDirectory } from './store-directory.ts';
import { type Damage, LogCursor } from './verify/index.ts';

const CONTENT = [
  'flag',
  'sysFlag',
  'bornTimestamp',
  'bornHost',
  'reconsumeTimes',
  'preparedTransactionOffset',
] as const;
const PLACE = ['physicalOffset', 'storeTimestamp', 'storeHost'] as const;

export interface Difference {
  readonly kind: 'onlyLeft' | 'onlyRight' | 'different';
  readonly topic: string;
  readonly queueId: number;
  readonly queueOffset: number;
  readonly fields: readonly string[];
}

export type DiffCounts = Record<Difference['kind'] | 'equal', number>;

export interface DiffOptions extends FinderOptions {
  topic?: string | undefined;
  /**
   * Set this to compare replicas. Internal topics, places in the log, store times and store hosts are then compared
   * too.
   */
  strict?: boolean | undefined;
  onDifference(difference: Difference): void;
}

/** The messages of one queue that have been seen on only one side so far. */
interface Waiting {
  readonly topic: string;
  readonly queueId: number;
  side: Side;
  /** Holds two numbers for each message: its queue offset, then its physical offset. */
  readonly places: Fifo<number>;
}

class Side {
  readonly only: Difference['kind'];
  readonly cursor: LogCursor;
  /** This second cursor reads a waiting message again when its partner turns up. */
  readonly lookup: LogCursor;
  /** The topic of the cursor's record, or undefined at the end of the log. */
  topic: string | undefined;
  readonly #store: StoreDirectory;
  readonly #options: DiffOptions;

  constructor(only: Difference['kind'], store: StoreDirectory, options: DiffOptions) {
    this.only = only;
    this.#store = store;
    this.#options = options;
    const onDamage = ({ start, reason }: Damage): void => options.onFault(store.log.faultAt(start, reason));
    const progress = only === 'onlyLeft' ? options.progress : undefined;
    this.cursor = new LogCursor(store.log, store.log.first, { onDamage, onKeptFault: options.onFault, progress });
    this.lookup = new LogCursor(store.log);
    this.advance();
  }

  get time(): number {
    return this.topic === undefined ? Number.POSITIVE_INFINITY : this.cursor.record.storeTimestamp;
  }

  advance(): void {
    const { topic: wanted, strict } = this.#options;
    this.topic = undefined;
    while (this.topic === undefined && this.cursor.next()) {
      const { topic, record } = this.cursor;
      const isReadable = isCounted(record.sysFlag) && record.physicalOffset >= this.#store.marks.deleted.endOf(topic);
      if (topic === (wanted ?? topic) && (strict || (isReadable && (topic === wanted || !isInternalTopic(topic))))) {
        this.topic = topic;
      }
    }
  }
}

export function diffStores(leftStore: StoreDirectory, rightStore: StoreDirectory, options: DiffOptions): DiffCounts {
  const left = new Side('onlyLeft', leftStore, options);
  const right = new Side('onlyRight', rightStore, options);
  const pairing = new Pairing(options);
  while (left.topic !== undefined || right.topic !== undefined) {
    const [side, other] = left.time <= right.time ? [left, right] : [right, left];
    pairing.take(side, other);
    side.advance();
  }
  return pairing.end();
}

class Pairing {
  readonly #counts: DiffCounts = { equal: 0, different: 0, onlyLeft: 0, onlyRight: 0 };
  readonly #queues = new Map<string, Waiting>();
  readonly #options: DiffOptions;

  constructor(options: DiffOptions) {
    this.#options = options;
  }

  take(side: Side, other: Side): void {
    const { queueId, queueOffset, physicalOffset } = side.cursor.record;
    const key = `${queueId} ${side.topic}`;
    const queue = this.#queues.get(key) ?? { topic: side.topic!, queueId, side, places: new Fifo<number>() };
    this.#queues.set(key, queue);
    const { places } = queue;
    if (queue.side === other) this.#giveUp(queue, queueOffset);
    if (queue.side === side || places.length === 0) {
      queue.side = side;
      places.push(queueOffset);
      places.push(physicalOffset);
      if (other.topic === undefined) this.#giveUp(queue, Number.POSITIVE_INFINITY);
    } else if (places.peek() === queueOffset) {
      places.shift();
      if (!other.lookup.at(places.shift()!)) return this.#report(side.only, queue, queueOffset);
      const fields = differingFields(side.cursor, other.lookup, this.#options.strict === true);
      if (fields.length === 0) this.#counts.equal++;
      else this.#report('different', queue, queueOffset, fields);
    } else this.#report(side.only, queue, queueOffset);
  }

  end(): DiffCounts {
    for (const queue of this.#queues.values()) this.#giveUp(queue, Number.POSITIVE_INFINITY);
    return this.#counts;
  }

  /** Waiting messages below this queue offset will get no partner. */
  #giveUp(queue: Waiting, below: number): void {
    while (queue.places.length > 0 && queue.places.peek()! < below) {
      this.#report(queue.side.only, queue, queue.places.shift()!);
      queue.places.shift();
    }
  }

  #report(kind: Difference['kind'], { topic, queueId }: Waiting, queueOffset: number, fields: string[] = []): void {
    this.#counts[kind]++;
    this.#options.onDifference({ kind, topic, queueId, queueOffset, fields });
  }
}

function differingFields(one: LogCursor, other: LogCursor, strict: boolean): string[] {
  if (one.recordBytes.equals(other.recordBytes)) return [];
  const [a, b] = [one, other].map(({ bytes, record }) => toMessage(bytes, record)) as [StoredMessage, StoredMessage];
  const fields: string[] = [...CONTENT, ...(strict ? PLACE : [])].filter((name) => a[name] !== b[name]);
  if (Buffer.compare(a.body, b.body) !== 0) fields.push('body');
  for (const name of new Set([...a.properties.keys(), ...b.properties.keys()])) {
    if (name !== CRC_PROPERTY_NAME && a.properties.get(name) !== b.properties.get(name)) {
      fields.push(`property ${name}`);
    }
  }
  return fields;
}
