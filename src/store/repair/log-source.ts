// The store knows no network. Whoever opens it passes in the other copies of its log behind this interface.

/** Another copy of the log, such as a replica or a bucket. Nothing that it returns is trusted without a check. */
export interface LogSource {
  /** Names it in messages, as in "the replica 10.0.0.2:10911". */
  readonly name: string;
  /**
   * Returns its bytes from a physical offset on. The range lies in one file of the log. It may return fewer, and none
   * if its log ends there. It rejects, within a time limit of its own, if it is away or knows them to be damaged.
   */
  read(offset: number, length: number): Promise<Uint8Array>;
}

/** Finds the sources that there are at present, in the order in which they are tried. */
export type FindSources = () => Promise<readonly LogSource[]>;

/** Reads on until it has `length` bytes or the source has no more. */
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
