// Watches how full the disk is. That decides when old files are removed and when sends are refused. The disk is
// measured periodically, so sends are accepted again as soon as there is space, and whenever the log has grown by a part
// of the room that is left. RocketMQ, by contrast, measures only between deletions (isSpaceToDelete).
//
//     diskMaxUsedSpaceRatio   diskSpaceCleanForciblyRatio   diskSpaceWarningLevelRatio   half of the rest
//    0 % ------- 75 % ------------------ 85 % ------------------------ 90 % ------------------ 95 % ------ 100 %
//      ROOM      EXPIRED                 SHORT, FORCED                 FULL                    RESERVE, LAST
//
// A large disk that other files fill has room even at 90 %. So unless their percentages are written, it is FULL only if
// little is free as well, and FORCED only if less than twice as much is. It is SHORT whatever is free, because a kubelet
// evicts pods at 90 %, and that level costs no unread message.
//
// As in RocketMQ, the limits apply to the emptiest of the log's disks, since new files go there. If the disk with the
// store's other files is fuller than that, they apply to that disk.
//
// With replicasPerDiskPartition above 1, several brokers share the partition. The store then compares the size of its
// own files with an equal share of the partition, so that it doesn't remove files early just because the others use
// space. The limits from SHORT on still apply to the whole partition as well.

import { attempt, RateLimitedWarning, RETRY_MS } from '../../../common/index.ts';
import { type DiskDependencies, type FileSystem, writeWhole } from '../../../io/index.ts';
import type { IsGiven, MessageStoreConfig } from '../../store-config.ts';

/** This is short enough that sends are accepted again within 10 s after there is space. */
const PROBE_MS = 9000;
const PROBE_BYTES = 64 * 1024;
/**
 * The disk is measured again when the log has taken this part of the room below the next limit. The rest allows for
 * queues and the index, which can take more than the messages do.
 */
const PART_UNTIL_PROBE = 1 / 8;
const MIN_BYTES_UNTIL_PROBE = 64 * 1024;
const MAX_FULL = 0.9;
const MAX_FORCED = 0.85;
/** A store that has a disk to itself keeps a tenth of it free, which is room for keeping small backlogs aside. */
const FREE_PER_LOG_BYTE = 1 / 9;

const DISK_PERCENTAGES = ['diskSpaceCleanForciblyRatio', 'diskSpaceWarningLevelRatio', 'gantryDiskFullRatio'];

/** The level says what is allowed. Each level includes those before it. */
export const DiskLevel = {
  ROOM: 0,
  /** Expired files may go at any hour. */
  EXPIRED: 1,
  /** Consumed files may go before their time, and small backlogs are kept aside for that. */
  SHORT: 2,
  /** A written cleanFileForciblyEnable deletes unread messages too, and no grace period is waited for. */
  FORCED: 3,
  /** New messages are refused if their topic holds the log. Its consumers may have to send in order to finish. */
  FULL: 4,
  /** All sends are refused, and copies wait. The rest is for consuming, commands, kept files and replication. */
  RESERVE: 5,
  /** Half of the reserve is gone too. Jobs that fail are no longer replaced by new ones, since each pop is written. */
  LAST: 6,
} as const;
export type DiskLevel = (typeof DiskLevel)[keyof typeof DiskLevel];

/** Has a figure for each of the levels FULL, RESERVE and LAST. */
export type PerFullLevel = readonly [full: number, reserve: number, last: number];

export interface DiskMonitorDependencies extends DiskDependencies {
  /** The store's root folder. */
  root: string;
  /** New files of the log are made in these folders. */
  folders: readonly string[];
  /** The settings are read at each measurement, since they may change while the store runs. */
  config: Pick<
    MessageStoreConfig,
    | 'gantryDiskFullRatio'
    | 'gantryDiskMinFreeBytes'
    | 'diskMaxUsedSpaceRatio'
    | 'diskSpaceCleanForciblyRatio'
    | 'diskSpaceWarningLevelRatio'
    | 'replicasPerDiskPartition'
    | 'logicalDiskSpaceCleanForciblyThreshold'
  >;
  isGiven: IsGiven;
  /** Returns the bytes of this store's files. It visits every queue. */
  storedBytes: () => number;
  logBytes: () => number;
  log: { readonly wrote: number; readonly committed: number };
  /** Returns the file that the log waits for, or else the one that gets the next write. */
  fileToWrite: () => { readonly folder: string; readonly ready: boolean } | undefined;
}

