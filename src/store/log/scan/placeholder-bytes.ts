// Writes the record that takes the place of a lost one. A start (recovery/startup/placeholders.ts) and the running
// store (recovery/repair/discard.ts) both use it.

import {
  MAGIC_BLANK,
  propertiesBytes,
  RecordSource,
  type RecordView,
  recordBytes,
  recordVersion,
  writeRecord,
} from '../../../message/index.ts';

/** The property that marks a record as the replacement of a lost one. */
const LOST_PROPERTY = 'gantryLost';
/**
 * The text of that property, called the mark. It has no closing separator, because the record must fit into the place
 * of a short message.
 */
const MARK: Buffer = Buffer.from(`${LOST_PROPERTY}\u00011`, 'latin1');
const NO_HOST = new Uint8Array(8);
/** The store host of a decoded placeholder. */
export const PLACEHOLDER_HOST = '0.0.0.0:0';

/** One record to write. */
export interface Placeholder {
  start: number;
  size: number;
  /** Undefined for a filler, which must reach the end of its file. */
  topic: string | undefined;
  queueId: number;
  queueOffset: number;
  /** It is 0, or has the transaction bits of a message that is in no queue. */
  sysFlag: number;
  storeTimestamp: number;
}

/** A lost message, with its place in its queue. */
export interface Lost {
  topic: string;
  queueId: number;
  queueOffset: number;
  sysFlag: number;
}

/** Only a placeholder has no store host. A short one lacks the mark. */
export function isPlaceholder(bytes: Uint8Array, { storeHostEnd, storeHostStart }: RecordView): boolean {
  return Buffer.compare(bytes.subarray(storeHostStart, storeHostEnd), NO_HOST) === 0;
}

/** Returns the size of the smallest record that can replace a message, with or without the mark. */
export function minBytes(lost: Lost, propertyCrc: boolean, mark: boolean): number {
  const source = sourceOf(lost, mark);
  return recordBytes(source, recordVersion(lost.topic, true), propertiesBytes(source, propertyCrc, true));
}

function sourceOf(lost: Lost, mark: boolean): RecordSource {
  const source = new RecordSource();
  source.topic = lost.topic;
  source.topicBytes = Buffer.from(lost.topic, 'utf8');
  source.queueId = lost.queueId;
  source.sysFlag = lost.sysFlag;
  source.bornHost = NO_HOST;
  source.storeHost = NO_HOST;
  source.properties = MARK;
  source.propertiesEnd = mark ? MARK.length : 0;
  return source;
}

/**
 * Returns the bytes of a replacement record. Zeros in its body fill the remaining space. If there is no room for the
 * mark, it is left out.
 */
export function placeholderBytes(one: Placeholder, propertyCrc: boolean): Uint8Array {
  if (one.topic === undefined) {
    const blank = Buffer.alloc(one.size);
    blank.writeInt32BE(one.size, 0);
    blank.writeInt32BE(MAGIC_BLANK, 4);
    return blank;
  }
  const lost: Lost = { ...one, topic: one.topic };
  const source = sourceOf(lost, one.size >= minBytes(lost, propertyCrc, true));
  const version = recordVersion(source.topic, true);
  const propertyBytes = propertiesBytes(source, propertyCrc, true);
  source.bornTimestamp = one.storeTimestamp;
  source.body = new Uint8Array(one.size - recordBytes(source, version, propertyBytes));
  source.bodyEnd = source.body.length;
  const bytes = new Uint8Array(one.size);
  writeRecord(
    bytes,
    new DataView(bytes.buffer),
    0,
    source,
    one.sysFlag,
    version,
    one.size,
    propertyBytes,
    propertyCrc,
    one.queueOffset,
    one.start,
    one.storeTimestamp,
  );
  return bytes;
}
