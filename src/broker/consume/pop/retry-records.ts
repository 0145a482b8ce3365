// Rewrites messages from a retry topic for a pop response: they get the topic that the client asked for. The client
// then can't tell where a message is really stored, so its full receipt handle is added as the property POP_CK. As in
// RocketMQ, the rewritten records always have version 1.
//
// If a message's properties have no room for the handle, it is sent unchanged, under its retry topic. Clients then
// build the handle from the response's startOffsetInfo, as for any message. This is unlike RocketMQ, which leaves such
// a message out of every response.

import { copyBytes, viewOf } from '../../../common/index.ts';
import {
  MAGIC_V1,
  MAX_PROPERTIES_BYTES,
  PropertyBytes,
  PropertyTable,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../../message/index.ts';

export class RetryRecords {
  readonly #record = new RecordView();
  readonly #table = new PropertyTable();

  /**
   * Rewrites the records in `bytes[start, end)`. `handlePrefix` is the part of the handle that they share. Each
   * message's queue id and offset are appended to it. Unreadable records are left out.
   */
  recode(bytes: Uint8Array, start: number, end: number, topic: string, handlePrefix: string): Uint8Array {
    const view = viewOf(bytes);
    const record = this.#record;
    const table = this.#table;
    const topicBytes = Buffer.from(topic, 'utf8');
    const parts: Uint8Array[] = [];
    for (let at = start; at < end; at += record.totalSize) {
      if (readRecord(bytes, view, at, end, Verify.STRUCTURE, record) !== RecordOutcome.RECORD) break;
      table.read(bytes, record.propertiesStart, record.propertiesEnd);
      table.removeNamed(PropertyBytes.CRC32);
      if (table.find(PropertyBytes.POP_CK) < 0) {
        const handle = `${handlePrefix} ${record.queueId} ${record.queueOffset}`;
        table.put(PropertyBytes.POP_CK, Buffer.from(handle, 'utf8'));
      }
      const propertyBytes = table.bytes();
      if (propertyBytes > MAX_PROPERTIES_BYTES) {
        parts.push(copyBytes(bytes, at, at + record.totalSize));
        continue;
      }
      const head = record.bodyEnd - at;
      const part = new Uint8Array(head + 1 + topicBytes.length + 2 + propertyBytes);
      const partView = viewOf(part);
      part.set(bytes.subarray(at, record.bodyEnd));
      partView.setInt32(0, part.length);
      partView.setInt32(4, MAGIC_V1);
      partView.setInt8(head, topicBytes.length);
      part.set(topicBytes, head + 1);
      partView.setInt16(head + 1 + topicBytes.length, propertyBytes);
      table.write(part, head + 1 + topicBytes.length + 2);
      parts.push(part);
    }
    return Buffer.concat(parts);
  }
}