export class DiskMonitor {
  /** The used fraction at the last measurement, or -1 if the system does not report it. */
  used = 0;
  /** Says in whole sentences who keeps the oldest file on the disk, and what releases it. */
  holder: string | undefined;
  /** The topics whose waiting messages keep the disk from being freed. It is undefined unless some are known. */
  holdingTopics: ReadonlySet<string> | undefined;
  /** Whether waiting messages are being kept aside. Nobody holds the log then, and the moves need the room. */
  isBeingFreed = false;
  /** Is called in a turn of its own when the disk has become full, or an append has made it short. */
  onFuller: () => void = () => {};
  #writeFault: string | undefined;
  #full: string | undefined;
  #level: DiskLevel = DiskLevel.ROOM;
  /** The disk is measured again when the log ends here. */
  #probeAt = Number.POSITIVE_INFINITY;
  #closed = false;
  #partitionBytes = -1;
  #timer: { cancel(): void } | undefined;
  readonly #deps: DiskMonitorDependencies;
  readonly #warnings: RateLimitedWarning;

  constructor(deps: DiskMonitorDependencies) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  /** Returns why sends are refused, with the measured values. It is undefined if they are not. */
  get reason(): string | undefined {
    return this.#writeFault ?? (this.#full && this.withHolder(this.#full));
  }

  withHolder(reason: string): string {
    return this.holder ? `${reason}. ${this.holder}` : reason;
  }

  /** The result of the last measurement. */
  get level(): DiskLevel {
    return this.#level;
  }

  /** Returns why the last write failed. Nothing is written until a trial write succeeds. */
  get writeFault(): string | undefined {
    return this.#writeFault;
  }

  /** Returns why the disk counts as full, if its usage is over the limit. */
  get fullReason(): string | undefined {
    return this.#full;
  }

  start(): void {
    this.#timer = this.#deps.clock.every(PROBE_MS, () => this.probe());
    this.probe();
  }

