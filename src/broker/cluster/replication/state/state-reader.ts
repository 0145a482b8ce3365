// Reads the primary state of another broker of the group: by its change feed as far as it has one, and otherwise by
// RocketMQ's requests.

import { type Clock, GantryError, type JsonObject } from '../../../../common/index.ts';
import type { HeldRange } from '../../../../store/index.ts';
import { readBoolean, readInteger, readList, readObject, readText } from '../../../base/json-fields.ts';
import type { PeerBroker } from '../role/peer-broker.ts';
import { type Part, type StateKind, setEntry, wholePart } from './kind.ts';
import { PagePace } from './page-pace.ts';
import type { SlaveDisk } from './slave-disks.ts';

/** The state of another broker at one position of its log, or what has changed up to there. */
export interface Pass {
  readonly parts: Map<StateKind, Part>;
  /** The kinds that the other broker has refused, with the reason. */
  readonly failures: Map<StateKind, unknown>;
  /** Whether it replaces all earlier passes. */
  readonly isFirst: boolean;
  /** Where its log ended before and after the state was read. */
  readonly logEndBefore: number;
  readonly logEnd: number;
  /** The reader's queues must have the log up to here. It is below `logEnd` while the master confirms nothing more. */
  readonly queuesEnd: number;
  /** The state has the changes of the journal's records below this. It is undefined for a broker without a journal. */
  readonly journal: number | undefined;
  readonly isMaster: boolean;
  /** See `HeldLog.from`. */
  readonly heldFrom: number;
}

/** A master's answers grow to some MiB, so this is far more than any state needs. */
const MAX_PAGES = 1024;

export class StateReader {
  /** The position in the journal of the newest pass that is adopted and saved. Each request tells it to the peer. */
  saved: number | undefined;
  /** See `HeldLog.keptId`. Each request tells it to the peer. */
  keptId: number | undefined;
  /** The next request asks the peer to keep the waiting messages of this range aside. */
  wish: HeldRange | undefined;
  /** Each request tells it to the peer. */
  disk: SlaveDisk | undefined;
  readonly #peer: PeerBroker;
  readonly #kinds: readonly StateKind[];
  /** The answer to ask for next; 0 asks for everything. It is undefined if the peer has no change feed. */
  #page: number | undefined = 0;
  /** The names of the kinds in the peer's change feed. */
  #fed: readonly string[] = [];
  #seen = new Map<StateKind, { version?: string }>();
  /** The peer's name for this reader, by which it goes on over a new connection. */
  #id: string | undefined;
  /** What a pass has read before an answer failed to arrive. */
  #begun: { readonly parts: Pass['parts']; readonly isFirst: boolean } | undefined;
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #pace = new PagePace();

  constructor(peer: PeerBroker, kinds: readonly StateKind[], clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
    this.#peer = peer;
    this.#kinds = kinds;
  }

  get hasFeed(): boolean {
    return this.#page !== undefined;
  }

  /** Whether the next pass is a first one. */
  get isAtStart(): boolean {
    return this.#page === 0;
  }

  /** Whether the last `read` has failed only for lack of an answer, so that the next one can go on from there. */
  get canGoOn(): boolean {
    return this.#begun !== undefined;
  }

  /** The kinds that can't be had from the peer. Call this after `read`. */
  get missing(): StateKind[] {
    return this.#kinds.filter((kind) => kind.fetch === undefined && !this.isFed(kind));
  }

  isFed({ name }: Pick<StateKind, 'name'>): boolean {
    return this.#fed.includes(name);
  }

  /** Makes the next pass a first one. */
  restart(): void {
    this.saved = undefined;
    this.#page = 0;
    this.#id = undefined;
    this.#begun = undefined;
    this.#seen = new Map();
  }

