// Makes a master spend the disks of the slaves that it needs like its own. A slave must copy whatever its master writes.
// If it ran out of space, the master could confirm no pop and no acknowledgement, and so nothing would ever free a disk.
//
// Each slave says how much room it has whenever it asks for changes (change-feed.ts). The master counts what it writes
// against that room, since a burst can fill a disk between two reports. A slave that reports nothing, such as RocketMQ,
// counts as having room.

import type { Clock, Timer } from '../../../../common/index.ts';
import type { MessageStore, PerFullLevel } from '../../../../store/index.ts';

export interface SlaveDisk {
  readonly room: PerFullLevel | undefined;
  /** An asyncLearner confirms nothing, so it can't stand in for a full slave. */
  readonly isLearner: boolean;
}

interface Dependencies {
  readonly peerClock: Clock;
  readonly store: {
    readonly replication: Pick<MessageStore['replication'], 'slavesDiskEnds'>;
    readonly watermarks: { readonly wrote: number };
  };
  /** Returns how many slaves copy the log now. */
  countSlaves(): number;
  /** Returns how many slaves it takes to confirm a message. */
  neededSlaves(): number;
}

/** A slave that has lost its power leaves its connection open. */
const SILENT_MS = 30_000;

/** Parses the field `diskRoom`. */
export function roomIn(text: string | undefined): PerFullLevel | undefined {
  const bytes = text?.split(',').map(Number);
  return bytes?.length === 3 && bytes.every(Number.isSafeInteger) ? [bytes[0]!, bytes[1]!, bytes[2]!] : undefined;
}

/** Returns how many slaves a master needs outside DLedger. A controller drops the others from the sync state set. */
export function neededSlaves({ config, replication }: MessageStore): number {
  if (!config.enableControllerMode) return replication.needed;
  return Math.max(config.minInSyncReplicas, config.allAckInSyncStateSet ? 1 : config.inSyncReplicas) - 1;
}

export class SlaveDisks {
  readonly #deps: Dependencies;
  /** The key stands for a slave. The time is on the monotonic clock, and `wrote` is where the log ended then. */
  readonly #disks = new Map<object, SlaveDisk & { readonly atMs: number; readonly wrote: number }>();
  #timer: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  note(slave: object, disk: SlaveDisk): void {
    const { peerClock, store } = this.#deps;
    this.#disks.set(slave, { ...disk, atMs: peerClock.monotonic(), wrote: store.watermarks.wrote });
    this.#update();
  }

  forget(slave: object): void {
    if (this.#disks.delete(slave)) this.#update();
  }

  #update(): void {
    const { peerClock, store } = this.#deps;
    const nowMs = peerClock.monotonic();
    for (const [slave, { atMs }] of this.#disks) if (nowMs - atMs >= SILENT_MS) this.#disks.delete(slave);
    const ends = [this.#endAt(0), this.#endAt(1), this.#endAt(2)] as const;
    const isLimited = Number.isFinite(ends[0]);
    store.replication.slavesDiskEnds = isLimited ? ends : undefined;
    this.#timer?.cancel();
    this.#timer = isLimited ? peerClock.after(SILENT_MS, () => this.#update()) : undefined;
  }

  /** Returns the end of the log beyond which too few slaves are below a level. A missing slave is no full disk. */
  #endAt(level: 0 | 1 | 2): number {
    const voters = [...this.#disks.values()].filter(({ isLearner }) => !isLearner);
    const ends = voters.map(({ room, wrote }) => wrote + (room?.[level] ?? Number.POSITIVE_INFINITY));
    const withoutFeed = Math.max(0, this.#deps.countSlaves() - this.#disks.size);
    const needed = Math.min(ends.length, this.#deps.neededSlaves() - withoutFeed);
    return ends.sort((a, b) => b - a)[needed - 1] ?? Number.POSITIVE_INFINITY;
  }
}
