// The records of the revive topic (docs/formats/waiting-messages.md): check points, which list what a pop handed out,
// and acknowledgements. Both are JSON with sorted names and no nulls. RocketMQ calls this PopCheckPoint, AckMsg and
// BatchAckMsg.

import { attempt, isJsonObject, longText } from '../../common/index.ts';
import { wholeNumber, wholeNumbers } from './java-numbers.ts';

/** What one pop has taken from one queue. */
export interface PopCheckPoint {
  /** Where the pop began to read. */
  startOffset: number;
  popTime: number;
  invisibleTimeMs: number;
  /** Has one bit for each acknowledged message. As in RocketMQ, it is 0 in the stored record. */
  bitMap: number;
  /** The number of messages, which is at most 32. */
  num: number;
  queueId: number;
  /** The topic in which the messages are stored, which may be a retry topic. */
  topic: string;
  group: string;
  /** The check point's offset in the revive queue. As in RocketMQ, it is 0 in the stored record; the reader sets it. */
  reviveOffset: number;
  /** Each message's offset minus `startOffset`. Empty if the offsets are consecutive. */
  offsetDiffs: number[];
  brokerName: string | undefined;
  /** How often the check point was stored again. */
  rePutTimes: string | undefined;
  /** If true, redelivery doesn't increase the messages' retry count. */
  suspend: boolean;
  /** Whether the consumer renews the pop while its handler runs. RocketMQ ignores this field and the next three. */
  isLease?: boolean;
  /** Why the message has failed. It is empty if the consumer has given no reason. */
  lastError?: string | undefined;
  /** Marks a failure that has no `lastError`. */
  isFailed?: boolean;
  /**
   * Says that each offset names one member of a batch record. Without it, as in the check points of RocketMQ and of
   * release 0.9, the first offset of a batch names the whole batch.
   */
  namesMembers?: boolean;
}

/** One acknowledged message. */
export interface AckMsg {
  /** The queue offset of the message. It is -1 in the batches that clients send. */
  ackOffset: number;
  /** Identifies the check point, together with the fields below. */
  startOffset: number;
  group: string;
  topic: string;
  queueId: number;
  popTime: number;
  brokerName: string | undefined;
}

/** Acknowledges several messages of one check point. */
export interface BatchAckMsg extends AckMsg {
  ackOffsets: number[];
}

/** Returns when the messages come back, in ms since 1970. */
export function reviveTimeOf(ck: PopCheckPoint): number {
  return ck.popTime + ck.invisibleTimeMs;
}

/** Returns the queue offset of the message at `index`. RocketMQ calls this ackOffsetByIndex. */
export function offsetByIndex(ck: PopCheckPoint, index: number): number {
  return ck.startOffset + (ck.offsetDiffs.length === 0 ? index : ck.offsetDiffs[index]!);
}

/** RocketMQ calls this parseRePutTimes. */
export function rePutTimesOf(ck: PopCheckPoint): number {
  if (ck.rePutTimes === undefined) return 0;
  return /^[+-]?\d{1,9}$/.test(ck.rePutTimes) ? Number(ck.rePutTimes) : 127;
}

// --- Ids (UNIQ_KEY)

export function ckUniqueId(ck: PopCheckPoint): string {
  return `${ck.topic}@${ck.queueId}@${ck.startOffset}@${ck.group}@${longText(ck.popTime)}@${ck.brokerName}@ck`;
}

/** Returns the unique id of a single acknowledgement, or of a client's batch. */
export function ackUniqueId(ack: AckMsg): string {
  return `${ack.topic}@${ack.queueId}@${ack.ackOffset}@${ack.group}@${longText(ack.popTime)}@${ack.brokerName}@ack`;
}

/** Returns the unique id of a batch from the merge buffer. */
export function batchAckUniqueId(ack: BatchAckMsg): string {
  return `${ack.topic}@${ack.queueId}@[${ack.ackOffsets.join(', ')}]@${ack.group}@${longText(ack.popTime)}@bAck`;
}

/**
 * The key that matches acknowledgements to their check point. Unlike RocketMQ's, it has separators, so keys can't
 * collide.
 */
export function mergeKey(of: PopCheckPoint | AckMsg | Omit<AckMsg, 'ackOffset'>): string {
  // Keys are kept. `join` gives one flat string, whereas a template would keep a tree of its parts.
  return [of.topic, of.group, of.queueId, of.startOffset, longText(of.popTime), `${of.brokerName}`].join('@');
}

// --- JSON

/** Most topic, group and broker names need no JSON escaping, and match this. */
const PLAIN = /^[\w%|+.-]*$/;
const text = (value: string): string => (PLAIN.test(value) ? `"${value}"` : JSON.stringify(value));
const nameField = (brokerName: string | undefined): string =>
  brokerName === undefined ? '' : `"bn":${text(brokerName)},`;

