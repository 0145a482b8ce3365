// Turns a record into the object that a `Store` returns.

import { viewOf } from '../../common/index.ts';
import {
  CRC_PROPERTY_BYTES,
  decompressBody,
  forEachProperty,
  hasCrcName,
  PropertyName,
  RecordView,
  RepeatedFields,
  readRecord,
  SysFlag,
  Verify,
} from '../../message/index.ts';
import { PLACEHOLDER_HOST } from '../index.ts';
import type { Appended } from './appender.ts';

/** A message that was read from a `Store`. */
export interface StoreMessage extends Appended {
  /** The topic that it is stored in. */
  readonly topic: string;
  /** The number of its queue in the topic. */
  readonly queueId: number;
  /**
   * The bytes that were sent, decompressed if a broker's client has compressed them. The bodies of one read share
   * buffers of up to 1 MiB, so copy one that you keep for long.
   */
  readonly body: Buffer;
  /** RocketMQ's flag bits, without those of the compression. */
  readonly sysFlag: number;
  /** The keys by which `findByKey` finds it. */
  readonly keys: readonly string[];
  /** Its tag, if it has one. */
  readonly tags: string | undefined;
  /** Its properties, by name. */
  readonly properties: Readonly<Record<string, string>>;
}

const COMPRESSION = SysFlag.COMPRESSED | SysFlag.COMPRESSION_MASK;

/** Decodes the checked records of one buffer, which must not change afterwards. */
export class PageDecoder {
  /** The fields of the record that was decoded last. */
  readonly record: RecordView = new RecordView();
  /** Whether a checksum of that record covers its header and properties. */
  hasPropertyCrc = false;
  readonly #bytes: Buffer;
  readonly #view: DataView;
  readonly #fields = new RepeatedFields();
  #keys: string | undefined;
  #tags: string | undefined;
  #properties: Record<string, string> = {};

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
  }

  /** Whether that record stands for a corrupt one, which `gantryDamagedRecord=skip` has replaced. */
  get isPlaceholder(): boolean {
    const { storeHostStart, storeHostEnd } = this.record;
    return this.#fields.storeHost.of(this.#bytes, storeHostStart, storeHostEnd) === PLACEHOLDER_HOST;
  }

  /** @throws GantryError MESSAGE if the body can't be decompressed. */
  decode(at: number): StoreMessage {
    const bytes = this.#bytes;
    const { record } = this;
    readRecord(bytes, this.#view, at, bytes.length, Verify.STRUCTURE, record);
    this.#keys = undefined;
    this.#tags = undefined;
    this.#properties = {};
    const crcAt = record.propertiesEnd - CRC_PROPERTY_BYTES;
    this.hasPropertyCrc = crcAt >= record.propertiesStart && hasCrcName(bytes, crcAt);
    const end = this.hasPropertyCrc ? crcAt : record.propertiesEnd;
    if (end > record.propertiesStart) forEachProperty(bytes.toString('utf8', record.propertiesStart, end), this.#take);
    const { sysFlag } = record;
    const stored = bytes.subarray(record.bodyStart, record.bodyEnd);
    return {
      id: this.#fields.idOf(bytes, record),
      topic: this.#fields.topic.of(bytes, record.topicStart, record.topicEnd),
      queueId: record.queueId,
      offset: record.queueOffset,
      storeTimestamp: record.storeTimestamp,
      body: (sysFlag & SysFlag.COMPRESSED) === 0 ? stored : Buffer.from(decompressBody(stored, sysFlag)),
      sysFlag: sysFlag & ~COMPRESSION,
      keys: keysIn(this.#keys),
      tags: this.#tags,
      properties: this.#properties,
    };
  }

  readonly #take = (name: string, value: string): void => {
    if (name === PropertyName.KEYS) this.#keys = value;
    else if (name === PropertyName.TAGS) this.#tags = value;
    // An assignment would ignore this name.
    else if (name === '__proto__') this.#properties = { ...this.#properties, [name]: value };
    else if (name !== PropertyName.LIST && name !== PropertyName.CRC32) this.#properties[name] = value;
  };
}

function keysIn(text: string | undefined): string[] {
  if (text === undefined) return [];
  return text.includes(' ') ? (text.match(/[^ ]+/g) ?? []) : [text];
}
