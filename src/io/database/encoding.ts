// Reads and writes numbers, checksums and log records as RocksDB does (docs/formats/config-files.md).

/** Reads values one after another. @throws RangeError at the end of the bytes. */
export class Cursor {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length;
  }

  take(length: number): Buffer {
    if (!(this.#at + length <= this.#bytes.length)) throw new RangeError('it ends in the middle of a value');
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  varint(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.take(1)[0]!;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  }

  /** Reads bytes that are prefixed with their length. */
  sized(): Buffer {
    return this.take(this.varint());
  }
}

export function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))];
}

export function sized(text: string): Buffer {
  const bytes = Buffer.from(text);
  return Buffer.concat([Buffer.from(varint(bytes.length)), bytes]);
}

const CRC32C = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});

/** Returns the CRC-32C, rotated and offset as RocksDB stores it. */
export function checksum(bytes: Uint8Array): number {
  let crc = -1;
  for (let i = 0; i < bytes.length; i++) crc = CRC32C[(crc ^ bytes[i]!) & 0xff]! ^ (crc >>> 8);
  crc = ~crc;
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}

const BLOCK = 32_768;
/** The head of a record has a checksum of 4 bytes, a length of 2 and a type of 1. */
const HEAD = 7;
const Fragment = { WHOLE: 1, FIRST: 2, MIDDLE: 3, LAST: 4 } as const;

/**
 * Returns the records of RocksDB's write-ahead log or manifest. RocketMQ skips a damaged record, but this throws,
 * because skipping one in the database of users could bring a deleted user back.
 */
export function readRecords(file: Buffer): Buffer[] {
  const records: Buffer[] = [];
  const parts: Buffer[] = [];
  for (let at = 0; at < file.length;) {
    const end = at + HEAD > file.length ? Number.POSITIVE_INFINITY : at + HEAD + file.readUInt16LE(at + 4);
    if (end > file.length) throw new Error(`the record at byte ${at} is truncated`);
    const type = file[at + 6];
    const expected: unknown[] =
      parts.length === 0 ? [Fragment.WHOLE, Fragment.FIRST] : [Fragment.MIDDLE, Fragment.LAST];
    if (!expected.includes(type) || checksum(file.subarray(at + 6, end)) !== file.readUInt32LE(at)) {
      throw new Error(`the record at byte ${at} is corrupt`);
    }
    parts.push(file.subarray(at + HEAD, end));
    if (type === Fragment.WHOLE || type === Fragment.LAST) records.push(Buffer.concat(parts.splice(0)));
    const leftInBlock = BLOCK - (end % BLOCK);
    at = leftInBlock < HEAD ? end + leftInBlock : end;
  }
  if (parts.length > 0) throw new Error('its last record is truncated');
  return records;
}

/** Returns a file that holds one record. */
export function recordFile(record: Buffer): Buffer {
  const fragments: Buffer[] = [];
  for (let at = 0; at < record.length; at += BLOCK - HEAD) {
    const part = record.subarray(at, at + BLOCK - HEAD);
    const isLast = at + part.length === record.length;
    const fragment = Buffer.concat([Buffer.alloc(HEAD), part]);
    fragment.writeUInt16LE(part.length, 4);
    if (at === 0) fragment[6] = isLast ? Fragment.WHOLE : Fragment.FIRST;
    else fragment[6] = isLast ? Fragment.LAST : Fragment.MIDDLE;
    fragment.writeUInt32LE(checksum(fragment.subarray(6)));
    fragments.push(fragment);
  }
  return Buffer.concat(fragments);
}
