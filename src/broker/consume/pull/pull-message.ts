// Answers PULL_MESSAGE (11) and LITE_PULL_MESSAGE (361). RocketMQ calls this PullMessageProcessor.
//
//   checks ─► select (positions) ─► answer's header ─► copy, straight into the answer
//                │ nothing there, and the client may wait ─► held until a message arrives or time is up (longpolling/)
//                └ bytes must come from disk first ─► the pull runs again once they are read
//
// A pull allocates a few objects, and none for each message.

import { assert, type GantryError } from '../../../common/index.ts';
import { lightQueueOf, retryTopic } from '../../../protocol/index.ts';
import { type Channel, MAX_ANSWER_BYTES, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { type Cursor, GetMessageStatus, type GetResult } from '../../../store/index.ts';
import type { PullRequestHold } from '../../base/longpolling/pull-request-hold.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { isYoungQueue } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { restAfter } from '../../state/filter/heavy-expressions.ts';
import { InitialOffset } from '../../state/offset/broadcast-offset-manager.ts';
import type { GroupOffsets } from '../../state/offset/consumer-offset-manager.ts';
import { noteSentFilter } from '../../state/offset/sent-filters.ts';
import { forwardPull } from '../../state/statictopic/forwarded-pull.ts';
import { MappedPull } from '../../state/statictopic/mapped-pull.ts';
import { logicQueueOf, staticTopicOf } from '../../state/statictopic/mapping-context.ts';
import type { TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import type { ReadWay } from '../delivery/read-permissions.ts';
import { OldBroadcasters } from './old-broadcasters.ts';
import { Pull, type PullWants } from './pull.ts';
import { type AnswerContext, PullAnswers } from './pull-answers.ts';
import { LITE_PULL, PULL, refusalOfNonMember, unpacksBatches } from './pull-checks.ts';
import { pullCode } from './pull-code.ts';
import { type FilterContext, PullFilters } from './pull-filters.ts';
import { mayLackMembers, slaveCode } from './slave-reads.ts';

type Context = AnswerContext &
  FilterContext &
  Pick<
    BrokerContext,
    | 'broadcasts'
    | 'clock'
    | 'limits'
    | 'mappings'
    | 'moves'
    | 'findings'
    | 'offsets'
    | 'peerClock'
    | 'peers'
    | 'rights'
    | 'savedClients'
    | 'slowConsumers'
    | 'state'
    | 'unordered'
  >;

/** The bits of a pull's sysFlag. RocketMQ calls them PullSysFlag. */
const COMMIT_OFFSET = 1;
const SUSPEND = 2;
export const SUBSCRIPTION = 4;

/** The field requestSource has this value if a proxy pulls for a broadcasting client. */
const PROXY_FOR_BROADCAST = 1;

const COLD_DATA_REMARK =
  'This consumer group is reading cold data. It has been flow control (coldDataFlowControlEnable is true; see cgColdReadThreshold)';

export class PullMessageProcessor {
  readonly #context: Context;
  readonly #filters: PullFilters;
  readonly #hold: PullRequestHold;
  readonly #answers: PullAnswers;
  readonly #oldBroadcasters: OldBroadcasters;

  constructor(context: Context, hold: PullRequestHold) {
    this.#context = context;
    this.#filters = new PullFilters(context);
    this.#hold = hold;
    this.#oldBroadcasters = new OldBroadcasters(context);
    this.#answers = new PullAnswers(context);
    context.consumers.differences.onChange((topic, group) => {
      for (const name of [topic, retryTopic(group)]) hold.wake(name, group);
    });
    context.offsets.whenReset((group, topic) => hold.wake(topic, group));
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.PULL_MESSAGE, (request) => this.#handle(request, PULL));
    registry.register(RequestCode.LITE_PULL_MESSAGE, (request) => this.#handle(request, LITE_PULL));
  }

  #handle(request: Request, way: ReadWay): void {
    const detail = staticTopicOf(this.#context.mappings, request.header);
    if (detail === undefined) this.#pull(request, way, undefined);
    else this.#pullStatic(request, way, detail);
  }

  /**
   * Pulls from a logic queue of a static topic. The pull is served here if this broker has the wanted offset, and is
   * otherwise forwarded to the broker that has it.
   */
  #pullStatic(request: Request, way: ReadWay, detail: TopicQueueMappingDetail): void {
    const { header } = request;
    const logic = logicQueueOf(detail, header.int('queueId'));
    if (logic.leader === undefined) {
      const remark = `${detail.topic}-${logic.globalId} cannot find mapping item in request process of current broker ${detail.bname}`;
      request.respond(ResponseCode.NOT_LEADER_FOR_QUEUE, remark);
      return;
    }
    const mapped = new MappedPull(logic, header.long('queueOffset'));
    if (mapped.isHere) {
      this.#pull(request, way, mapped);
      return;
    }
    const group = header.name('consumerGroup');
    const { queueId } = logic.leader;
    const asked = { group, askedTopic: detail.topic, queueId, channel: request.channel };
    if (!this.#context.delivery.permits(request, way, asked)) return;
    if (this.#commits(request, group, header.int('sysFlag'))) {
      this.#commitLogic(request, mapped, group, header.longOr('commitOffset', 0));
    }
    forwardPull(this.#context, request, mapped);
  }

  /**
   * Returns whether the offset in a pull should be committed. It is not committed if the client has since reconnected,
   * because a late pull on the old connection would overwrite newer commits. If the newer connection really belongs to
   * a second client with the same id, the first client's periodic commits still apply.
   */
  #commits({ channel }: Request, group: string, sysFlag: number): boolean {
    return (sysFlag & COMMIT_OFFSET) !== 0 && this.#context.consumers.find(group)?.successorOf(channel) === undefined;
  }

  /**
   * Commits the offset that came with a pull of a static topic. Unlike Gantry, RocketMQ mistakes this logic offset for
   * an offset of the physical queue.
   */
  #commitLogic(request: Request, mapped: MappedPull, group: string, logicOffset: number): void {
    const { offsets } = this.#context;
    const place = mapped.committed(logicOffset);
    const { topic } = mapped.queue.detail;
    if (place === undefined || offsets.hasReset(group, topic, place.queueId)) return;
    if (this.#context.limits.atCommit(request.channel, { ...place, group, topic }) >= 0) return;
    this.#commit(request.channel, group, topic, place.queueId, place.offset);
  }

  #commit(channel: Channel, group: string, topic: string, queueId: number, offset: number): void {
    const { moves, offsets } = this.#context;
    if (moves.admits(channel, group, topic, queueId, offset)) {
      offsets.commitOfClient(channel.remoteAddress, group, topic, queueId, offset);
    }
  }

  /** Checks a pull and starts it. For a static topic, `mapped` is the part of the logic queue to read. */
  #pull(request: Request, way: ReadWay, mapped: MappedPull | undefined): void {
    const { header } = request;
    const { config, delivery } = this.#context;
    const group = header.name('consumerGroup');
    const topic = header.name('topic');
    const queueId = mapped === undefined ? header.int('queueId') : mapped.item.queueId;
    const offset = mapped === undefined ? header.long('queueOffset') : mapped.queueOffset;
    const maxMsgNums = header.int('maxMsgNums');
    const maxMessages = mapped === undefined ? maxMsgNums : mapped.limit(maxMsgNums);
    const sysFlag = header.int('sysFlag');
    // As in RocketMQ, these three are 0 in a request without them.
    const commitOffset = header.longOr('commitOffset', 0);
    const suspendMs = header.longOr('suspendTimeoutMillis', 0);
    const subVersion = header.longOr('subVersion', 0);
    const ofGroup = (sysFlag & SUBSCRIPTION) === 0;
    if (!delivery.permits(request, way, { group, askedTopic: topic, queueId, channel: request.channel })) return;
    const { group: groupConfig, topic: topicConfig } = delivery.permissions;
    const expression = ofGroup ? undefined : header.get('subscription');
    const expressionType = ofGroup ? undefined : header.get('expressionType');
    const refusal =
      (ofGroup
        ? this.#filters.refusalOfGroup(group, topic, subVersion, groupConfig.consumeBroadcastEnable, request.channel)
        : this.#filters.refusalOfSent(group, topic, expression, expressionType)) ??
      refusalOfNonMember(this.#context, group, request.channel);
    if (!ofGroup) restAfter(request.channel, this.#context.clock, this.#filters.compiledChars);
    if (refusal !== undefined) return request.respond(refusal.code, refusal.remark, refusal.fields);

    const lite = header.get('liteTopic');
    const readTopic = lite === undefined || lite.trim() === '' ? topic : lightQueueOf(topic, lite);
    delivery.offsets.notePull(request.channel, { group, askedTopic: topic, topic: readTopic, queueId, offset });
    this.#context.unordered.pulled(group, topicConfig);
    const commits = this.#commits(request, group, sysFlag);
    if (commits && mapped !== undefined) this.#commitLogic(request, mapped, group, commitOffset);
    const maxBytes = Math.max(100, header.intOr('maxMsgBytes', MAX_ANSWER_BYTES));
    const canSuspend = (sysFlag & SUSPEND) !== 0;
    const waitMs = config.longPollingEnable ? suspendMs : config.shortPollingTimeMills;
    const pull = new Pull(this, request, way, {
      group,
      topic,
      queueId,
      offset,
      maxMessages,
      maxBytes,
      filter: this.#filters.filter,
      ofGroup,
      subVersion,
      commitOffset: commits && mapped === undefined ? commitOffset : -1,
      deadline: canSuspend && !request.oneway ? this.#context.peerClock.monotonic() + waitMs : 0,
      topicSysFlag: topicConfig.topicSysFlag,
      groupSysFlag: groupConfig.groupSysFlag,
      brokerId: groupConfig.brokerId,
      slowBrokerId: groupConfig.whichBrokerWhenConsumeSlowly,
      askedTopic: topic,
      broadcaster: undefined,
      fromProxy: false,
      splitsBatches: topicConfig.isBatchQueue && !unpacksBatches(header),
      mapped,
    });
    if (!ofGroup) noteSentFilter(this.#context, pull.wants, expression, expressionType);
    if (config.enableBroadcastOffsetStore) this.#noteBroadcaster(request, pull.wants);
    pull.wants.topic = readTopic;
    pull.guard = this.#filters.guardOf(pull.wants, request.channel);
    pull.wants.maxBytes = Math.min(maxBytes, pull.maxAnswerBytes);
    delivery.accept(request, pull);
    pull.run(true);
  }

  /**
   * Identifies the client of a broadcasting group, whether direct or behind a proxy. RocketMQ calls this isBroadcast.
   */
  #noteBroadcaster(request: Request, wants: PullWants): void {
    wants.fromProxy = request.header.intOr('requestSource', -1) === PROXY_FOR_BROADCAST;
    if (wants.fromProxy) {
      wants.broadcaster = request.header.get('proxyFrowardClientId');
      return;
    }
    const info = this.#context.consumers.find(wants.group);
    if (info === undefined || !info.isBroadcasting || info.behaviour.consumeType !== 'CONSUME_PASSIVELY') return;
    wants.broadcaster = info.channels.get(request.channel)?.clientId;
  }

  /** Continues a pull that waited, with the permissions and the subscription that are in force now. */
  resume(pull: Pull): void {
    const { wants } = pull;
    if (wants.mapped !== undefined && this.#context.mappings.find(wants.askedTopic) !== wants.mapped.queue.detail) {
      // The static topic was mapped again during the wait, so the queue may have moved. The client asks again.
      pull.answer(ResponseCode.PULL_RETRY_IMMEDIATELY, 'the topic is mapped again', wants.mapped.samePlace());
      return;
    }
    const { delivery } = this.#context;
    if (!delivery.readmits(pull)) return;
    const { group, askedTopic, subVersion } = wants;
    const { consumeBroadcastEnable } = delivery.permissions.group;
    const refusal =
      (wants.ofGroup
        ? this.#filters.refusalOfGroup(group, askedTopic, subVersion, consumeBroadcastEnable, pull.channel)
        : undefined) ?? refusalOfNonMember(this.#context, group, pull.channel);
    if (refusal !== undefined) return pull.refuse(refusal);
    if (wants.ofGroup) wants.filter = this.#filters.filter;
    pull.guard = this.#filters.guardOf(wants, pull.channel);
    this.step(pull, false);
  }

  /** Fills `result` so that the answer has no messages, and tells the client to go on at `offset`. */
  #moveTo(pull: Pull, result: GetResult, offset: number): void {
    const { topic, queueId } = pull.wants;
    result.status = GetMessageStatus.OFFSET_RESET;
    result.nextBeginOffset = offset as GetResult['nextBeginOffset'];
    result.minOffset = this.#context.store.minOffsetInQueue(topic, queueId);
    result.maxOffset = this.#context.store.maxOffsetInQueue(topic, queueId);
    result.count = 0;
    result.totalBytes = 0;
    result.suggestPullingFromSlave = false;
  }

  /**
   * Returns the offset at which a broadcasting client starts, or -1 for the one that it asked for. The result is
   * undefined if a disk read is needed first; the pull is run again after that read.
   */
  #initialOffset(pull: Pull): number | undefined {
    const { wants } = pull;
    const { store, broadcasts } = this.#context;
    if (wants.broadcaster === undefined) return -1;
    const { askedTopic, group, queueId, broadcaster, offset, fromProxy } = wants;
    const initial = broadcasts.initial(askedTopic, group, queueId, broadcaster, offset, fromProxy);
    if (initial !== InitialOffset.OF_QUEUE) return initial;
    if (pull.youngQueue !== undefined) return pull.youngQueue ? 0 : store.maxOffsetInQueue(askedTopic, queueId);
    isYoungQueue(store, askedTopic, queueId).then(
      (isYoung) => {
        pull.youngQueue = isYoung;
        this.step(pull, true);
      },
      (error: Error) => pull.answer(ResponseCode.SYSTEM_ERROR, `the store cannot be read: ${error.message}`),
    );
    return undefined;
  }

  /**
   * Runs one step of a pull: answers it, holds it for long polling, or waits for the disk. After a wait for the disk,
   * it is called again, and `selected` has the records that were found.
   */
  step(pull: Pull, mayHold: boolean, selected?: Cursor): void {
    try {
      this.#step(pull, mayHold, selected);
    } catch (error) {
      this.#answers.answerBroken(pull, error);
    }
  }

  #step(pull: Pull, mayHold: boolean, selected: Cursor | undefined): void {
    const { wants } = pull;
    const { delivery, failStop, offsets, stats } = this.#context;
    const cursor = selected ?? this.#answers.cursorFor(pull);
    const { result } = cursor;
    if (!pull.isWanted) {
      pull.forget();
      return;
    }
    if (!delivery.hasRights(pull)) return;
    // An offset reset is reported only once, so it must reach the consumer that owns the queue. The client of a pull
    // that has waited may have lost the queue in a rebalance. So that client is only told to pull again, which it does
    // if it is still the owner. RocketMQ reports the reset to the pull that has waited.
    if (!mayHold && offsets.hasReset(wants.group, wants.askedTopic, wants.queueId)) {
      this.#moveTo(pull, result, wants.offset);
      return this.#answers.answerEmpty(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, result);
    }
    const reset = delivery.offsets.ofPull(pull.channel, wants, wants.mapped?.item.startOffset);
    pull.isAfterLoss = delivery.offsets.isAfterLoss;
    if (reset < 0) this.#oldBroadcasters.pulled(pull.channel, wants);
    else if (this.#oldBroadcasters.forgetsMove(pull.channel, wants, reset)) {
      pull.settle();
      this.#moveTo(pull, result, reset);
      return this.#answers.answerEmpty(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, result);
    }
    const moved = reset >= 0 ? reset : this.#initialOffset(pull);
    if (moved === undefined) return;
    // The pull's offset is committed before any wait for the disk. A later commit could overwrite a newer offset that
    // the client has committed meanwhile. After a reset, the pull's offset is outdated and is not committed at all.
    // Unlike Gantry, RocketMQ commits it even after a reset, which undoes the reset for a while.
    if (mayHold && wants.commitOffset >= 0 && reset < 0) {
      this.#commit(pull.channel, wants.group, wants.askedTopic, wants.queueId, wants.commitOffset);
      wants.commitOffset = -1;
    }
    if (mayHold && moved < 0 && wants.mapped === undefined) delivery.offsets.claimAtPull(wants);
    if (delivery.hasQuotas && moved < 0 && !this.#isWithinQuota(pull)) return;
    if (moved >= 0) this.#moveTo(pull, result, moved);
    else if (this.#context.role.isSlave && mayLackMembers(this.#context, wants)) {
      // This slave may not know the filters of all members yet, and could skip messages that another member wants. So
      // it answers as if the pull had reached the end of the queue.
      this.#moveTo(pull, result, wants.offset);
      result.status = GetMessageStatus.OFFSET_OVERFLOW_ONE;
    } else if (selected === undefined && this.#waitsToSelect(pull, cursor, mayHold)) return;
    else if (this.#isHeldUp(pull, result) || this.#isPutOff(pull, result)) return;
    else if (this.#answers.holdsBack(pull, result)) return;
    if (wants.broadcaster !== undefined) this.#noteBroadcastOffset(wants, result);
    if (result.status === GetMessageStatus.FOUND) {
      // If the next offset did not advance, the client would get the same messages for ever. The comparison allows for
      // a batch record that begins before the requested offset.
      const first = Math.min(wants.offset, result.queueOffsets[0]!);
      assert(result.nextBeginOffset > first, 'a pull that finds messages moves its consumer forward', failStop);
      if (wants.splitsBatches) this.#answerSplit(pull, cursor);
      else this.#answers.answerFound(pull, cursor, this.#noteFound(pull, result));
      return;
    }
    pull.settle();
    stats.getMissed++;
    let ofQueue = pullCode(result.status, wants.offset);
    if (this.#context.role.isSlave) ofQueue = slaveCode(this.#context, ofQueue, wants.offset, result);
    const code = wants.mapped === undefined ? ofQueue : wants.mapped.placeOf(ofQueue, result).code;
    this.#notePulled(pull, result);
    if (code === ResponseCode.PULL_NOT_FOUND && mayHold && wants.deadline > this.#context.peerClock.monotonic()) {
      pull.channel.meter?.waits(pull.opaque);
      this.#hold.hold(pull);
      return;
    }
    this.#answers.answerEmpty(pull, code, result);
  }

  /**
   * Selects the records of a pull. Returns true if that has to wait for the disk. The pull then goes through its checks
   * again, since rights and offsets may change during the wait.
   */
  #waitsToSelect(pull: Pull, cursor: Cursor, mayHold: boolean): boolean {
    const { guard, wants } = pull;
    const selecting = guard === undefined ? cursor.select(wants) : guard.select(cursor, wants);
    if (selecting === undefined) return false;
    this.#answers.leaveResult(cursor.result);
    selecting.then(
      () => this.step(pull, mayHold, cursor),
      (error: GantryError) => pull.answer(ResponseCode.SYSTEM_ERROR, `the store cannot be read: ${error.message}`),
    );
    return true;
  }

  /**
   * Returns false if a quota makes the pull wait. A pull at the end of its queue has nothing to read, so it bypasses
   * the quota.
   */
  #isWithinQuota(pull: Pull): boolean {
    const { wants } = pull;
    const { delivery, store } = this.#context;
    if (wants.offset >= store.maxOffsetInQueue(wants.topic, wants.queueId)) return true;
    if (!delivery.isWithinQuota(pull)) return false;
    wants.maxMessages = pull.allowedMessages;
    return true;
  }

  /** Only a part of a batch may fit into the answer, so what the client gets is known only after the split. */
  #answerSplit(pull: Pull, cursor: Cursor): void {
    this.#answers.answerSplit(pull, cursor, () => this.#noteFound(pull, cursor.result));
  }

  #noteFound(pull: Pull, result: GetResult): GroupOffsets {
    const { config, delivery } = this.#context;
    const { wants } = pull;
    const entry = this.#notePulled(pull, result);
    if (result.count === 0) return entry;
    if (config.disableConsumeIfConsumerReadSlowly && pull.ration === undefined) this.#noteBehind(wants, result);
    delivery.awaitsCommit(pull, entry, wants.queueId, result);
    return entry;
  }

  #notePulled({ channel, wants }: Pull, { nextBeginOffset, status }: GetResult): GroupOffsets {
    const { group, askedTopic, queueId, offset } = wants;
    const { moves, offsets } = this.#context;
    if (status !== GetMessageStatus.OFFSET_RESET) moves.pulled(group, askedTopic, queueId, offset, nextBeginOffset);
    return offsets.commitPull(group, askedTopic, queueId, nextBeginOffset, offset, channel.remoteAddress, channel);
  }

  /** Records the requested offset as the client's progress. RocketMQ calls this updateBroadcastPulledOffset. */
  #noteBroadcastOffset(wants: PullWants, result: GetResult): void {
    const isMoved = pullCode(result.status, wants.offset) === ResponseCode.PULL_OFFSET_MOVED;
    const offset = isMoved ? result.nextBeginOffset : wants.offset;
    const { askedTopic, group, queueId, fromProxy } = wants;
    this.#context.broadcasts.update(askedTopic, group, queueId, offset, wants.broadcaster!, fromProxy);
  }

  #noteBehind(wants: PullWants, result: GetResult): void {
    const { slowConsumers, store } = this.#context;
    // These records come from a compaction log, so their positions can't be compared with the end of the CommitLog.
    if (result.elsewhere !== undefined) return;
    const bytes = store.watermarks.wrote - result.positions[result.count - 1]!;
    slowConsumers.note(wants.group, wants.askedTopic, wants.queueId, bytes);
  }

  /**
   * Tells a client to pull again, without giving it messages, if too many earlier answers still wait in its connection.
   * Returns true if it did. This causes no busy loop, because the server reads the next request only when the client has
   * caught up.
   */
  #isPutOff(pull: Pull, result: GetResult): boolean {
    if (result.count === 0 || pull.channel.isBackedUp !== true) return false;
    this.putOff(pull);
    return true;
  }

  /** Tells a client to pull again from the same offset. */
  putOff(pull: Pull): void {
    const { result } = this.#answers;
    pull.settle();
    this.#moveTo(pull, result, pull.wants.offset);
    this.#answers.answerEmpty(pull, ResponseCode.PULL_RETRY_IMMEDIATELY, result);
  }

  /**
   * Refuses a pull of old data, or lets it wait, if its group has read too much old data. Returns true if it did
   * either.
   */
  #isHeldUp(pull: Pull, result: GetResult): boolean {
    const { coldData, consumers, store } = this.#context;
    const { group } = pull.wants;
    if (!coldData.isHeldUp(group) || result.firstPosition < 0 || !store.isCold(result.firstPosition)) return false;
    const type = consumers.find(group)?.behaviour.consumeType;
    if (type === 'CONSUME_ACTIVELY') {
      if (pull.hasBeenCold) {
        if (pull.wants.maxMessages === 1) return false;
        // As in RocketMQ, a pull that was delayed for reading cold data then gets only one message.
        pull.wants.maxMessages = 1;
        pull.run(false);
        return true;
      }
      pull.hasBeenCold = true;
      if (coldData.hold(pull)) return true;
    } else if (type !== 'CONSUME_PASSIVELY') return false;
    pull.answer(ResponseCode.SYSTEM_BUSY, COLD_DATA_REMARK);
    return true;
  }
}