  stop(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  /** Called when a write of the log failed. From now on a write is tried every second. */
  writeFailed(reason: string): void {
    const isTried = this.#writeFault !== undefined;
    this.#writeFault = reason;
    this.#warnings.warn('write', `${reason}; sends are refused until it can be again`);
    if (!isTried) this.#deps.clock.after(RETRY_MS, () => this.#tryWrite());
  }

  #tryWrite(): void {
    if (this.#closed) return;
    const { clock, logger } = this.#deps;
    if (!this.#takesWrites()) {
      clock.after(RETRY_MS, () => this.#tryWrite());
      return;
    }
    this.#writeFault = undefined;
    logger.info('the disk takes writes again');
    this.probe();
  }

  /**
   * Tests the disk by writing a trial file below the store's root. If the log is on another disk, only that disk's free
   * space is checked. No trial file is written there, because a crash could leave it behind, and RocketMQ does not
   * start with a foreign file in a folder of the log.
   */
  #takesWrites(): boolean {
    const { fs, root, fileToWrite } = this.#deps;
    const { folder = root, ready = true } = fileToWrite() ?? {};
    const path = `${root}/gantry/probe`;
    try {
      const used = fs.usedFraction(folder);
      const bytes = fs.partitionBytes(folder);
      if (!ready || (bytes > 0 && (1 - used) * bytes < PROBE_BYTES)) return false;
      writeWhole(fs, path, new Uint8Array(PROBE_BYTES), true);
      fs.remove(path);
      return true;
    } catch {
      return false;
    }
  }

  /** Measures how many more bytes the disk takes before each level. They are negative beyond it, or undefined if unknown. */
  measureRoom(): PerFullLevel | undefined {
    this.probe();
    if (this.used < 0 || this.#partitionBytes <= 0) return undefined;
    const { full, last, reserve } = this.limits();
    const below = (limit: number): number => Math.floor((limit - this.used) * this.#partitionBytes);
    return [below(full), below(reserve), below(last)];
  }

  /** Call this before an append. A fast writer would pass all limits between two periodic measurements. */
  followLog(): void {
    if (this.#deps.log.wrote >= this.#probeAt) this.#probeForAppend();
  }

  /** A disk that can't be measured fails the write, which reports that. */
  #probeForAppend(): void {
    this.#probeAt = Number.POSITIVE_INFINITY;
    const hadRoom = this.#level < DiskLevel.SHORT;
    const level = attempt(() => this.probe()) ?? DiskLevel.ROOM;
    // Consumed files must go before a fast writer is refused, which can be sooner than retention's next look.
    if (hadRoom && level >= DiskLevel.SHORT && level < DiskLevel.FULL) this.#deps.clock.soon(() => this.onFuller());
  }

  /** Measures the disk and returns what it allows. */
  probe(): DiskLevel {
    const { clock, fs, root, folders, log } = this.#deps;
    const { path, used } = decidingDisk(fs, root, folders);
    const bytes = fs.partitionBytes(path);
    const unwritten = used >= 0 && bytes > 0 ? (log.wrote - log.committed) / bytes : 0;
    this.used = Math.min(1, used + unwritten);
    this.#partitionBytes = bytes;
    const limits = this.limits();
    const next = [limits.short, limits.full, limits.reserve, limits.last].find((limit) => this.used <= limit);
    this.#probeAt =
      next === undefined || used < 0 || bytes <= 0
        ? Number.POSITIVE_INFINITY
        : log.wrote + Math.max(MIN_BYTES_UNTIL_PROBE, (next - this.used) * bytes * PART_UNTIL_PROBE);
    const level = this.#levelBy(limits);
    if (level >= DiskLevel.FULL && this.#level < DiskLevel.FULL) clock.soon(() => this.onFuller());
    // If the system reports no usage this time, a full disk stays full.
    if (used >= 0 || this.#full === undefined) this.#level = level;
    return level;
  }

  #levelBy({ setting, last, reserve, full, forced, short, expired }: DiskLimits): DiskLevel {
    if (this.used > full) {
      const hint = setting !== 'gantryDiskFullRatio' && full >= MAX_FULL ? ', which gantryDiskFullRatio can raise' : '';
      this.#full = `the disk is full: ${percent(this.used)} of the partition is used, the limit ${setting} is ${percent(full)}${hint}`;
      this.#warnings.warn('full', `${this.#full}; sends are refused until there is space`);
      if (this.used > last) return DiskLevel.LAST;
      return this.used > reserve ? DiskLevel.RESERVE : DiskLevel.FULL;
    }
    if (this.#full !== undefined && this.used >= 0) {
      this.#full = undefined;
      this.#deps.logger.info(`the disk has space again (${percent(this.used)} used)`);
    }
    if (this.used > forced) return DiskLevel.FORCED;
    const ofShare = this.#deps.config.replicasPerDiskPartition > 1 ? this.#levelOfShare(expired) : undefined;
    if (this.used > short && ofShare !== DiskLevel.FORCED) return DiskLevel.SHORT;
    if (ofShare !== undefined) return ofShare;
    return this.used < 0 || this.used > expired || this.#writeFault !== undefined ? DiskLevel.EXPIRED : DiskLevel.ROOM;
  }

  /**
   * Returns the level if several brokers share the partition. A partition of unknown size is assumed to have room.
   * RocketMQ does this in isSpaceToDelete.
   */
  #levelOfShare(expired: number): DiskLevel {
    const { config, folders, fs, storedBytes } = this.#deps;
    const partitions = new Map(folders.map((folder) => [fs.stat(folder)?.device ?? folder, fs.partitionBytes(folder)]));
    const share = [...partitions.values()].reduce((sum, bytes) => sum + bytes) / config.replicasPerDiskPartition;
    const part = share > 0 ? storedBytes() / share : 0;
    if (part > config.logicalDiskSpaceCleanForciblyThreshold) return DiskLevel.FORCED;
    return part > expired || this.#writeFault !== undefined ? DiskLevel.EXPIRED : DiskLevel.ROOM;
  }

  /**
   * Returns about how many more bytes this store can write before files are removed early, or 0 if that is unknown.
   */
  roomBytes(): number {
    const { config, fs, root, folders } = this.#deps;
    const { path, used } = decidingDisk(fs, root, folders);
    if (used < 0) return 0;
    const bytes = Math.max(0, this.limits().short - used) * Math.max(0, fs.partitionBytes(path));
    return bytes / Math.max(1, config.replicasPerDiskPartition);
  }

  limits(): DiskLimits {
    return diskLimits(this.#deps, this.#partitionBytes, this.#deps.logBytes());
  }
}

/** Returns a folder on the disk that the limits apply to, and its used fraction, which is -1 if none is known. */
export function decidingDisk(fs: FileSystem, root: string, folders: readonly string[]): { path: string; used: number } {
  const measure = (path: string) => ({ path, used: fs.usedFraction(path) });
  const known = folders.map(measure).filter(({ used }) => used >= 0);
  const [emptiest] = known.sort((a, b) => a.used - b.used);
  const ofRoot = measure(root);
  return emptiest !== undefined && emptiest.used > ofRoot.used ? emptiest : ofRoot;
}

/** The used fractions above which the levels begin. */
interface DiskLimits {
  /** Names what has decided `full`. */
  readonly setting: string;
  readonly last: number;
  readonly reserve: number;
  readonly full: number;
  readonly forced: number;
  readonly short: number;
  readonly expired: number;
}

/** Returns the limits. As in RocketMQ, settings outside of certain bounds are clamped to those bounds. */
export function diskLimits(
  { config, isGiven }: Pick<DiskMonitorDependencies, 'config' | 'isGiven'>,
  partitionBytes: number,
  logBytes: number,
): DiskLimits {
  const own = config.gantryDiskFullRatio;
  const spareBytes = isGiven('gantryDiskMinFreeBytes')
    ? config.gantryDiskMinFreeBytes
    : DISK_PERCENTAGES.some(isGiven)
      ? 0
      : Math.max(config.gantryDiskMinFreeBytes, logBytes * FREE_PER_LOG_BYTE);
  const spare = spareBytes / partitionBytes;
  /** A limit that nobody has lowered rises until only the fraction `free` is left. */
  const raised = (limit: number, max: number, free: number): number =>
    limit < max ? limit : Math.max(max, free > 0 ? 1 - free : 0);
  const full = raised(Math.max(0.35, config.diskSpaceWarningLevelRatio / 100), MAX_FULL, spare);
  const setting = full > MAX_FULL ? 'from gantryDiskMinFreeBytes' : 'diskSpaceWarningLevelRatio';
  const rest = 1 - (own ?? full);
  const short = between(0.3, config.diskSpaceCleanForciblyRatio / 100, MAX_FORCED);
  return {
    setting: own === null ? setting : 'gantryDiskFullRatio',
    last: 1 - rest / 4,
    reserve: 1 - rest / 2,
    full: own ?? full,
    forced: raised(short, MAX_FORCED, 2 * spare),
    short,
    expired: between(0.1, config.diskMaxUsedSpaceRatio / 100, 0.95),
  };
}

function between(min: number, value: number, max: number): number {
  return Math.min(max, Math.max(min, value));
}

function percent(fraction: number): string {
  return `${(fraction * 100).toFixed(1)} %`;
}
