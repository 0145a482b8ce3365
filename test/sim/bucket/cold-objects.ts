// The objects of the bucket, with the rules that hold for them at every moment and at the end.

import assert from 'node:assert/strict';
import { packFolder } from '../../../src/bucket/cold/index.ts';
import { decodeDocument } from '../../../src/bucket/format/manifest.ts';
import { parseManifestKey } from '../../../src/bucket/format/names.ts';
import { endOfKey, type Manifest } from '../../../src/bucket/index.ts';
import { COLD_FILE_BYTES, type Disk } from './cold-model.ts';
import type { Frame } from './replica.ts';

const CATALOGS = 'cold/catalog/';

export class Objects extends Map<string, Uint8Array> {
  /** The writer with the highest claim. */
  latestWriter = '';
  /** The writer of the newest manifest. */
  newestWriter = '';
  /** The name of a section that was stored with two contents. Caches and late requests would mix them up. */
  reused: string | undefined;
  /** The name of a catalog that got another content while it was the newest. */
  replaced: string | undefined;
  readonly #sections = new Map<string, Uint8Array>();
  /** The log that the sender of each manifest and catalog had. The key is made by `nameOf`. */
  readonly #logs = new Map<string, readonly Frame[]>();
  /** Every catalog that was ever stored. */
  readonly #catalogs: Array<[key: string, body: Uint8Array]> = [];

  override set(key: string, body: Uint8Array): this {
    const writer = /^epochs\/(\d.*)/.exec(key)?.[1] ?? '';
    if (writer > this.latestWriter) this.latestWriter = writer;
    const { writer: author = '' } = parseManifestKey(key) ?? {};
    if (author > this.newestWriter) this.newestWriter = author;
    if (key.startsWith('cold/') && !key.startsWith(CATALOGS)) {
      if (Buffer.compare(this.#sections.get(key) ?? body, body) !== 0) this.reused ??= key;
      this.#sections.set(key, body);
    }
    if (key.startsWith(CATALOGS) && key === this.under(CATALOGS).at(-1) && Buffer.compare(this.get(key)!, body) !== 0) {
      this.replaced ??= key;
    }
    if (key.startsWith(CATALOGS)) this.#catalogs.push([key, body]);
    return super.set(key, body);
  }

  noteSent(key: string, body: Uint8Array, frames: readonly Frame[]): void {
    if (key.startsWith('manifests/') || key.startsWith(CATALOGS)) this.#logs.set(nameOf(key, body), frames);
  }

  under(prefix: string): string[] {
    return [...this.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /** Returns the offset up to which the newest manifest has a disk's log, apart from gaps and what has expired. */
  uploadedEnd(disk: Disk): number {
    return this.#sharedEnd(disk, this.under('manifests/')[0], (manifest: Manifest) => manifest.end);
  }

  /** Returns the offset up to which the newest catalog describes a disk's log. */
  indexedEnd(disk: Disk): number {
    return this.#sharedEnd(disk, this.under(CATALOGS).at(-1), endOfCatalog);
  }

  /** Returns whether any catalog so far has described a disk's log up to `end`. */
  wasIndexed(disk: Disk, end: number): boolean {
    return this.#catalogs.some(([key, body]) => this.#sharedEnd(disk, key, endOfCatalog, body) >= end);
  }

  /** Checks that nothing is left of the log below `start`, except for the repacked sections of `kept` topics. */
  checkSpace(start: number, end: number, kept: readonly string[]): void {
    const logObjects = [...this.under('log/'), ...this.under('index/')].filter((key) => endOfKey(key)! <= start);
    const packs = this.under('cold/topics/').filter((key) => !kept.some((topic) => key.startsWith(packFolder(topic))));
    const sections = this.under('cold/log/').slice(0, -Math.floor((end - start) / COLD_FILE_BYTES) || undefined);
    const left = [...logObjects, ...packs, ...sections, ...this.under(CATALOGS).slice(0, -2)];
    assert.ok(left.length === 0, `objects are left over: ${left.join(' ')}`);
  }

  #sharedEnd<T>(disk: Disk, key: string | undefined, endOf: (document: T) => number, stored?: Uint8Array): number {
    if (key === undefined) return 0;
    const body = stored ?? this.get(key)!;
    return Math.min(endOf(decodeDocument('', key, body) as T), disk.sharedEnd(this.#logs.get(nameOf(key, body))!));
  }
}

function endOfCatalog(catalog: { log: { to: number } }): number {
  return catalog.log.to;
}

/** Several writers may send a catalog under one key, so the checksum in the document's head is a part of the name. */
function nameOf(key: string, body: Uint8Array): string {
  return `${key} ${body.subarray(12, 16).join()}`;
}
