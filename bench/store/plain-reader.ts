// The limit for reads of a `Store`: it reads the first log file, queue file and index file of a store with no regard for
// errors, expiry or slow disks. It checks each body's CRC, and makes the same objects.

import { closeSync, openSync, readdirSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { viewOf } from '../../src/common/index.ts';
import { IdsOfHost, LIBRARY_HOST } from '../../src/message/index.ts';
import type { StoreMessage } from '../../src/store/embedded/index.ts';
import { defaultStoreConfig, queryHash } from '../../src/store/index.ts';

const UNIT_BYTES = 20;
const INDEX_HEADER_BYTES = 40;
const SLOTS = defaultStoreConfig('').maxHashSlotNum;
const PAGE_BYTES = 1 << 20;

export class PlainReader {
  readonly #topic: string;
  readonly #log: number;
  readonly #queue: number;
  readonly #index: number;
  /** No record is longer. */
  readonly #recordBytes: number;
  readonly #ids = new IdsOfHost(LIBRARY_HOST);

  constructor(directory: string, topic: string, bodyBytes: number) {
    const first = (folder: string): number =>
      openSync(join(directory, folder, readdirSync(join(directory, folder)).sort()[0]!), 'r');
    this.#topic = topic;
    this.#log = first('commitlog');
    this.#queue = first(`consumequeue/${topic}/0`);
    this.#index = first('index');
    this.#recordBytes = bodyBytes + 312;
  }

  replay(count: number): AsyncIterable<StoreMessage> {
    let offset = 0;
    return iterate(() => {
      const length = Math.min(1024, Math.ceil(PAGE_BYTES / this.#recordBytes), count - offset);
      if (length === 0) return [];
      const units = viewOf(read(this.#queue, offset * UNIT_BYTES, length * UNIT_BYTES));
      const start = units.getUint32(4);
      const last = (length - 1) * UNIT_BYTES;
      const bytes = read(this.#log, start, units.getUint32(last + 4) + units.getInt32(last + 8) - start);
      const view = viewOf(bytes);
      const page: StoreMessage[] = [];
      for (let i = 0; i < length; i++)
        page.push(this.#decode(bytes, view, units.getUint32(i * UNIT_BYTES + 4) - start));
      offset += length;
      return page;
    });
  }

  /** The key may have up to `count` messages. */
  byKey(key: string, count: number): AsyncIterable<StoreMessage> {
    const hash = queryHash(this.#topic, key, 'K');
    const bytes = Buffer.allocUnsafeSlow(count * this.#recordBytes);
    const view = viewOf(bytes);
    const unit = Buffer.alloc(UNIT_BYTES);
    const page: StoreMessage[] = [];
    let next = read(this.#index, INDEX_HEADER_BYTES + (hash % SLOTS) * 4, 4).readInt32BE(0);
    for (let at = 0; next > 0; next = unit.readInt32BE(16)) {
      readSync(this.#index, unit, 0, UNIT_BYTES, INDEX_HEADER_BYTES + SLOTS * 4 + next * UNIT_BYTES);
      if (unit.readInt32BE(0) !== hash) continue;
      readSync(this.#log, bytes, at, this.#recordBytes, unit.readUInt32BE(8));
      page.push(this.#decode(bytes, view, at));
      at += view.getInt32(at);
    }
    const pages = [page.reverse()];
    return iterate(() => pages.shift() ?? []);
  }

  close(): void {
    for (const file of [this.#log, this.#queue, this.#index]) closeSync(file);
  }

  #decode(bytes: Buffer, view: DataView, at: number): StoreMessage {
    const bodyEnd = at + 88 + view.getInt32(at + 84);
    const body = bytes.subarray(at + 88, bodyEnd);
    if ((crc32(body) & 0x7fffffff) !== view.getInt32(at + 8)) throw new Error(`the record at ${at} is corrupt`);
    const text = bytes.toString('utf8', bodyEnd + 3 + bytes[bodyEnd]!, at + view.getInt32(at));
    const properties: Record<string, string> = {};
    let keys: string[] = [];
    let tags: string | undefined;
    for (let from = 0; from < text.length;) {
      const middle = text.indexOf('\u0001', from);
      const end = text.indexOf('\u0002', middle);
      const name = text.slice(from, middle);
      const value = text.slice(middle + 1, end);
      if (name === 'KEYS') keys = value.includes(' ') ? value.split(' ') : [value];
      else if (name === 'TAGS') tags = value;
      else if (name !== '__CRC32#') properties[name] = value;
      from = end + 1;
    }
    return {
      id: this.#ids.at(view.getUint32(at + 32)),
      topic: this.#topic,
      queueId: view.getInt32(at + 12),
      offset: view.getUint32(at + 24),
      storeTimestamp: view.getUint32(at + 56) * 2 ** 32 + view.getUint32(at + 60),
      body,
      sysFlag: view.getInt32(at + 36),
      keys,
      tags,
      properties,
    };
  }
}

function read(file: number, position: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  readSync(file, bytes, 0, length, position);
  return bytes;
}

/** An empty page ends the iteration. */
function iterate(nextPage: () => StoreMessage[]): AsyncIterable<StoreMessage> {
  let page: StoreMessage[] = [];
  let index = 0;
  const next = (): Promise<IteratorResult<StoreMessage, undefined>> => {
    if (index === page.length) [page, index] = [nextPage(), 0];
    return Promise.resolve(
      index < page.length ? { value: page[index++]!, done: false } : { value: undefined, done: true },
    );
  };
  return { [Symbol.asyncIterator]: () => ({ next }) };
}
