// Modifies the records that have been copied from the log into the answer of a pop. The log itself is not changed.

import { viewOf } from '../../../common/index.ts';
import {
  PropertyName,
  parsePropertyBytes,
  propertiesText,
  RecordOutcome,
  RecordView,
  readRecord,
  retryFlagOf,
  setLastError,
  Verify,
} from '../../../message/index.ts';
import type { GetResult } from '../../../store/index.ts';
import { splitBatches, type Wanted } from '../../base/batch-members.ts';
import type { OpenMessage } from '../popped/open-message.ts';
import type { Pop } from './pop.ts';
import type { VisitDependencies } from './visit-dependencies.ts';

const record = new RecordView();

function read(bytes: Buffer, at: number, size: number): boolean {
  return readRecord(bytes, viewOf(bytes), at, at + size, Verify.STRUCTURE, record) === RecordOutcome.RECORD;
}

/** Returns the `reconsumeTimes` of a record. */
export function attemptsAt(bytes: Buffer, at: number, size: number): number {
  return read(bytes, at, size) ? record.reconsumeTimes : 0;
}

export function raiseAttempts(bytes: Buffer, at: number, size: number, by: number): void {
  if (read(bytes, at, size)) viewOf(bytes).setInt32(record.storeHostEnd, record.reconsumeTimes + by);
}

/**
 * Splits the batch records that were just copied to the end of the answer's buffer into single messages, and keeps only
 * the wanted messages.
 */
export function splitCopied(pop: Pop, result: GetResult, wanted: Wanted): void {
  const records = splitBatches(result, pop.body, pop.bodyBytes, wanted);
  if (records === undefined) return;
  const at = pop.reserve(records.length);
  pop.body.set(records, at);
}

/**
 * Adds the records that were just copied to the end of the answer's buffer to the answer. If the matching entry of
 * `messages` has a last error, that error is added to the record's properties.
 */
export function appendRecords(pop: Pop, result: GetResult, messages: readonly OpenMessage[] | undefined): void {
  if (!messages?.some(({ lastError }) => lastError !== undefined)) {
    pop.bodyBytes += result.totalBytes;
    return;
  }
  const parts: Buffer[] = [];
  for (let i = 0, at = pop.bodyBytes; i < result.count; at += result.sizes[i++]!) {
    const bytes = pop.body.subarray(at, at + result.sizes[i]!);
    const error = messages[i]!.lastError;
    parts.push(error === undefined ? bytes : withLastError(bytes, error));
  }
  append(pop, Buffer.concat(parts));
}

function withLastError(bytes: Buffer, error: string): Buffer {
  if (!read(bytes, 0, bytes.length)) return bytes;
  const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
  properties.delete(PropertyName.CRC32);
  setLastError(properties, error);
  if (!properties.has(PropertyName.LAST_ERROR)) return bytes;
  const changed = Buffer.concat([bytes.subarray(0, record.propertiesStart), Buffer.from(propertiesText(properties))]);
  changed.writeInt32BE(changed.length, 0);
  changed.writeInt16BE(changed.length - record.propertiesStart, record.propertiesStart - 2);
  return changed;
}

/**
 * Rewrites the retries in the answer, from the byte `start` on, so that they name the topic that the client asked for
 * instead of the retry topic.
 */
export function recodeRetries(deps: VisitDependencies, pop: Pop, start: number, topic: string, offset: number): void {
  const { brokerName, popResponseReturnActualRetryTopic } = deps.context.config;
  if (popResponseReturnActualRetryTopic) return;
  const handle = `${offset} ${pop.popTime} ${pop.wants.invisibleTimeMs} ${pop.reviveQueueId} ${retryFlagOf(topic)} ${brokerName}`;
  const records = deps.retries.recode(pop.body, start, pop.bodyBytes, pop.topic, handle);
  pop.bodyBytes = start;
  append(pop, records);
}

function append(pop: Pop, records: Uint8Array): void {
  const at = pop.reserve(records.length);
  pop.body.set(records, at);
  pop.bodyBytes += records.length;
}
