// A broker with a topic to pop from, and a clock that is moved by hand.

import { setImmediate } from 'node:timers/promises';
import { MemoryFileSystem } from '../../../io/index.ts';
import {
  decodeMessages,
  parseNumberInfo,
  receiptHandleText,
  retryFlagOf,
  type StoredMessage,
} from '../../../message/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { type Answer, FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { BrokerRig, type RigOptions } from '../../broker-rig.test.support.ts';
import { withGuards } from '../../request-guards.ts';
import { AckMessageProcessor } from './ack-message.ts';
import { ChangeInvisibleTimeProcessor } from './change-invisible-time.ts';
import { PopMessageProcessor } from './pop-message.ts';

/** A popped message, with what is needed to acknowledge it. */
export interface Popped {
  readonly message: StoredMessage;
  readonly body: string;
  /** The topic in which it is stored. */
  readonly topic: string;
  readonly handle: string;
}

export interface PopAnswer extends Answer {
  readonly popped: Popped[];
}

export type Fields = Record<string, string | number | boolean>;

export class PopBroker extends BrokerRig {
  readonly group = 'G';
  readonly channel: FakeChannel = new FakeChannel();
  #processors: Array<{ endTurn(): void }> = [];

  static async open(options: RigOptions & { queues?: number; now?: number } = {}): Promise<PopBroker> {
    const rig = new PopBroker({ reviveQueueNum: 2, ...options.broker }, options.store ?? {});
    if (options.now !== undefined) {
      rig.startClockAt(options.now);
      rig.fs = new MemoryFileSystem({ clock: rig.clock, random: rig.random, directories: ['/store/config'] });
    }
    await rig.start();
    rig.createTopic('T', options.queues ?? 1);
    return rig;
  }

  /** Opens the broker with the files on disk, and starts pops and timer. */
  async start(): Promise<void> {
    await this.openWithTables();
    const { context } = this;
    await this.settle(context.timer.load());
    new PopMessageProcessor(context).register(this.broker);
    const acks = new AckMessageProcessor(context);
    const changes = new ChangeInvisibleTimeProcessor(context);
    acks.register(withGuards(this.broker, () => context));
    changes.register(this.broker);
    this.#processors = [acks, changes];
    context.timer.start();
    context.pop.start();
    this.services = [context.pop, context.timer];
    await this.broker.dispatched();
  }

