// Makes a master spend the disks of the slaves that it needs like its own. A slave must copy whatever its master writes.
// If it ran out of space, the master could confirm no pop and no acknowledgement, and so nothing would ever free a disk.
//
// Each slave says how full it is whenever it asks for changes (change-feed.ts). One that does not, such as RocketMQ,
// counts as having room.

import { type Clock, sumBy, type Timer } from '../../../../common/index.ts';
import { DiskLevel, type MessageStore } from '../../../../store/index.ts';

export interface SlaveDisk {
  readonly level: DiskLevel;
  /** An asyncLearner confirms nothing, so it can't stand in for a full slave. */
  readonly isLearner: boolean;
}

interface Dependencies {
  readonly peerClock: Clock;
  readonly store: { readonly replication: Pick<MessageStore['replication'], 'slavesDiskLevel'> };
  /** Returns how many slaves copy the log now. */
  countSlaves(): number;
  /** Returns how many slaves it takes to confirm a message. */
  neededSlaves(): number;
}

/** The values of the field `disk`, the fullest first. It is absent below these levels. */
const NAMES = new Map<DiskLevel, string>([
  [DiskLevel.LAST, 'last'],
  [DiskLevel.RESERVE, 'reserve'],
  [DiskLevel.FULL, 'full'],
]);
/** A slave that has lost its power leaves its connection open. */
const SILENT_MS = 30_000;

export function diskLevelName(level: DiskLevel): string | undefined {
  return NAMES.get(level);
}

export function diskLevelNamed(name: string | undefined): DiskLevel {
  return NAMES.keys().find((level) => NAMES.get(level) === name) ?? DiskLevel.ROOM;
}

/** Returns how many slaves a master needs outside DLedger. A controller drops the others from the sync state set. */
export function neededSlaves({ config, replication }: MessageStore): number {
  if (!config.enableControllerMode) return replication.needed;
  return Math.max(config.minInSyncReplicas, config.allAckInSyncStateSet ? 1 : config.inSyncReplicas) - 1;
}

export class SlaveDisks {
  readonly #deps: Dependencies;
  /** The key stands for a slave. The time is on the monotonic clock. */
  readonly #disks = new Map<object, SlaveDisk & { readonly atMs: number }>();
  #timer: Timer | undefined;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  note(slave: object, disk: SlaveDisk): void {
    this.#disks.set(slave, { ...disk, atMs: this.#deps.peerClock.monotonic() });
    this.#update();
  }

  forget(slave: object): void {
    if (this.#disks.delete(slave)) this.#update();
  }

  #update(): void {
    const { peerClock, store } = this.#deps;
    const nowMs = peerClock.monotonic();
    for (const [slave, { atMs }] of this.#disks) if (nowMs - atMs >= SILENT_MS) this.#disks.delete(slave);
    const level = NAMES.keys().find((one) => this.#lacksSlavesBelow(one));
    store.replication.slavesDiskLevel = level ?? DiskLevel.ROOM;
    this.#timer?.cancel();
    this.#timer = level === undefined ? undefined : peerClock.after(SILENT_MS, () => this.#update());
  }

  /** Tells whether the master depends on a slave whose disk has reached this level. */
  #lacksSlavesBelow(limit: DiskLevel): boolean {
    const disks = [...this.#disks.values()];
    if (!disks.some(({ isLearner, level }) => !isLearner && level >= limit)) return false;
    const withRoom = sumBy(disks, ({ isLearner, level }) => Number(!isLearner && level < limit));
    const withoutFeed = Math.max(0, this.#deps.countSlaves() - disks.length);
    return withRoom + withoutFeed < this.#deps.neededSlaves();
  }
}
