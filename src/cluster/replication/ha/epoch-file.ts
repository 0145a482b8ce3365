// Keeps the epoch file, which says where each epoch begins in the log (docs/formats/replication.md). RocketMQ calls this
// EpochFileCache.

import { assert, crc32, type FailStop, type Logger } from '../../../common/index.ts';
import { type FileSystem, StateFile } from '../../../io/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import { type Epoch, follows } from '../../../store/log/history/index.ts';

export function epochFilePath({ storePathEpochFile, storePathRootDir }: MessageStoreConfig): string {
  return storePathEpochFile || `${storePathRootDir}/epochFileCheckpoint`;
}

export class EpochFile {
  readonly #file: StateFile;
  readonly #failStop: FailStop;
  #epochs: readonly Epoch[] = [];

  /** Reads the file, or else its `.bak`. Epochs that begin past `logEnd` were lost with the end of the log. */
  constructor(fs: FileSystem, logger: Logger, failStop: FailStop, path: string, logEnd: number) {
    this.#file = new StateFile(fs, path, 'if missing or corrupt');
    this.#failStop = failStop;
    this.#epochs = this.#file.load(parse, (problem) => logger.warn(`${problem}, and is ignored`)) ?? [];
    this.truncateTo(logEnd);
  }

  /** The oldest comes first. An epoch without messages has the same start as the next one. */
  get epochs(): readonly Epoch[] {
    return this.#epochs;
  }

  /** Returns -1 if there is no epoch. */
  get lastEpoch(): number {
    return this.#epochs.at(-1)?.epoch ?? -1;
  }

  /** Returns the epoch of the byte at `offset`. Bytes from before the first election belong to the first epoch. */
  at(offset: number): Epoch | undefined {
    return this.#epochs.findLast(({ startOffset }) => startOffset <= offset) ?? this.#epochs[0];
  }

  /** Returns the start of the first epoch that begins after `offset`. */
  nextStart(offset: number): number {
    return this.#epochs.find(({ startOffset }) => startOffset > offset)?.startOffset ?? Number.POSITIVE_INFINITY;
  }

  /** Adds an epoch, and drops those that ended before the first byte that can still be read. */
  begin(epoch: Epoch, logMinimum: number): void {
    // A slave saves an epoch before its bytes, so it may know of epochs that its log has never reached.
    const all = [...this.#epochs.filter(({ startOffset }) => startOffset <= epoch.startOffset), epoch];
    this.save(all.filter((_, i) => (all[i + 1]?.startOffset ?? logMinimum) >= logMinimum));
  }

  truncateTo(offset: number): void {
    this.save(this.#epochs.filter(({ startOffset }) => startOffset <= offset));
  }

  /** Replaces all epochs, durably. @throws GantryError IO, DISK_FULL. */
  save(epochs: readonly Epoch[]): void {
    const isInOrder = epochs.every((entry, i) => follows(entry, epochs[i - 1]));
    assert(isInOrder, 'the epochs of a log rise, and their start offsets never fall', this.#failStop);
    const lines = linesOf(epochs);
    if (lines === linesOf(this.#epochs)) return;
    this.#file.save(`${epochs.length}\n${crc32(Buffer.from(lines))}\n${lines}`);
    this.#epochs = epochs;
    // A replica must be able to become master on a full disk, so that consumers are served.
    this.#file.reserveSpace();
  }
}

function linesOf(epochs: readonly Epoch[]): string {
  return epochs.map(({ epoch, startOffset }) => `${epoch}-${startOffset}\n`).join('');
}

/** @throws if the text is invalid */
function parse(text: string): Epoch[] {
  const [count, sum, ...lines] = text.trimEnd().split(/\r?\n/);
  if (count !== String(lines.length)) throw new Error(`line 1 must be the number of epochs, ${lines.length}`);
  const epochs: Epoch[] = [];
  for (const [i, line] of lines.entries()) {
    const match = /^(\d{1,10})-(\d{1,16})$/.exec(line);
    if (match === null) throw new Error(`line ${i + 3} is not EPOCH-OFFSET`);
    const entry = { epoch: Number(match[1]), startOffset: Number(match[2]) };
    if (!follows(entry, epochs.at(-1))) throw new Error(`line ${i + 3} is out of order`);
    epochs.push(entry);
  }
  const covered = linesOf(epochs).replaceAll('\n', text.includes('\r') ? '\r\n' : '\n');
  if (sum !== '0' && sum !== String(crc32(Buffer.from(covered)))) throw new Error('the checksum in line 2 is wrong');
  return epochs;
}
