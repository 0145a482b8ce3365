// Lets a file of the log expire from the bucket although somebody needs a few of its records. They move into a kept
// file on the master's disk (src/store/retention/keep-aside.ts), and the range stays until that file is safe:
//
//   move and show ─► a committed manifest names the file ─► the replicas have it ─► is it still enough? ─► expire

import { type BaseDependencies, endsWithin, MINUTE_MS, RateLimitedWarning } from '../common/index.ts';
import { type MessageStore, overlaps, type PreparedMove, type QueueMove, type Removal } from '../store/index.ts';
import type { Uploader } from './backup/index.ts';
import { copiesInUse } from './format/index.ts';
import type { ExpiredLog } from './repack/index.ts';
import { MIN_COSTLY_BYTES, RetryPause } from './retry-pause.ts';
import type { Bucket } from './target/index.ts';

/** The upkeep waits this long for the upload of a new kept file. Then it does other work, and looks again later. */
const UPLOAD_WAIT_MS = 5000;
const QUIET_WAIT_MS = 10 * MINUTE_MS;

export interface HeldExpiryDependencies extends BaseDependencies {
  readonly bucket: Bucket;
  readonly store: MessageStore;
  readonly uploader: Pick<Uploader, 'manifest' | 'storeKept'>;
  /** Tells whether the connected replicas have all kept files of this master. */
  replicasHaveKept(): boolean;
}

/** Allows the expiry of a range. */
export interface Release {
  /** The messages that are then gone. */
  readonly lost: readonly QueueMove[];
  /** Ask this in the same step as the decision, since a reset or a new group may come at any time. */
  isValid(): boolean;
}

interface ShownMove {
  /** The removal as JSON. It changes if a topic is deleted or is no longer repacked, and after a fork. */
  readonly removal: string;
  readonly move: PreparedMove;
  readonly atMs: number;
}

export class HeldExpiry {
  readonly #deps: HeldExpiryDependencies;
  readonly #warnings: RateLimitedWarning;
  /** To find that too much is needed may take downloads, so that is not repeated with each check. */
  readonly #retry: RetryPause;
  #shown: ShownMove | undefined;

  constructor(deps: HeldExpiryDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.#retry = new RetryPause(deps.clock);
  }

  /**
   * Returns undefined if the oldest file of the bucket's log must stay for now. `what` names it for the log.
   * @throws GantryError IO, DISK_FULL, STORE_CLOSED, BUCKET, and what `requireWriter` throws.
   */
  async release(
    removal: Removal,
    what: string,
    expired: () => Promise<ExpiredLog>,
    requireWriter: () => void,
  ): Promise<Release | undefined> {
    const { clock, store } = this.#deps;
    if (this.#shown?.removal !== JSON.stringify(removal) || !isValid(this.#shown.move)) {
      this.#shown = undefined;
      const needer = await store.retention.whoNeedsOlder(removal);
      if (needer === undefined) return { lost: removal.moves, isValid: () => true };
      this.#shown = this.#retry.isOver ? await this.#move(removal, expired, requireWriter) : undefined;
      if (this.#shown === undefined) return this.#stays(what, `some of it is still needed by ${needer}`);
    }
    const { atMs, move } = this.#shown;
    const awaited = this.#awaited(move);
    if (awaited === undefined) return { lost: move.spared, isValid: () => isValid(move) };
    return clock.now() - atMs < QUIET_WAIT_MS
      ? undefined
      : this.#stays(what, `its kept file has not reached ${awaited}`);
  }

  #stays(what: string, why: string): undefined {
    this.#warnings.warn('needed', `${what} is expired and stays: ${why}`);
  }

  #awaited({ file }: PreparedMove): string | undefined {
    const { replicasHaveKept, uploader } = this.#deps;
    if (file === undefined) return undefined;
    if (!copiesInUse(uploader.manifest?.kept).some(({ name }) => name === file.name)) return 'the backup';
    return replicasHaveKept() ? undefined : 'every replica';
  }

  async #move(
    removal: Removal,
    expired: () => Promise<ExpiredLog>,
    requireWriter: () => void,
  ): Promise<ShownMove | undefined> {
    const { bucket, clock, store, uploader } = this.#deps;
    const { bytesRead } = bucket.counts;
    const move = await store.retention.prepareMoveFromOlder(this.#withKept(removal), await expired());
    if (move === undefined) {
      if (bucket.counts.bytesRead - bytesRead >= MIN_COSTLY_BYTES) this.#retry.failed();
      return undefined;
    }
    this.#retry.succeeded();
    try {
      requireWriter();
      if (!move.isEnough()) return undefined;
      await store.kept.show(removal, move.file);
    } finally {
      await store.kept.discard(move.file);
    }
    if (move.file !== undefined) await endsWithin(clock, UPLOAD_WAIT_MS, uploader.storeKept());
    return { removal: JSON.stringify(removal), move, atMs: clock.now() };
  }

  /**
   * The new file replaces all others of its range. If the backup has a gap there, they have records that the bucket
   * does not list, and those must be asked about too.
   */
  #withKept(removal: Removal): Removal {
    const { store } = this.#deps;
    const runs = store.kept.all.flatMap((file) => (overlaps(file, removal) ? file.runs : []));
    const moves = new Map<string, QueueMove>();
    const live = runs.filter(({ position, topic }) => position >= store.deletedBelow(topic));
    for (const { from, queueId, to, topic } of [...removal.moves, ...live]) {
      const other = moves.get(`${queueId} ${topic}`) ?? { from, to };
      moves.set(`${queueId} ${topic}`, {
        topic,
        queueId,
        from: Math.min(from, other.from),
        to: Math.max(to, other.to),
      });
    }
    return { ...removal, moves: [...moves.values()] };
  }
}

function isValid(move: PreparedMove): boolean {
  return move.file?.isReplaced !== true && move.isEnough();
}
