// Reads the bytes of this broker's own log, to compare them with another copy or to pass them on.

import type { GantryError } from '../../../common/index.ts';

/** `MessageStore` implements this. */
export interface LocalLog {
  readRaw(
    offset: number,
    target: Uint8Array,
    done: (error: GantryError | undefined, length: number) => void,
    isPaced?: boolean,
  ): number;
}

export interface ReadOptions {
  /** Decides whether bytes that fail the store's checks are accepted as they are. By default they are not. */
  readonly takesDamage?: ((damage: GantryError) => boolean) | undefined;
  /** Whether the read shares the budget of reads of old messages. The default is true. */
  readonly isPaced?: boolean;
  /** Is awaited after a copy from memory, which would otherwise block the event loop. */
  readonly pause?: (() => Promise<void>) | undefined;
}

/**
 * The log is read in parts of this size, because no send is answered while the store copies or checks one part. Reads
 * end at multiples of this size: the store checks whole blocks, so a block that is wanted only in part costs an extra
 * read.
 */
const READ_BYTES = 1024 * 1024;

/**
 * Fills `target` with the written bytes from `offset` on, and returns their number. That is less than the length of
 * `target` only if the log ends first.
 * @throws GantryError IO, REMOVED, STORE_DAMAGED
 */
export async function readLog(
  log: LocalLog,
  offset: number,
  target: Uint8Array,
  { takesDamage, isPaced = true, pause }: ReadOptions = {},
): Promise<number> {
  let at = 0;
  for (let copied = -1; at < target.length;) {
    if (copied > 0) await pause?.();
    const end = at + READ_BYTES - ((offset + at) % READ_BYTES);
    const count = await new Promise<number>((resolve, reject) => {
      const done = (error: GantryError | undefined, length: number): void => {
        if (error === undefined || (error.code === 'STORE_DAMAGED' && takesDamage?.(error))) resolve(length);
        else reject(error);
      };
      copied = log.readRaw(offset + at, target.subarray(at, end), done, isPaced);
      if (copied >= 0) resolve(copied);
    });
    if (count === 0) break;
    at += count;
  }
  return at;
}

/** Tells whether the log has exactly `bytes` at `offset`. @throws GantryError as `readLog` */
export async function hasBytes(
  log: LocalLog,
  offset: number,
  bytes: Uint8Array,
  options?: ReadOptions,
): Promise<boolean> {
  const own = Buffer.allocUnsafe(bytes.length);
  return (await readLog(log, offset, own, options)) === own.length && own.equals(bytes);
}
