// Describes a record field by field, for people. It also works on damaged records, up to the first field that does not
// fit into the bytes.

import { crc32, viewOf } from '../common/index.ts';
import { bornHostBytes, MAGIC_BLANK, MAGIC_V1, MAGIC_V2, SysFlag, storeHostBytes } from './layout.ts';
import { hostText } from './message-id.ts';

export interface RecordField {
  /** The names are those of docs/formats/commit-log.md. Each property is a field of its own, named PROPERTY. */
  readonly name: string;
  /** Positions count from the record's first byte. */
  readonly start: number;
  readonly length: number;
  /** May hold any text of the sender: escape it before showing it. */
  readonly value: string;
}

const MAGICS = new Map([
  [MAGIC_V1, 'version 1'],
  [MAGIC_V2, 'version 2'],
  [MAGIC_BLANK, 'end of the file'],
]);
const TRANSACTIONS = ['', 'prepared', 'committed', 'rolled back'];
const CODECS = ['zlib', 'LZ4', 'zstd', 'zlib'];

/**
 * Returns the fields of the record that begins at `bytes[0]`. They cover all bytes; what fits no field is named REST.
 */
export function describeRecord(bytes: Uint8Array): RecordField[] {
  const read = new FieldReader(bytes);
  read.int('TOTALSIZE', 4);
  const magic = read.int('MAGICCODE', 4, (code) => `${hex(code)} (${MAGICS.get(code) ?? 'unknown'})`);
  if (magic === MAGIC_BLANK) return read.end();
  const crc = read.int('BODYCRC', 4, hex);
  read.int('QUEUEID', 4);
  read.int('FLAG', 4);
  read.take('QUEUEOFFSET', 8, longText);
  read.take('PHYSICALOFFSET', 8, longText);
  const sysFlag = read.int('SYSFLAG', 4, sysFlagText);
  read.take('BORNTIMESTAMP', 8, timeText);
  read.take('BORNHOST', bornHostBytes(sysFlag), hostText);
  read.take('STORETIMESTAMP', 8, timeText);
  read.take('STOREHOST', storeHostBytes(sysFlag), hostText);
  read.int('RECONSUMETIMES', 4);
  read.take('PREPAREDTRANSACTIONOFFSET', 8, longText);
  read.take('BODY', read.int('BODYLEN', 4), (body) => {
    const found = crc32(body);
    return `${body.length} bytes, ${found === crc ? 'the CRC matches' : `with the wrong CRC ${hex(found)}`}`;
  });
  read.take('TOPIC', read.int('TOPICLEN', magic === MAGIC_V2 ? 2 : 1), String);
  read.properties(read.int('PROPERTIESLEN', 2));
  return read.end();
}

/** Reads one field after the other, up to the first one that does not fit into the bytes. */
class FieldReader {
  readonly #bytes: Buffer;
  readonly #fields: RecordField[] = [];
  #at = 0;
  #stopped = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  take(name: string, length: number, text: (bytes: Buffer) => string): void {
    const start = this.#at;
    this.#stopped ||= length < 0 || start + length > this.#bytes.length;
    if (this.#stopped) return;
    this.#at += length;
    this.#fields.push({ name, start, length, value: text(this.#bytes.subarray(start, this.#at)) });
  }

  int(name: string, length: number, text: (value: number) => string = String): number {
    this.take(name, length, (bytes) => text(bytes.readIntBE(0, length)));
    return this.#stopped ? 0 : this.#bytes.readIntBE(this.#at - length, length);
  }

  properties(length: number): void {
    for (const end = this.#at + length; this.#at < end && !this.#stopped;) {
      const pairEnd = Math.min(end, this.#bytes.indexOf(2, this.#at) + 1 || end);
      this.take('PROPERTY', pairEnd - this.#at, (pair) => String(pair).replace('\x01', '=').replace('\x02', ''));
    }
  }

  end(): RecordField[] {
    const length = this.#bytes.length - this.#at;
    if (length > 0) this.#fields.push({ name: 'REST', start: this.#at, length, value: `${length} bytes` });
    return this.#fields;
  }
}

function hex(value: number): string {
  return `0x${(value >>> 0).toString(16)}`;
}

function longText(bytes: Uint8Array): string {
  return String(viewOf(bytes).getBigInt64(0));
}

function timeText(bytes: Uint8Array): string {
  const ms = longText(bytes);
  return `${ms} (${new Date(Number(ms)).toJSON() ?? 'not a time'})`;
}

function sysFlagText(flags: number): string {
  const words = [
    flags & SysFlag.COMPRESSED && `compressed with ${CODECS[(flags >> 8) & 7] ?? 'an unknown method'}`,
    flags & SysFlag.MULTI_TAGS && 'multi-tag',
    TRANSACTIONS[(flags & SysFlag.TRANSACTION_MASK) >> 2],
    flags & SysFlag.BORNHOST_V6 && 'IPv6 born host',
    flags & SysFlag.STOREHOST_V6 && 'IPv6 store host',
    flags & SysFlag.INNER_BATCH && 'inner batch',
  ].filter(Boolean);
  return words.length === 0 ? hex(flags) : `${hex(flags)} (${words.join(', ')})`;
}