  /** Ends an event-loop turn, as a server does. */
  endTurn(): void {
    for (const processor of this.#processors) processor.endTurn();
    this.context.store.endTurn();
  }

  async ask(code: number, fields: Fields, body: string | Uint8Array = ''): Promise<Answer> {
    const answer = this.broker.ask(code, fields, body, this.channel);
    this.endTurn();
    for (let turn = 0; turn < 3; turn++) {
      await setImmediate();
      this.endTurn();
    }
    return answer;
  }

  async send(
    bodies: readonly string[],
    fields: { topic?: string; queueId?: number; tag?: string } = {},
  ): Promise<void> {
    for (const body of bodies) {
      const properties = new Map(fields.tag === undefined ? [] : [['TAGS', fields.tag]]);
      const { topic = 'T', queueId = 0 } = fields;
      await this.broker.put(messageWith({ topic, queueId, body: Buffer.from(body), properties }));
    }
    await this.broker.dispatched();
  }

  async pop(fields: Fields = {}): Promise<PopAnswer> {
    const wants = {
      consumerGroup: this.group,
      topic: 'T',
      queueId: -1,
      maxMsgNums: 32,
      invisibleTime: 60_000,
      pollTime: 0,
      bornTime: 0,
      initMode: 0,
      expType: 'TAG',
      exp: '*',
      order: false,
      ...fields,
    };
    const answer = await this.ask(RequestCode.POP_MESSAGE, wants);
    return {
      ...answer,
      popped: poppedOf(answer, wants.topic, wants.consumerGroup, this.config.brokerName ?? 'broker-a'),
    };
  }

  ack({ handle, message, topic }: Popped, fields: Fields = {}): Promise<Answer> {
    return this.ask(RequestCode.ACK_MESSAGE, {
      consumerGroup: this.group,
      topic,
      queueId: message.queueId,
      extraInfo: handle,
      offset: message.queueOffset,
      ...fields,
    });
  }

  /** Several acknowledgements in one turn, as they arrive on a connection. */
  async ackTogether(popped: readonly Popped[], fields: Fields = {}): Promise<Answer[]> {
    const answers = popped.map(({ handle, message, topic }) =>
      this.broker.ask(
        RequestCode.ACK_MESSAGE,
        {
          consumerGroup: this.group,
          topic,
          queueId: message.queueId,
          extraInfo: handle,
          offset: message.queueOffset,
          ...fields,
        },
        '',
        this.channel,
      ),
    );
    this.endTurn();
    await setImmediate();
    return Promise.all(answers);
  }

  change({ handle, message, topic }: Popped, invisibleTime: number, fields: Fields = {}): Promise<Answer> {
    return this.ask(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, {
      consumerGroup: this.group,
      topic,
      queueId: message.queueId,
      extraInfo: handle,
      offset: message.queueOffset,
      invisibleTime,
      ...fields,
    });
  }

  /** Bodies of the records in the timer's topic, where check points and acknowledgements wait. */
  async waiting(): Promise<string[]> {
    await this.broker.dispatched();
    return this.bodies('rmq_sys_wheel_timer');
  }

  /** A power failure and a new start. */
  async powerCut(): Promise<void> {
    this.die((fs) => fs.powerCut(this.random));
    await this.start();
  }

  /** Kills the process; data passed to the operating system is kept. */
  async kill(): Promise<void> {
    this.die();
    await this.start();
  }

  /** Returns the group's offset in consumerOffset.json for a queue of T, or -1 if there is none. */
  savedOffset(queueId = 0): number {
    const { offsets } = this.context;
    offsets.persistIfChanged();
    const found = new RegExp(`"T@G":\\{[^}]*\\b${queueId}:(\\d+)`).exec(offsets.text());
    return found === null ? -1 : Number(found[1]);
  }
}

/** Parses msgOffsetInfo, keyed by `retryFlag@queueId`. It throws if the text is invalid. */
function parseMessageOffsets(info: string | undefined): Map<string, number[]> {
  const offsets = new Map<string, number[]>();
  for (const item of info ? info.split(';') : []) {
    const [, flag, queueId, list] = /^(\d) (\d+) (\d{1,15}(?:,\d{1,15})*)$/.exec(item) ?? [];
    const key = `${flag}@${queueId}`;
    if (list === undefined || offsets.has(key)) throw new Error(`msgOffsetInfo is invalid: ${info}`);
    offsets.set(key, list.split(',').map(Number));
  }
  return offsets;
}

/** Returns the messages of a response, with handles built as clients do. */
export function poppedOf(answer: Answer, topic: string, group: string, brokerName: string): Popped[] {
  if (answer.code !== 0) return [];
  const { popTime, invisibleTime, reviveQid, startOffsetInfo, msgOffsetInfo } = answer.ext;
  const starts = parseNumberInfo(startOffsetInfo)!;
  const offsets = parseMessageOffsets(msgOffsetInfo);
  return decodeMessages(answer.body).map((message) => {
    const ck = message.properties.get('POP_CK');
    const flag = ck === undefined ? retryFlagOf(message.topic) : ck.split(' ')[4]!;
    const key = `${flag}@${message.queueId}`;
    if (!offsets.get(key)!.includes(message.queueOffset)) throw new Error(`${key} lacks ${message.queueOffset}`);
    const handle =
      ck ??
      receiptHandleText({
        startOffset: starts.get(key)!,
        popTime: Number(popTime),
        invisibleTimeMs: Number(invisibleTime),
        reviveQueueId: Number(reviveQid),
        retryFlag: flag,
        brokerName,
        queueId: message.queueId,
        queueOffset: message.queueOffset,
      });
    const real = flag === '0' ? topic : `%RETRY%${group}${flag === '1' ? '_' : '+'}${topic}`;
    return { message, body: Buffer.from(message.body).toString(), topic: real, handle };
  });
}
