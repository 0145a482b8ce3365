// A broker with pops, and a clock that is moved by hand: messages, and the records that pops and acknowledgements
// store.

import {
  ACK_TAG,
  type AckMsg,
  ackUniqueId,
  BATCH_ACK_TAG,
  CK_TAG,
  ckUniqueId,
  encodeAckMsg,
  encodeBatchAckMsg,
  encodeCheckPoint,
  type PopCheckPoint,
  popRetryTopic,
  reviveTimeOf,
  reviveTopic,
  type StoredMessage,
} from '../../../../message/index.ts';
import { REVIVE_GROUP } from '../../../../protocol/index.ts';
import type { MessageStoreConfig } from '../../../../store/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import type { InternalMessage } from '../../../base/internal-put.ts';
import { messageWith } from '../../../broker-fixture.test.support.ts';
import { BrokerRig } from '../../../broker-rig.test.support.ts';
import { applyTimer } from '../../../produce/timer/timer-put.ts';
import type { ReviveCounts } from './revive-dependencies.ts';

/** Long enough for an expired pop to be revived, and for the position to be saved after a flush of the log. */
export const ROUNDS_MS = 20_000;
const CLUSTER = 'DefaultCluster';

export class ReviveBroker extends BrokerRig {
  readonly topic: string = reviveTopic(CLUSTER);
  /** Most unfinished pops of one queue. */
  maxOpen: number | undefined;

  constructor(config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}, seed?: number) {
    super({ reviveQueueNum: 1, ...config }, { mappedFileSizeCommitLog: 4 * 1024 * 1024, ...store }, seed);
  }

  async start(): Promise<this> {
    await this.openWithTables();
    const { context } = this;
    context.offsets.clampTo(context.store);
    await context.timer.load();
    context.timer.start();
    context.revive.start(this.maxOpen);
    this.services = [context.revive, context.timer];
    await this.pass(0);
    return this;
  }

  /** Creates topics with `queues` queues, and the group G. */
  make(topics: readonly string[], queues = 1): void {
    for (const topic of topics) this.createTopic(topic, queues);
    this.context.groups.findOrCreate('G');
  }

  /** Sends m0, m1, ... to queue 0. */
  async send(count: number, topic = 'T', fields: Partial<InternalMessage> = {}): Promise<void> {
    for (let i = 0; i < count; i++) {
      const properties = new Map([
        ['UNIQ_KEY', `${topic}-${i}`],
        ['TAGS', 'A'],
      ]);
      await this.settle(this.broker.put(messageWith({ topic, body: Buffer.from(`m${i}`), properties, ...fields })));
    }
    await this.settle(this.broker.dispatched());
  }

  /** Returns the check point of a pop from queue 0 at the present time. */
  popOf(offsets: readonly number[], fields: Partial<PopCheckPoint> = {}): PopCheckPoint {
    const startOffset = fields.startOffset ?? offsets[0]!;
    return {
      startOffset,
      popTime: this.clock.now(),
      invisibleTimeMs: 5000,
      bitMap: 0,
      num: offsets.length,
      queueId: 0,
      topic: 'T',
      group: 'G',
      reviveOffset: 0,
      offsetDiffs: offsets.map((offset) => offset - startOffset),
      brokerName: 'broker-a',
      rePutTimes: undefined,
      suspend: false,
      ...fields,
    };
  }

  /** Stores what a pop would store. */
  async pop(offsets: readonly number[], fields: Partial<PopCheckPoint> = {}, queueId = 0): Promise<PopCheckPoint> {
    const ck = this.popOf(offsets, fields);
    await this.put(CK_TAG, encodeCheckPoint(ck), reviveTimeOf(ck) - 1000, ckUniqueId(ck), queueId);
    return ck;
  }

  async ack(ck: PopCheckPoint, offsets: readonly number[], queueId = 0): Promise<void> {
    for (const ackOffset of offsets) {
      const ack = ackOf(ck, ackOffset);
      await this.put(ACK_TAG, encodeAckMsg(ack), reviveTimeOf(ck), ackUniqueId(ack), queueId);
    }
  }

  async ackTogether(ck: PopCheckPoint, offsets: readonly number[], queueId = 0): Promise<void> {
    const ack = { ...ackOf(ck, -1), ackOffsets: [...offsets] };
    await this.put(BATCH_ACK_TAG, encodeBatchAckMsg(ack), reviveTimeOf(ck), ackUniqueId(ack), queueId);
  }

  /** Stores a record for the revive topic, through the timer if it is due later. `past`: without the timer. */
  async put(tag: string, body: string, deliverMs: number, key: string, queueId = 0, past = false): Promise<void> {
    const properties = new Map([
      ['TAGS', tag],
      ['TIMER_DELIVER_MS', String(deliverMs)],
      ['UNIQ_KEY', key],
    ]);
    const message = messageWith({ topic: this.topic, queueId, body: Buffer.from(body), properties });
    const refusal = past ? undefined : applyTimer(this.context, message);
    if (refusal !== undefined) throw new Error(refusal.reason);
    const stored = this.broker.put(message);
    this.context.timer.noted();
    await this.settle(stored);
  }

  get counts(): Readonly<ReviveCounts> {
    return this.context.revive.counts;
  }

  /** Messages in the retry topic. */
  revived(topic = 'T', group = 'G'): Promise<StoredMessage[]> {
    return this.drain(popRetryTopic(topic, group, this.context.config.enableRetryTopicV2));
  }

  async revivedBodies(topic = 'T', group = 'G'): Promise<string[]> {
    return (await this.revived(topic, group)).map((message) => Buffer.from(message.body).toString());
  }

  /** Returns the saved position (the last finished record), and the last record of the revive queue. */
  position(queueId = 0): [saved: number, end: number] {
    const { offsets, store } = this.context;
    return [offsets.query(REVIVE_GROUP, this.topic, queueId), store.maxOffsetInQueue(this.topic, queueId)];
  }

  /** Log lines that contain a word. */
  lines(word: string): string[] {
    return this.broker.logger.texts().filter((text) => text.includes(word));
  }
}

function ackOf(ck: PopCheckPoint, ackOffset: number): AckMsg {
  const { brokerName, group, popTime, queueId, startOffset, topic } = ck;
  return { ackOffset, startOffset, group, topic, queueId, popTime, brokerName };
}
