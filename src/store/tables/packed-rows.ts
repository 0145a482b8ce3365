// Packs rows of safe, non-negative integers. A row is stored as a bit mask of the fields that differ from the previous
// row, followed by the differences. The mask and each difference is a varint whose first byte also holds the sign.

const MORE = 0x80;
const NEGATIVE = 0x40;
const MAX_VARINT_BYTES = 8;

export class PackedRows {
  /** The row to write next, or the one that was read last. */
  readonly row: Float64Array;
  bytes: Buffer;
  /**
   * The current position in `bytes`. The caller may store data of its own between two rows, and must then advance this
   * position.
   */
  at = 0;
  readonly #written: Float64Array;

  constructor(fields: number, bytes: Buffer) {
    this.row = new Float64Array(fields);
    this.#written = new Float64Array(fields);
    this.bytes = bytes;
  }

  rewind(): void {
    this.at = 0;
    this.row.fill(0);
    this.#written.fill(0);
  }

  /** Writes `row`, and makes sure that the buffer has room for `spareBytes` more after it. */
  write(spareBytes: number): void {
    const { row } = this;
    const written = this.#written;
    const needed = this.at + (row.length + 1) * MAX_VARINT_BYTES + spareBytes;
    if (needed > this.bytes.length) this.bytes = Buffer.concat([this.bytes], 2 * needed);
    let mask = 0;
    for (let i = 0; i < row.length; i++) if (row[i] !== written[i]) mask |= 1 << i;
    this.#writeVarint(mask);
    for (let i = 0; i < row.length; i++) {
      if (row[i] !== written[i]) this.#writeVarint(row[i]! - written[i]!);
      written[i] = row[i]!;
    }
  }

  /** Reads into `row`. Returns false if the bytes are invalid. */
  read(): boolean {
    const { row } = this;
    const mask = this.#readVarint();
    for (let i = 0; i < row.length; i++) {
      if ((mask & (1 << i)) !== 0) row[i]! += this.#readVarint();
      if (!Number.isSafeInteger(row[i]) || row[i]! < 0) return false;
    }
    return mask >= 0 && mask < 1 << row.length && this.at <= this.bytes.length;
  }

  #writeVarint(value: number): void {
    const size = Math.abs(value);
    let byte = (size & (NEGATIVE - 1)) | (value < 0 ? NEGATIVE : 0);
    for (let rest = Math.floor(size / NEGATIVE); rest > 0; rest = Math.floor(rest / MORE)) {
      this.bytes[this.at++] = byte | MORE;
      byte = rest & (MORE - 1);
    }
    this.bytes[this.at++] = byte;
  }

  #readVarint(): number {
    const first = this.bytes[this.at++] ?? 0;
    let size = first & (NEGATIVE - 1);
    for (let byte = first, weight = NEGATIVE; byte >= MORE; weight *= MORE) {
      byte = this.bytes[this.at++] ?? 0;
      size += (byte & (MORE - 1)) * weight;
    }
    return (first & NEGATIVE) === 0 ? size : -size;
  }
}
