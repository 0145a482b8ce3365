// Serves records that another member needs beside the change feed (docs/formats/replication.md).

import { GantryError } from '../../../../common/index.ts';
import { QUEUE_OFFSET_AT } from '../../../../message/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { GetMessageStatus, type MessageStore } from '../../../../store/index.ts';
import { readLog } from '../../../../store/log/history/index.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import { copyLater, selectLater } from '../../../base/store-reads.ts';

const TAIL_BYTES = 1024;
const READ_MESSAGES = 4096;
const READ_BYTES = 1024 * 1024;

export function registerLogRequests(registry: HandlerRegistry, store: MessageStore): void {
  registry.register(RequestCode.GANTRY_GET_LOG_TAIL, (request) =>
    answerLater(request, async (responder) => {
      const logEnd = store.watermarks.wrote;
      const start = Math.max(
        logEnd - TAIL_BYTES,
        logEnd - 1 - ((logEnd - 1) % store.config.mappedFileSizeCommitLog),
        0,
      );
      const bytes = Buffer.alloc(logEnd - start);
      const count = await readLog(store, start, bytes);
      if (count < bytes.length) throw new GantryError('REMOVED', `its log cannot be read at ${start + count} now`);
      responder.respond(ResponseCode.SUCCESS, null, { logEnd }, bytes);
    }),
  );
  registry.register(RequestCode.GANTRY_GET_COMPACTED, (request) => {
    const { header } = request;
    const queue = { topic: header.required('topic'), queueId: header.int('queueId'), end: header.long('end') };
    const offset = header.long('offset');
    answerLater(request, async (responder) => {
      const { bytes, next } = await readCompacted(store, queue, offset, READ_BYTES);
      responder.respond(ResponseCode.SUCCESS, null, { next }, bytes);
    });
  });
}

/**
 * Reads whole records of a compaction log from `offset` on, the same way that a consumer does, and none from `end` on.
 * `next` is `end` or more once there are no others.
 * @throws GantryError IO if the log can't be read now.
 */
export async function readCompacted(
  store: MessageStore,
  { topic, queueId, end }: { topic: string; queueId: number; end: number },
  offset: number,
  maxBytes: number,
): Promise<{ bytes: Uint8Array; next: number }> {
  const result = await selectLater(store, topic, queueId, offset, READ_MESSAGES, maxBytes);
  let bytes = Buffer.alloc(0);
  if (result.status === GetMessageStatus.FOUND) {
    bytes = Buffer.allocUnsafe(result.totalBytes);
    await copyLater(store, result, bytes);
    let length = 0;
    while (length < result.totalBytes && Number(bytes.readBigInt64BE(length + QUEUE_OFFSET_AT)) < end) {
      length += bytes.readInt32BE(length);
    }
    bytes = bytes.subarray(0, length);
  }
  if (result.nextBeginOffset > offset) return { bytes, next: result.nextBeginOffset };
  // The last messages of a queue may have no key, and so no place in the compaction log.
  if ((store.compaction?.find(topic, queueId)?.taken ?? 0) >= end && result.maxOffset <= offset) {
    return { bytes, next: end };
  }
  throw new GantryError('IO', `the compaction log of ${topic} queue ${queueId} cannot be read at ${offset} now`);
}
