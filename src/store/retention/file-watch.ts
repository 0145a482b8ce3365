// Notices what other programs do to the files of an open log. An open file takes writes and syncs even after it was
// moved or deleted, so nothing else would fail, and the next start would lack the acknowledged messages. RocketMQ does
// not notice that.
//
//   the file that is being written is gone, or its path leads to another file ─► fatal: the store becomes read-only
//   the oldest file is gone ─► retention takes it out of the log, and reports what was lost
//   a file in between is gone ─► a finding, because the next start refuses a log with a hole
//
// The store's own changes, such as a truncation, update the list of files in the same step. A look is one step too, so
// it never sees them halfway.

import { attempt, type Findings, GantryError, listText, type Timer } from '../../common/index.ts';
import type { DiskDependencies } from '../../io/index.ts';
import type { CommitLog } from '../log/commit-log/index.ts';
import { allFolders, type LogFolders } from '../log/disks/index.ts';
import { type SegmentFile, segmentName, segmentNames } from '../log/segment/index.ts';

const LOOK_MS = 1000;
/** The oldest file counts as deleted after this many looks in a row. Somebody may be replacing it with a link. */
const LOOKS_UNTIL_DELETED = 3;
/** Each look examines this many of the files between the oldest and the newest, in turn. */
const FILES_PER_LOOK = 16;
const HOLE = 'missing file';
const REMEDY = 'Stop the broker, make sure that its whole store is in place, and start it again';

export interface FileWatchDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly log: CommitLog;
  readonly folders: LogFolders;
}

export class FileWatch {
  readonly #deps: FileWatchDependencies;
  readonly #onOldestDeleted: () => void;
  /** The identity that each folder of the log had at the start. */
  readonly #folderIds = new Map<string, string | undefined>();
  #timer: Timer | undefined;
  /** The log was written up to here at the last look. */
  #lookedAt = 0;
  #looksWithoutOldest = 0;
  #nextBetween = 0;
  #holes: SegmentFile[] = [];

  constructor(deps: FileWatchDependencies, onOldestDeleted: () => void) {
    this.#deps = deps;
    this.#onOldestDeleted = onOldestDeleted;
  }

  start(): void {
    const { clock, folders, log } = this.#deps;
    for (const folder of allFolders(folders.list)) this.#folderIds.set(folder, this.#idOf(folder));
    this.#lookedAt = log.committed;
    this.#timer = clock.every(LOOK_MS, () => this.#look());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Fails the store if a file that was written since the last call is no longer the one at its path. */
  checkWritten(): void {
    const { fs, log } = this.#deps;
    if (log.status.error !== undefined) return;
    const from = Math.min(this.#lookedAt, log.committed);
    const written = log.files.slice(Math.max(0, Math.floor((from - log.minimum) / log.fileSize)));
    // A file that can't be examined now proves nothing. The next look examines it again.
    const fault = attempt(() => {
      for (const file of written.filter(({ ready }) => ready)) {
        // A full file that is missing was deleted like any old file. The messages after it are safe.
        if (fs.stat(file.path) === undefined) {
          if (file.end > log.committed) return `${file.path} no longer exists`;
        } else if (file.handle().isReplaced()) return `${file.path} is now another file`;
      }
      this.#lookedAt = log.committed;
      return undefined;
    });
    if (fault !== undefined) log.status.fail('replaced', new GantryError('IO', `${fault}. ${REMEDY}`));
  }

  /** Tells whether another program has deleted the oldest file, and the log goes on without it. */
  isOldestDeleted(): boolean {
    this.checkWritten();
    return this.#looksWithoutOldest >= LOOKS_UNTIL_DELETED && this.#lacksOldest();
  }

  #look(): void {
    this.checkWritten();
    this.#looksWithoutOldest = this.#lacksOldest() ? this.#looksWithoutOldest + 1 : 0;
    if (this.#looksWithoutOldest >= LOOKS_UNTIL_DELETED) this.#onOldestDeleted();
    else if (this.#looksWithoutOldest === 0 && this.#deps.log.status.error === undefined) this.#lookForHoles();
  }

  #lookForHoles(): void {
    const { findings, log } = this.#deps;
    const between = log.files.slice(1).filter(({ end, ready }) => ready && end <= log.committed);
    if (this.#nextBetween >= between.length) this.#nextBetween = 0;
    const examined = between.slice(this.#nextBetween, this.#nextBetween + FILES_PER_LOOK);
    this.#nextBetween += FILES_PER_LOOK;
    const before = this.#holes;
    const suspects = new Set([...before.filter((file) => between.includes(file)), ...examined]);
    this.#holes = [...suspects].filter((file) => attempt(() => this.#isDeleted(file)) === true);
    if (this.#holes.length === before.length) return;
    if (this.#holes.length === 0) return findings.clear('log-damaged', HOLE);
    findings.raise({
      id: 'log-damaged',
      subject: HOLE,
      severity: 'error',
      text: `Another program has deleted ${listText(this.#holes.map(({ path }) => path))} from the middle of the CommitLog.`,
      advice:
        'Put a copy from a replica or a backup in its place. The broker does not start again with this hole, unless ' +
        '"gantry store repair DIRECTORY --skip-damaged" gives up the messages in it.',
    });
  }

  #lacksOldest(): boolean {
    const { log } = this.#deps;
    if (log.status.error !== undefined || log.files.length < 2 || !log.files[0]!.ready) return false;
    return attempt(() => this.#isDeleted(log.files[0]!)) === true;
  }

  /** A file that was moved to another folder of the log is not deleted, and neither is one on a disk that is away. */
  #isDeleted({ base, folder, path }: SegmentFile): boolean {
    const { fs } = this.#deps;
    if (fs.stat(path) !== undefined) return false;
    if ([...this.#folderIds.keys()].some((other) => fs.stat(`${other}/${segmentName(base)}`))) return false;
    // A disk that is not mounted leaves an empty folder, which has another identity.
    const id = this.#idOf(folder);
    return (id !== undefined && id === this.#folderIds.get(folder)) || segmentNames(fs, folder).length > 0;
  }

  #idOf(folder: string): string | undefined {
    const stat = attempt(() => this.#deps.fs.stat(folder));
    return stat && `${stat.device} ${stat.id}`;
  }
}
