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
import { GetResult, getStatusName } from '../../../store/index.ts';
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
/** Enough for a response header, plus the spare room that its writer reserves. */
const HEADER_ROOM = 1024;
/** Longer answers get a buffer of their own: making room in the connection's output would copy what it holds. */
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
  result: GetResult = new GetResult();
  /** Pulls that had to wait for the disk have left these result objects for reuse. */
  readonly #spareResults: GetResult[] = [];
  readonly #context: AnswerContext;
  readonly #copies: LongCopies;

  constructor(context: AnswerContext) {
    this.#context = context;
    this.#copies = new LongCopies(context.store);
  }

  /**
   * Lets a pull wait if there is no memory for the selected records, or if another pull is reading them from disk.
   * Returns true if it did.
   */
  holdsBack(pull: Pull, result: GetResult): boolean {
    const { count, totalBytes } = result;
    if (count === 0) return false;
    const mayShare =
      totalBytes > LONG_ANSWER_BYTES && pull.channel.memory !== undefined && !pull.exceedsRoom(totalBytes);
    const copy = mayShare ? this.#copies.find(result) : undefined;
    if (copy?.waiting !== undefined) copy.waiting.push(pull);
    else if ((copy !== undefined && pull.channel.sharesBodies === true) || pull.reserveRoom(totalBytes, 0))
      return false;
    else pull.awaitRoom();
    return true;
  }

  /**
   * Answers a pull whose processing has broken an invariant. The pull has taken over the request from the server, so
   * nobody else would answer it. Any other error is thrown again.
   */
  answerBroken(pull: Pull, error: unknown): void {
    const { failStop } = this.#context;
    if (!reportBroken(failStop, error)) throw error;
    pull.channel.output?.abandon();
    pull.answer(ResponseCode.SYSTEM_ERROR, failStop.failure!.message);
  }

  /**
   * Answers with the selected records. A short answer is written straight into the connection's output. If a record
   * must first be read from disk, what was copied so far moves to a buffer of its own, because other answers use the
   * output during the wait. A long answer has its own buffer from the start.
   */
  answerFound(pull: Pull, result: GetResult, entry: GroupOffsets): void {
    const { channel } = pull;
    if (result.totalBytes > LONG_ANSWER_BYTES && channel.memory !== undefined) {
      this.#answerLong(pull, result, entry, channel.memory);
      return;
    }
    const output = pull.oneway || result.totalBytes > OUTPUT_BYTES ? undefined : channel.output;
    let writer = output ?? new FrameWriter(channel.slabs);
    let at = this.#begin(writer, pull, result);
    let reserved = 0;
    result.lendsTarget = output === undefined;
    const copy = (error?: GantryError): void => {
      if (reserved > 0) channel.reserveOutput?.(-reserved);
      if (error !== undefined) {
        this.#endEarly(pull, result, error);
      } else if (this.#context.store.copyRecords(result, writer.bytes, at, copyAfterRead)) {
        this.#keepResult(result);
        if (result.count === 0) {
          // All records are damaged. The client continues after them.
          if (writer === output) output.abandon();
          this.#context.stats.getMissed++;
          this.answerEmpty(pull, pullCode(result.status, 0), result);
          return;
        }
        this.#count(result, entry);
        pull.settle(result.count + result.batched, writer.bytes, at, at + result.totalBytes);
        writer.length = at + result.totalBytes;
        writer.endFrame();
        if (writer === output) {
          channel.drop(1);
          return;
        }
        const { bytes, slab } = writer.take();
        pull.send(bytes, slab);
      } else {
        if (writer === output) {
          const copied = output.bytes.subarray(at, at + result.totalBytes);
          writer = new FrameWriter(channel.slabs);
          at = this.#begin(writer, pull, result);
          writer.bytes.set(copied, at);
          output.abandon();
        }
        reserved = result.totalBytes;
        channel.reserveOutput?.(reserved);
        this.#leaveResult(result);
      }
    };
    const copyAfterRead = (error?: GantryError): void => {
      try {
        copy(error);
      } catch (thrown) {
        this.answerBroken(pull, thrown);
      }
    };
    copy();
  }

  #answerLong(pull: Pull, result: GetResult, entry: GroupOffsets, memory: AnswerMemory): void {
    const shared = this.#copies.find(result);
    if (shared !== undefined) {
      this.#sendLong(pull, result, entry, shared.body);
      return;
    }
    const copy = this.#copies.begin(memory, result);
    const { body } = copy;
    result.lendsTarget = true;
    const read = (error?: GantryError): void => {
      let isWhole = false;
      try {
        if (error === undefined && !this.#context.store.copyRecords(result, body.bytes, 0, read)) {
          this.#leaveResult(result);
          return;
        }
        isWhole = error === undefined && result.totalBytes === body.bytes.length;
        if (error !== undefined) {
          this.#copies.withdraw(copy);
          this.#endEarly(pull, result, error);
        } else {
          body.bytes = body.bytes.subarray(0, result.totalBytes);
          this.#sendLong(pull, result, entry, body);
          this.#keepResult(result);
        }
      } catch (thrown) {
        this.#copies.end(copy, false);
        this.answerBroken(pull, thrown);
        return;
      }
      this.#copies.end(copy, isWhole);
    };
    read();
  }

  #sendLong(pull: Pull, result: GetResult, entry: GroupOffsets, body: AnswerBody): void {
    if (result.count === 0) {
      this.#context.stats.getMissed++;
      this.answerEmpty(pull, pullCode(result.status, 0), result);
      return;
    }
    this.#count(result, entry);
    pull.settle(result.count + result.batched, body.bytes, 0, body.bytes.length);
    const writer = new FrameWriter();
    this.#header(writer, ResponseCode.SUCCESS, pull, result);
    writer.endFrame(result.totalBytes);
    pull.sendWithBody(writer.take().bytes, body);
  }

  /** Leaves the result object to a pull that waits for the disk, so other pulls need another one. */
  #leaveResult(result: GetResult): void {
    if (this.result === result) this.result = this.#spareResults.pop() ?? new GetResult();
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
    this.#keepResult(result);
    if (error.code === 'REMOVED') {
      // Retention removed the records meanwhile. The response gives the queue's new start.
      pull.run(false);
    } else if (copied > 0) {
      // Respond with the records before the error. The next pull starts at the failed one.
      pull.wants.maxMessages = copied;
      pull.run(false);
    } else pull.answer(ResponseCode.SYSTEM_ERROR, `the store cannot be read: ${error.message}`);
  }

  /** Counts the messages of a response. This is called once, for the answer that is really sent. */
  #count(result: GetResult, entry: GroupOffsets): void {
    const { coldData, delivery, stats } = this.#context;
    delivery.count(entry, result);
    stats.getFound++;
    if (result.coldBytes > 0) coldData.add(entry.group, result.coldBytes);
  }

  #keepResult(result: GetResult): void {
    if (result !== this.result && this.#spareResults.length < SPARE_RESULTS) this.#spareResults.push(result);
  }

  #suggestedBroker({ guard, wants }: Pull, result: GetResult): number {
    // A slave may not know yet that the group's members differ, and would skip the messages of the others.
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
