// Request headers as a real client sends them. Every header joins the HPACK table, in Huffman code. The request id and
// the timeout differ with each call, and the date with each second. So they keep pushing the others out of the table.

import { randomUUID } from 'node:crypto';
import { SERVICE_NAME } from '../../src/proxy/protocol/definition.ts';
import { Text } from '../../src/proxy/protocol/text.ts';
import type { WireWriter } from '../../src/proxy/protocol/wire-writer.ts';
import { huffmanCodes } from '../../src/proxy/transport/huffman.ts';

const INDEXED = 0x80;
const JOINS_TABLE = 0x40;
const HUFFMAN = 0x80;
const STATIC_ENTRIES = 61;
const TABLE_BYTES = 4096;
const ENTRY_BYTES = 32;
/** More than the table can hold. */
const MANY = 256;
const CODES = huffmanCodes();

/** A name or a value. */
interface Word {
  readonly encoded: Text;
  readonly length: number;
  /** Number of the last table entry that has it. */
  entry: number;
}

type Header = readonly [name: Word, value: Word];

/** The headers of one connection. */
export class HeaderEncoder {
  readonly #names = new Map<string, Word>();
  readonly #paths = new Map<string, Header>();
  readonly #constant: Header[];
  /** These are made at their first use, since most of thousands of connections make only a few calls. */
  readonly #ids: Header[] = [];
  readonly #timeouts: Header[] = [];
  #date!: Header;
  #calls = 0;
  /** The table holds the entries [#first, #next). */
  readonly #sizes = new Int32Array(MANY);
  #first = 0;
  #next = 0;
  #bytes = 0;

  constructor(clientId: string) {
    this.#constant = Object.entries({
      ':method': 'POST',
      ':scheme': 'http',
      ':authority': 'bench',
      'content-type': 'application/grpc',
      te: 'trailers',
      'user-agent': 'grpc-java-netty/1.50.0',
      'grpc-accept-encoding': 'gzip',
      'x-mq-client-id': clientId,
      'x-mq-language': 'JAVA',
      'x-mq-client-version': '5.0.8',
      'x-mq-protocol': 'v2',
    }).map(([name, value]) => this.#header(name, value));
    this.renewDate();
  }

  renewDate(): void {
    this.#date = this.#header('x-mq-date-time', new Date().toISOString().replace(/[-:]|\.\d+/g, ''));
  }

  write(out: WireWriter, method: string, hasDeadline: boolean): void {
    if (!this.#paths.has(method)) this.#paths.set(method, this.#header(':path', `/${SERVICE_NAME}/${method}`));
    this.#write(out, this.#paths.get(method)!);
    for (const header of this.#constant) this.#write(out, header);
    this.#write(out, this.#date);
    const i = this.#calls++ % MANY;
    this.#ids[i] ??= this.#header('x-mq-request-id', randomUUID());
    this.#timeouts[i] ??= this.#header('grpc-timeout', `${29_999_999 - i}u`);
    this.#write(out, this.#ids[i]);
    if (hasDeadline) this.#write(out, this.#timeouts[i]);
  }

  #write(out: WireWriter, header: Header): void {
    const value = header[1];
    if (value.entry >= this.#first) {
      this.#index(out, INDEXED, value);
      return;
    }
    const name = header[0];
    if (name.entry >= this.#first) this.#index(out, JOINS_TABLE, name);
    else {
      out.putByte(JOINS_TABLE);
      out.putText(name.encoded);
    }
    out.putText(value.encoded);
    name.entry = this.#next;
    value.entry = this.#next;
    const size = name.length + value.length + ENTRY_BYTES;
    this.#sizes[this.#next++ % MANY] = size;
    this.#bytes += size;
    while (this.#bytes > TABLE_BYTES) this.#bytes -= this.#sizes[this.#first++ % MANY]!;
  }

  #index(out: WireWriter, kind: number, { entry }: Word): void {
    const index = STATIC_ENTRIES + this.#next - entry;
    out.putByte(kind | Math.min(index, kind - 1));
    if (index >= kind - 1) out.putByte(index - (kind - 1));
  }

  #header(name: string, value: string): Header {
    if (!this.#names.has(name)) this.#names.set(name, wordOf(name));
    return [this.#names.get(name)!, wordOf(value)];
  }
}

function wordOf(text: string): Word {
  const bits = [...Buffer.from(text)].map((byte) => CODES[byte]).join('');
  const code = bits.match(/.{1,8}/g)!.map((byte) => Number.parseInt(byte.padEnd(8, '1'), 2));
  const bytes = Buffer.from([HUFFMAN | code.length, ...code]);
  return { encoded: new Text(bytes, 0, bytes.length), length: text.length, entry: -1 };
}
