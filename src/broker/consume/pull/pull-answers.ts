// Writes the answers to pulls, and counts the messages in them. The store copies the selected records straight into the
// answer, so no object is made for a message.

import { type GantryError, reportBroken } from '../../../common/index.ts';
import {
  type AnswerBody,
  type AnswerMemory,
  FrameWriter,
  LONG_ANSWER_BYTES,
  MASTER_ID,
  ResponseCode,
} from '../../../remoting/index.ts';
import { type Cursor, GetResult, getStatusName, MAX_SELECTED } from '../../../store/index.ts';
import { splitBatches } from '../../base/batch-members.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { GroupOffsets } from '../../state/offset/consumer-offset-manager.ts';
import { LongCopies } from './long-copies.ts';
import type { Pull } from './pull.ts';
import { pullCode } from './pull-code.ts';

export type AnswerContext = Pick<
  BrokerContext,
  'coldData' | 'config' | 'delivery' | 'failStop' | 'role' | 'stats' | 'store'
>;

const SPARE_RESULTS = 64;
/**
 * The number of records for which a GetResult has room by default. It is small because thousands of pulls can wait at
 * once. A larger result is allocated only for a pull that asks for more records.
 */
const USUAL_RECORDS = 32;
/** The bytes reserved for a response header, including the spare room that the frame writer needs. */
const HEADER_ROOM = 1024;
/**
 * An answer above this size gets a buffer of its own, because growing the connection's output buffer would copy
 * everything that is already in it.
 */
const OUTPUT_BYTES = 64 * 1024;

const GROUP_SYS_FLAG = Buffer.from('"groupSysFlag":"');
const MAX_OFFSET = Buffer.from('"maxOffset":"');
const MIN_OFFSET = Buffer.from('"minOffset":"');
const NEXT_BEGIN_OFFSET = Buffer.from('"nextBeginOffset":"');
const OFFSET_DELTA = Buffer.from('"offsetDelta":"');
const SUGGESTED_BROKER = Buffer.from('"suggestWhichBrokerId":"');
const TOPIC_SYS_FLAG = Buffer.from('"topicSysFlag":"');

export class PullAnswers {
  /**
   * The store selects the records of the next pull into this object. It is reused, unless a pull has to wait for the
   * disk and so keeps it.
   */
  result: GetResult = new GetResult(USUAL_RECORDS);
  /** Unused result objects, which pulls have returned after a wait for the disk. */
  readonly #spareResults: GetResult[] = [];
  readonly #context: AnswerContext;
  readonly #copies: LongCopies;

  constructor(context: AnswerContext) {
    this.#context = context;
    this.#copies = new LongCopies(context.store);
  }

  cursorFor({ wants }: Pull): Cursor {
    if (this.result.sizes.length < Math.min(wants.maxMessages, MAX_SELECTED)) this.result = new GetResult();
    return this.#context.store.cursor(this.result);
  }

  /**
   * Lets a pull wait if there is no memory for the selected records, or if another pull is reading them from disk.
   * Returns true if the pull waits.
   */
  holdsBack(pull: Pull, result: GetResult): boolean {
    const { count, totalBytes } = result;
    if (count === 0) return false;
    const mayShare =
      totalBytes > LONG_ANSWER_BYTES && pull.channel.memory !== undefined && !pull.exceedsRoom(totalBytes);
    const copy = mayShare ? this.#copies.find(result) : undefined;
    if (copy?.waiting !== undefined) {
      copy.waiting.push(pull);
    } else if ((copy !== undefined && pull.channel.sharesBodies === true) || pull.reserveRoom(totalBytes, 0)) {
      return false;
    } else {
      pull.awaitRoom();
    }
    return true;
  }

  /**
   * Answers a pull whose processing has failed an assertion. The pull has taken over the request from the server, so
   * nobody else would answer it. Any other error is thrown again.
   */
  answerBroken(pull: Pull, error: unknown): void {
    const { failStop } = this.#context;
    if (!reportBroken(failStop, error)) throw error;
    pull.channel.output?.abandon();
    pull.answer(ResponseCode.SYSTEM_ERROR, failStop.failure!.message);
  }

