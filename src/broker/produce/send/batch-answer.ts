// Writes the answer to a stored batch. Its msgId has 33 bytes for each record, so it is written without creating a
// string. A test checks that FrameWriter gives the same bytes.

import { OffsetMessageIds } from '../../../message/index.ts';
import { type FrameWriter, ResponseCode } from '../../../remoting/index.ts';
import type { PutResult } from '../../../store/index.ts';

export class BatchAnswer {
  /** These bytes are the fields that come before the ids. */
  readonly #head: Uint8Array;
  readonly #ids: OffsetMessageIds;

  constructor(regionId: string, traceOn: boolean, storeHost: Uint8Array) {
    this.#head = Buffer.from(`"MSG_REGION":${JSON.stringify(regionId)},"TRACE_ON":"${traceOn}"`);
    this.#ids = new OffsetMessageIds(storeHost);
  }

  /** Writes the frame. `transactionId` is the batch's own UNIQ_KEY, if any. `queueOffset` overrides the result's. */
  write(
    writer: FrameWriter,
    opaque: number,
    queueId: number,
    result: PutResult,
    transactionId: string | undefined,
    queueOffset: number = result.queueOffset,
  ): void {
    writer.begin(ResponseCode.SUCCESS, opaque);
    writer.fieldText(this.#head);
    writer.plainField('msgId', this.#ids.write(result.batchOffsets));
    writer.numberField('queueId', queueId);
    writer.numberField('queueOffset', queueOffset);
    if (transactionId !== undefined) writer.field('transactionId', transactionId);
    writer.endHeader();
    writer.endFrame();
  }
}
