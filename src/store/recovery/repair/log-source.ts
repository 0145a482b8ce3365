// The store knows no network. Whoever opens it passes in the other copies of its log behind this interface.

/** Another copy of the log, such as a replica or a bucket. Nothing that it returns is trusted without a check. */
export interface LogSource {
  /** Names the source in messages, as in "the replica 10.0.0.2:10911". */
  readonly name: string;
  /**
   * Set if the source may have been given bytes that were known to be damaged, and does not remember that. It is not
   * used to settle damage that only a checksum which is gone could show.
   */
  readonly mayHideDamage?: boolean;
  /**
   * Returns its bytes from a physical offset on. The range is within one file of the log. It may return fewer, and none
   * if its log ends there. It rejects if it is unreachable or knows that the bytes are damaged. It must enforce its own
   * time limit.
   */
  read(offset: number, length: number): Promise<Uint8Array>;
  /** Works like `read` for the bytes of a kept file. It returns none if the source lacks that file. */
  readKept?(name: string, at: number, length: number): Promise<Uint8Array>;
}

/** Finds the sources that there are at present, in the order in which they are tried. */
export type FindSources = () => Promise<readonly LogSource[]>;

/** Keeps reading until it has `length` bytes or the source has no more. */
export async function readFrom(source: LogSource, offset: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  let got = 0;
  while (got < length) {
    const piece = (await source.read(offset + got, length - got)).subarray(0, length - got);
    if (piece.length === 0) break;
    bytes.set(piece, got);
    got += piece.length;
  }
  return bytes.subarray(0, got);
}
