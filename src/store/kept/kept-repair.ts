// Repairs the corrupt frames of a kept file from a replica or the backup, and reports those that no copy has.

import { countOf, errorText, type Findings, GantryError, HOUR_MS, type RecordEvent } from '../../common/index.ts';
import { type DiskDependencies, syncFile, withFileAsync } from '../../io/index.ts';
import type { FindSources, LogSource } from '../recovery/repair/index.ts';
import { type Frame, framesAt, type KeptBytes, writeFrames } from './frames.ts';
import type { KeptName } from './names.ts';

/** While a source does not answer, readers of a corrupt record wait this long for it. Then they pass over the record. */
const PATIENCE_MS = 60_000;
/** After no source has had a frame, the sources are not asked about that file again for this time. */
const RETRY_MS = 5000;
const REPAIRED_FINDING_MS = 24 * HOUR_MS;
const MAX_PLACES = 1000;

export interface RepairDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly recordEvent: RecordEvent;
  readonly sources: FindSources | undefined;
}

type Located = KeptName & { readonly path: string };

interface Failure {
  /** These are on the monotonic clock. */
  readonly sinceMs: number;
  readonly triedMs: number;
  readonly isUnanswered: boolean;
}

/** Returns another copy of a kept file. Its reads reject with REMOVED if the source lacks the file. */
export function keptBytesOf(source: Pick<LogSource, 'readKept'>, file: KeptName): KeptBytes {
  const { name, start, end, size } = file;
  const read = async (at: number, length: number): Promise<Uint8Array> => {
    const bytes = Buffer.allocUnsafe(length);
    for (let got = 0; got < length;) {
      const piece = (await source.readKept?.(name, at + got, length - got))?.subarray(0, length - got);
      if (!piece?.length) throw new GantryError('REMOVED', `it has no kept file ${name}`);
      bytes.set(piece, got);
      got += piece.length;
    }
    return bytes;
  };
  return { name, start, end, size, read };
}

export class KeptRepair {
  readonly #deps: RepairDependencies;
  readonly #failures = new Map<string, Failure>();
  /** The places that are known to be corrupt, by the name of their file. */
  readonly #lost = new Map<string, Set<number>>();

  constructor(deps: RepairDependencies) {
    this.#deps = deps;
  }

  /** Returns the frames from `at` on that another copy has intact, and writes them into this one. */
  async repair(file: Located, at: number, isWanted: () => boolean): Promise<readonly Frame[]> {
    const { clock, logger, sources } = this.#deps;
    const failure = this.#failures.get(file.name);
    if (failure !== undefined && clock.monotonic() - failure.triedMs < RETRY_MS && this.#isKnown(file, at)) return [];
    let isUnanswered = false;
    for (const source of (await sources?.()) ?? []) {
      const frames = await framesAt(keptBytesOf(source, file), at).catch((error: unknown) => {
        logger.debug(`${source.name} cannot repair ${file.path}: ${errorText(error)}`);
        isUnanswered ||= !(error instanceof GantryError && error.code === 'REMOVED');
        return [];
      });
      if (frames.length === 0) continue;
      if (isWanted()) await this.#patch(file, frames, source);
      return frames;
    }
    const triedMs = clock.monotonic();
    this.#failures.set(file.name, { sinceMs: failure?.sinceMs ?? triedMs, triedMs, isUnanswered });
    return [];
  }

  /** Tells whether a source that has not answered yet may still repair this file. */
  isAwaited({ name }: KeptName): boolean {
    const failure = this.#failures.get(name);
    return failure?.isUnanswered === true && this.#deps.clock.monotonic() - failure.sinceMs < PATIENCE_MS;
  }

  /** Reports bytes that no copy could repair. `what` names them. */
  noteLost(file: Located, at: number, what: string): void {
    const { findings, logger, recordEvent } = this.#deps;
    const places = this.#lost.getOrInsertComputed(file.name, () => new Set());
    if (places.has(at) || places.size >= MAX_PLACES) return;
    const text = `${file.path} is corrupt at byte ${at}, where ${what} fails its checksum, and no other copy has it`;
    logger.error(`${text}; readers pass over it`);
    if (places.size === 0) recordEvent({ kind: 'discarded', text: `${text}.` });
    findings.raise({
      id: 'log-damaged',
      subject: file.name,
      severity: 'error',
      text: `The kept file ${file.path} is corrupt in ${countOf(places.add(at).size, 'place')}. Readers pass over those messages.`,
      advice:
        'The broker repairs the file as soon as a Gantry replica or the backup bucket can supply these bytes. ' +
        '"gantry store verify" names each place.',
    });
  }

  hasLost({ name }: KeptName): boolean {
    return this.#lost.has(name);
  }

  /** Call this when a file is gone, or intact again. */
  forget({ name }: KeptName): void {
    this.#failures.delete(name);
    if (this.#lost.delete(name)) this.#deps.findings.clear('log-damaged', name);
  }

  #isKnown({ name }: KeptName, at: number): boolean {
    return this.#lost.get(name)?.has(at) ?? false;
  }

  async #patch(file: Located, frames: readonly Frame[], source: LogSource): Promise<void> {
    const { findings, fs, logger } = this.#deps;
    const { at } = frames[0]!;
    await withFileAsync(fs, file.path, 'create', async (handle) => {
      await writeFrames(
        handle,
        at,
        frames.map(({ record }) => record),
      );
      await syncFile(handle);
    });
    this.#failures.delete(file.name);
    logger.warn(`${file.path} was corrupt at byte ${at}, and is repaired from ${source.name}`);
    findings.raise({
      id: 'store-mended',
      subject: 'kept',
      severity: 'warning',
      text: `This broker has found corruption in the kept file ${file.path}, and has repaired it.`,
      advice: 'Nothing needs to be restored, but check the disk ("smartctl -a", "dmesg").',
      forMs: REPAIRED_FINDING_MS,
    });
  }
}