  /**
   * Answers with the selected records. A short answer is written straight into the connection's output. If the records
   * must first be read from disk, the answer gets a buffer of its own instead, because other answers use the output
   * meanwhile.
   */
  answerFound(pull: Pull, cursor: Cursor, entry: GroupOffsets): void {
    const { channel } = pull;
    const { result } = cursor;
    const { totalBytes } = result;
    if (totalBytes > LONG_ANSWER_BYTES && channel.memory !== undefined) {
      this.#answerLong(pull, cursor, entry, channel.memory);
      return;
    }
    const output = pull.oneway || totalBytes > OUTPUT_BYTES ? undefined : channel.output;
    if (output !== undefined) {
      const at = this.#begin(output, pull, result);
      if (cursor.copyAtOnce(output.bytes, at) && result.count > 0) {
        this.#endFrame(pull, result, entry, output, at);
        channel.drop(1);
        return;
      }
      output.abandon();
    }
    const writer = new FrameWriter(channel.slabs);
    const at = this.#begin(writer, pull, result);
    const copying = cursor.copy(writer.bytes, at);
    if (copying !== undefined) channel.reserveOutput?.(totalBytes);
    this.#afterCopy(pull, result, copying, (error) => {
      if (copying !== undefined) channel.reserveOutput?.(-totalBytes);
      if (error !== undefined) return this.#endEarly(pull, result, error);
      if (result.count === 0) return this.#answerCorrupt(pull, result);
      this.#endFrame(pull, result, entry, writer, at);
      const { bytes, slab } = writer.take();
      pull.send(bytes, slab);
    });
  }

  /**
   * Answers with the members of the selected batch records, as ordinary records. `noteFound` is called when the result
   * describes those members.
   */
  answerSplit(pull: Pull, cursor: Cursor, noteFound: () => GroupOffsets): void {
    const { channel } = pull;
    const { result } = cursor;
    const stored = Buffer.allocUnsafe(result.totalBytes);
    const copying = cursor.copy(stored, 0);
    if (copying !== undefined) channel.reserveOutput?.(stored.length);
    this.#afterCopy(pull, result, copying, (error) => {
      if (copying !== undefined) channel.reserveOutput?.(-stored.length);
      if (error !== undefined) return this.#endEarly(pull, result, error);
      const records = splitBatches(result, stored, 0, pull.wants) ?? stored.subarray(0, result.totalBytes);
      const entry = noteFound();
      if (result.count === 0) return this.#answerCorrupt(pull, result);
      const writer = new FrameWriter(channel.slabs);
      const at = this.#begin(writer, pull, result);
      writer.bytes.set(records, at);
      this.#endFrame(pull, result, entry, writer, at);
      const { bytes, slab } = writer.take();
      pull.send(bytes, slab);
    });
  }

  #afterCopy(
    pull: Pull,
    result: GetResult,
    copying: Promise<void> | undefined,
    finish: (error?: GantryError) => void,
  ): void {
    if (copying === undefined) return finish();
    this.leaveResult(result);
    const ended = (error?: GantryError): void => {
      try {
        finish(error);
      } catch (thrown) {
        this.answerBroken(pull, thrown);
      }
      if (this.#spareResults.length < SPARE_RESULTS) this.#spareResults.push(result);
    };
    copying.then(() => ended(), ended);
  }

  #endFrame(pull: Pull, result: GetResult, entry: GroupOffsets, writer: FrameWriter, at: number): void {
    this.#count(result, entry);
    pull.settle(result.count + result.batched, writer.bytes, at, at + result.totalBytes);
    writer.length = at + result.totalBytes;
    writer.endFrame();
  }

  /** Answers a pull whose records are all corrupt. The client continues after them. */
  #answerCorrupt(pull: Pull, result: GetResult): void {
    this.#context.stats.getMissed++;
    this.answerEmpty(pull, pullCode(result.status, 0), result);
  }

  #answerLong(pull: Pull, cursor: Cursor, entry: GroupOffsets, memory: AnswerMemory): void {
    const { result } = cursor;
    const shared = this.#copies.find(result);
    if (shared !== undefined) {
      this.#sendLong(pull, result, entry, shared.body);
      return;
    }
    const copy = this.#copies.begin(memory, result);
    const { body } = copy;
    this.#afterCopy(pull, result, cursor.copy(body.bytes, 0), (error) => {
      const isWhole = error === undefined && result.totalBytes === body.bytes.length;
      try {
        if (error !== undefined) {
          this.#copies.withdraw(copy);
          this.#endEarly(pull, result, error);
        } else {
          body.bytes = body.bytes.subarray(0, result.totalBytes);
          this.#sendLong(pull, result, entry, body);
        }
      } finally {
        this.#copies.end(copy, isWhole);
      }
    });
  }

  #sendLong(pull: Pull, result: GetResult, entry: GroupOffsets, body: AnswerBody): void {
    if (result.count === 0) return this.#answerCorrupt(pull, result);
    this.#count(result, entry);
    pull.settle(result.count + result.batched, body.bytes, 0, body.bytes.length);
    const writer = new FrameWriter();
    this.#header(writer, ResponseCode.SUCCESS, pull, result);
    writer.endFrame(result.totalBytes);
    pull.sendWithBody(writer.take().bytes, body);
  }

  /**
   * Lets a pull that waits for the disk keep the shared result object, and provides a different object for the
   * following pulls.
   */
  leaveResult(result: GetResult): void {
    if (this.result === result) this.result = this.#spareResults.pop() ?? new GetResult(USUAL_RECORDS);
  }

  /** Writes the header of a response with messages. Returns the position for the messages. */
  #begin(writer: FrameWriter, pull: Pull, result: GetResult): number {
    writer.ensure(HEADER_ROOM + result.totalBytes);
    this.#header(writer, ResponseCode.SUCCESS, pull, result);
    return writer.reserve(result.totalBytes);
  }

  /** Handles a pull whose selected records could not all be read. */
  #endEarly(pull: Pull, result: GetResult, error: GantryError): void {
    const { copied } = result;
    if (error.code === 'REMOVED') {
      // Retention removed the records meanwhile. The response gives the queue's new start.
      pull.run(false);
    } else if (copied > 0) {
      // Respond with the records before the error. The next pull starts at the unreadable record.
      pull.wants.maxMessages = copied;
      pull.run(false);
    } else pull.answer(ResponseCode.SYSTEM_ERROR, `the store cannot be read: ${error.message}`);
  }

  /**
   * Adds the messages of a response to the broker's statistics. This is called once, for the answer that is really
   * sent.
   */
  #count(result: GetResult, entry: GroupOffsets): void {
    const { coldData, delivery, stats } = this.#context;
    delivery.count(entry, result);
    stats.getFound++;
    if (result.coldBytes > 0) coldData.add(entry.group, result.coldBytes);
  }

  #suggestedBroker({ guard, wants }: Pull, result: GetResult): number {
    // While the group's consumers have different filters, they are sent to the master. A slave may not know those
    // filters yet, and would skip messages that another consumer wants.
    if (!this.#context.config.slaveReadEnable || guard !== undefined) return MASTER_ID;
    if (result.suggestPullingFromSlave) return wants.slowBrokerId;
    return this.#context.role.hasMaster ? MASTER_ID : wants.brokerId;
  }

  /** Answers with the queue's offsets and no messages. */
  answerEmpty(pull: Pull, code: number, result: GetResult): void {
    const writer = new FrameWriter(pull.channel.slabs);
    this.#header(writer, code, pull, result);
    writer.endFrame();
    const { bytes, slab } = writer.take();
    pull.send(bytes, slab);
  }

  /** Writes a response header with the queue's offsets. */
  #header(writer: FrameWriter, code: number, pull: Pull, result: GetResult): void {
    const { opaque, wants } = pull;
    const { mapped } = wants;
    const place = mapped === undefined ? result : mapped.placeOf(code, result);
    writer.begin(code, opaque);
    writer.numberAfter(GROUP_SYS_FLAG, wants.groupSysFlag);
    writer.numberAfter(MAX_OFFSET, place.maxOffset);
    writer.numberAfter(MIN_OFFSET, place.minOffset);
    writer.numberAfter(NEXT_BEGIN_OFFSET, place.nextBeginOffset);
    if (mapped !== undefined) writer.numberAfter(OFFSET_DELTA, mapped.offsetDelta);
    writer.numberAfter(SUGGESTED_BROKER, this.#suggestedBroker(pull, result));
    writer.numberAfter(TOPIC_SYS_FLAG, wants.topicSysFlag);
    if (pull.isAfterLoss) writer.field('gantryAfterLoss', 'true');
    if (pull.lackedBytes > 0) writer.fields(pull.roomFields ?? {});
    writer.endHeader(getStatusName(result.status));
  }
}