  /**
   * Whole tables are costly. They are fetched only in a first pass, and if `isDue`.
   * @throws GantryError REMOTING_..., RESPONSE, JSON or CONFIG_FILE; `restart` must be called then, unless `canGoOn`.
   */
  async read(isDue: boolean): Promise<Pass> {
    const wasAtStart = this.isAtStart;
    const parts = this.#begun?.parts ?? new Map<StateKind, Part>();
    const failures = new Map<StateKind, unknown>();
    const { fields, isFirst } = (await this.#readFeed(parts, isDue)) ?? { fields: undefined, isFirst: wasAtStart };
    const logEndBefore =
      fields === undefined ? await this.#peer.logEnd('any') : required(fields, readInteger, 'logEndBefore');
    if (isFirst || isDue) {
      // The tables are fetched one after the other, since an answer that is too large ends the connection.
      for (const kind of this.#kinds.toReversed()) {
        if (!this.isFed(kind)) await this.#fetch(kind, parts).catch((error) => failures.set(kind, error));
      }
    }
    const queuesEnd = fields === undefined ? await this.#peer.logEnd('any') : required(fields, readInteger, 'logEnd');
    const isMaster = fields === undefined || required(fields, readBoolean, 'isMaster');
    return {
      parts,
      failures,
      isFirst,
      logEndBefore,
      logEnd: fields === undefined ? queuesEnd : required(fields, readInteger, 'logWritten'),
      queuesEnd,
      isMaster,
      heldFrom: (fields && readInteger(fields, 'heldFrom')) ?? Number.POSITIVE_INFINITY,
      journal: fields && readInteger(fields, 'journal'),
    };
  }

  async #fetch(kind: StateKind, parts: Pass['parts']): Promise<void> {
    const seen = this.#seen.getOrInsertComputed(kind, () => ({}));
    const part = await kind.fetch?.(this.#peer, seen);
    if (part !== undefined) parts.set(kind, part);
  }

  /** Reads answers until one has the last of the changes. Only then do the kinds fit each other. */
  async #readFeed(parts: Pass['parts'], withStatistics: boolean) {
    const names = this.#kinds.map(({ name }) => name);
    const seen = this.#seen;
    let isFirst = this.#begun?.isFirst ?? false;
    const goesOn = this.#begun !== undefined;
    this.#begun = undefined;
    for (let pages = 0; this.#page !== undefined; pages++) {
      if (pages === MAX_PAGES) throw new GantryError('RESPONSE', `its changes have no end after ${MAX_PAGES} answers`);
      const askedMs = this.#clock.monotonic();
      const { maxChars, timeoutMs } = this.#pace;
      const { wish } = this;
      this.wish = undefined;
      const asking = this.#peer.changes(this.#page, names, withStatistics, {
        reader: this.#id,
        saved: this.saved,
        kept: this.keptId,
        diskRoom: this.disk?.room?.join(),
        isLearner: this.disk?.isLearner || undefined,
        maxChars,
        timeoutMs,
        ...(wish && {
          freeFrom: wish.start,
          freeTo: wish.end,
          isDiskShort: wish.isDiskShort,
          isOverLimit: wish.isOverLimit,
        }),
      });
      const fields = await asking.catch((error: unknown) => {
        const code = error instanceof GantryError ? error.code : '';
        if (code === 'REMOTING_TIMEOUT') this.#pace.late();
        if (code.startsWith('REMOTING_') && seen === this.#seen && this.#id !== undefined) {
          this.#begun = { parts, isFirst };
        }
        throw error;
      });
      if (seen !== this.#seen) throw new GantryError('RESPONSE', 'the transfer has restarted');
      const page = fields && required(fields, readInteger, 'page');
      this.#page = page === undefined ? undefined : page + 1;
      this.#id = fields && readText(fields, 'reader');
      this.#fed = fields === undefined ? [] : required(fields, readList, 'kinds').map(String);
      if (page === 0 || fields === undefined) parts.clear();
      if (fields === undefined) break;
      isFirst ||= page === 0;
      for (const kind of this.#kinds.filter((one) => this.isFed(one))) {
        const entries = kind.feedsOnlyFields ? undefined : kind.entries && required(fields, readObject, kind.name);
        addPart(parts, kind, { ...wholePart(entries, fields), isWhole: page === 0 });
      }
      const hasMore = required(fields, readBoolean, 'hasMore');
      this.#pace.answered(this.#clock.monotonic() - askedMs, hasMore, pages);
      // A repeated answer is old, and must not end the pass.
      if (!hasMore && !(goesOn && pages === 0)) return { fields, isFirst };
    }
    return undefined;
  }
}

/** Puts a newer part on top of the one that `parts` has. */
export function addPart(parts: Pass['parts'], kind: StateKind, newer: Part): void {
  const older = newer.isWhole ? undefined : parts.get(kind);
  if (older !== undefined) for (const key of newer.keys) setEntry(older, key, newer.entries[key]!);
  parts.set(kind, { ...(older ?? newer), fields: newer.fields });
}

function required<T>(json: JsonObject, read: (json: JsonObject, name: string) => T | undefined, name: string): T {
  const value = read(json, name);
  if (value === undefined) throw new GantryError('RESPONSE', `its answer about changes lacks the field ${name}`);
  return value;
}
