// Saves DLedger's file `checkpoint`, and recovers the index from it. `endIndex` says how far the index is durable.

import { isDeepStrictEqual } from 'node:util';
import { GantryError, viewOf, WorkQueue } from '../../../common/index.ts';
import { type DiskDependencies, StateFile } from '../../../io/index.ts';
import { ENTRY_HEAD_BYTES, type EntryHead, readEntryHead, Verify } from '../../../message/index.ts';
import { bytesAt, scanLog, scanProgress } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import type { EntryIndex } from './entry-index.ts';
import { ledgerFolderOf } from './ledger-folders.ts';

/** Java's checkpoint can be a little ahead of its synced index, so a recovery begins this many entries earlier. */
const DISTRUSTED_ENTRIES = 10_000;

export interface LedgerCheckpointDependencies extends DiskDependencies {
  readonly config: MessageStoreConfig;
  files: SegmentFile[];
  /** What the start of the store has found. */
  report: { readonly clean: boolean; readonly confirmed: number };
}

export class LedgerCheckpoint {
  readonly #deps: LedgerCheckpointDependencies;
  readonly #index: EntryIndex;
  readonly #file: StateFile;
  #text: string;
  readonly #saving = new WorkQueue();

  constructor(deps: LedgerCheckpointDependencies, index: EntryIndex) {
    this.#deps = deps;
    this.#index = index;
    this.#file = new StateFile(deps.fs, `${ledgerFolderOf(deps.config)}/checkpoint`, 'never');
    this.#text = this.#file.load(String, () => {}) ?? '';
  }

  /**
   * Updates the index with the entries in [from, to) of the log, and returns where they end. Java does not erase what
   * it truncates, so unconfirmed entries that are out of order are not part of the log.
   * @throws GantryError STORE_DAMAGED, IO
   */
  async recoverIndex(from: number, to: number): Promise<number> {
    if (from >= to) return to;
    const { clock, logger } = this.#deps;
    const files = this.#deps.files.filter((file) => file.base < to);
    const index = this.#index;
    const first = headAt(files, from)!;
    const start = this.#lastTrusted(files, first, to) ?? { ...first, pos: from };
    index.begin = first.index;
    index.end = start.index - 1;
    const scan = await scanLog({
      files,
      from: start.pos,
      to,
      verify: Verify.STRUCTURE,
      visit: (_bytes, { headBytes, entryIndex, entryTerm, frameOffset, frameSize }) => {
        if (headBytes === 0 || entryIndex !== index.end + 1 || entryTerm < index.endTerm) return false;
        return index.add(entryIndex, entryTerm, frameOffset, frameSize);
      },
      progress: scanProgress(clock, logger, to - start.pos, 'the DLedger index is built'),
    });
    if (scan.fillerEnd >= to) return to;
    if (scan.end > start.pos && scan.end >= this.#deps.report.confirmed) return scan.end;
    const place = `${segmentAt(files, scan.end)?.path}: offset ${scan.end}`;
    const reason = scan.damage ?? `entry ${index.end + 1} of term ${index.endTerm} or later should follow`;
    throw new GantryError('STORE_DAMAGED', `${place}: ${reason}; an empty store gets the log from the leader again`);
  }

  /**
   * Saves run in the order of the calls. Before entries up to `endIndex` are truncated, a lower `endIndex` must be
   * saved.
   * @throws GantryError
   */
  save(endIndex: number, committedIndex: number): Promise<void> {
    const text = `committedIndex=${Math.min(committedIndex, endIndex)}\nendIndex=${endIndex}\n`;
    return this.#saving.run(() => this.#write(text));
  }

  async #write(text: string): Promise<void> {
    await this.#index.sync();
    if (text === this.#text) return;
    this.#text = '';
    await this.#file.saveLater(text);
    this.#text = text;
  }

  /** Returns an entry near the checkpoint whose unit agrees with the log. */
  #lastTrusted(files: readonly SegmentFile[], first: EntryHead, to: number): EntryHead | undefined {
    const saved = Number(/^endIndex=(\d{1,15})\s/m.exec(this.#text)?.[1] ?? -1);
    if (saved < first.index || !isDeepStrictEqual(this.#index.stored(first.index), first)) return undefined;
    for (let back = this.#deps.report.clean ? 1 : DISTRUSTED_ENTRIES; saved - back > first.index; back *= 4) {
      const unit = this.#index.stored(saved - back);
      if (unit?.index === saved - back && unit.pos < to && isDeepStrictEqual(unit, headAt(files, unit.pos))) {
        return unit;
      }
    }
    return undefined;
  }
}

function headAt(files: readonly SegmentFile[], offset: number): EntryHead | undefined {
  const file = segmentAt(files, offset);
  const bytes = file && bytesAt(file, offset, ENTRY_HEAD_BYTES);
  return bytes && readEntryHead(viewOf(bytes), 0);
}