export function encodeCheckPoint(ck: PopCheckPoint): string {
  const { bitMap, brokerName, group, offsetDiffs, invisibleTimeMs, num, popTime, queueId } = ck;
  const diffs = offsetDiffs.length === 0 ? '' : `"d":[${offsetDiffs.join(',')}],`;
  const error = ck.lastError === undefined ? '' : `"ge":${text(ck.lastError)},`;
  const failed = ck.isFailed === true ? '"gf":true,' : '';
  const lease = ck.isLease === true ? '"gl":true,' : '';
  const members = ck.namesMembers === true ? '"gm":true,' : '';
  const rePut = ck.rePutTimes === undefined ? '' : `"rp":${text(ck.rePutTimes)},`;
  return (
    `{"bm":${bitMap},${nameField(brokerName)}"c":${text(group)},${diffs}${error}${failed}${lease}${members}"it":${invisibleTimeMs},"n":${num},"pt":${longText(popTime)},` +
    `"q":${queueId},"reviveTime":${longText(reviveTimeOf(ck))},"ro":${ck.reviveOffset},${rePut}"so":${ck.startOffset},"sp":${ck.suspend},"t":${text(ck.topic)}}`
  );
}

export function encodeAckMsg(ack: AckMsg): string {
  return `{"ao":${ack.ackOffset},${tailOfAck(ack)}`;
}

export function encodeBatchAckMsg(ack: BatchAckMsg): string {
  return `{"ao":${ack.ackOffset},"aol":[${ack.ackOffsets.join(',')}],${tailOfAck(ack)}`;
}

function tailOfAck({ brokerName, group, popTime, queueId, startOffset, topic }: AckMsg): string {
  return `${nameField(brokerName)}"c":${text(group)},"pt":${longText(popTime)},"q":${queueId},"so":${startOffset},"t":${text(topic)}}`;
}

function parseObject(json: string): Record<string, unknown> | undefined {
  return attempt(() => {
    const value: unknown = JSON.parse(json);
    return isJsonObject(value) ? value : undefined;
  });
}

const isText = (value: unknown): value is string => typeof value === 'string';
const optionalText = (value: unknown): string | undefined => (isText(value) ? value : undefined);

/** Returns undefined if the JSON is not a check point. */
export function decodeCheckPoint(json: string): PopCheckPoint | undefined {
  const fields = parseObject(json);
  if (fields === undefined) return undefined;
  const { bm, bn, c, d, ge, gf, gl, gm, it, n, pt, q, ro, so, sp, t, rp } = fields;
  const offsetDiffs = wholeNumbers(d);
  if (offsetDiffs === undefined || !isText(t) || !isText(c)) return undefined;
  if ([so, pt, it, bm, n, q, ro].some((value) => wholeNumber(value, 0) === undefined)) return undefined;
  // The numbers are not taken from that array: beside a time they would all be doubles, which V8 boxes in an object.
  const ck: PopCheckPoint = {
    startOffset: wholeNumber(so, 0)!,
    popTime: wholeNumber(pt, 0)!,
    invisibleTimeMs: wholeNumber(it, 0)!,
    bitMap: wholeNumber(bm, 0)!,
    num: wholeNumber(n, 0)!,
    queueId: wholeNumber(q, 0)!,
    topic: t,
    group: c,
    reviveOffset: wholeNumber(ro, 0)!,
    offsetDiffs,
    brokerName: optionalText(bn),
    rePutTimes: typeof rp === 'number' ? String(rp) : optionalText(rp),
    suspend: sp === true,
  };
  if (gf === true) ck.isFailed = true;
  if (gl === true) ck.isLease = true;
  if (gm === true) ck.namesMembers = true;
  if (isText(ge)) ck.lastError = ge;
  return ck;
}

/** Also reads the long field names of early versions. Returns undefined if the JSON is not an acknowledgement. */
export function decodeAckMsg(json: string): AckMsg | undefined {
  const fields = parseObject(json);
  return fields === undefined ? undefined : ackOf(fields);
}

/** Returns undefined if the JSON is not a batch of acknowledgements. */
export function decodeBatchAckMsg(json: string): BatchAckMsg | undefined {
  const fields = parseObject(json);
  const ack = fields === undefined ? undefined : ackOf(fields);
  const ackOffsets = wholeNumbers(fields?.['aol'] ?? fields?.['ackOffsetList']);
  return ack === undefined || ackOffsets === undefined ? undefined : { ...ack, ackOffsets };
}

function ackOf(fields: Record<string, unknown>): AckMsg | undefined {
  const of = (short: string, long: string): unknown => fields[short] ?? fields[long];
  const topic = of('t', 'topic');
  const group = of('c', 'consumerGroup');
  const ackOffset = wholeNumber(of('ao', 'ackOffset'), 0);
  const startOffset = wholeNumber(of('so', 'startOffset'), 0);
  const queueId = wholeNumber(of('q', 'queueId'), 0);
  const popTime = wholeNumber(of('pt', 'popTime'), 0);
  if (!isText(topic) || !isText(group)) return undefined;
  if (ackOffset === undefined || startOffset === undefined || queueId === undefined || popTime === undefined) {
    return undefined;
  }
  return { ackOffset, startOffset, group, topic, queueId, popTime, brokerName: optionalText(of('bn', 'brokerName')) };
}
