// The consumer groups of the ordinary day. Each has one connection, and makes the requests of Java's push consumer.

import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import type { Answer, Answered, Caller } from '../load/caller.ts';
import { Kind } from './ledger.ts';
import type { Scene } from './scene.ts';
import { LATE_GROUP, QUEUES, TAGS, TOPICS, uniqueKey } from './traffic.ts';

/** The places in a record whose hosts are IPv4. Of an offset, only the lower six bytes are read. */
const At = { QUEUE_ID: 12, QUEUE_OFFSET: 22, PHYSICAL_OFFSET: 30, BODY_LENGTH: 84, BODY: 88 } as const;
/** A broker works off its pops' records after this time. It is short, so that this work is part of the measurement. */
const INVISIBLE_MS = 5000;
/** A failed message returns after a second, which is also the first delay level. */
const RETRY_MS = 1000;
/**
 * In RocketMQ, a failure in the millisecond of its pop can get the key of that pop's check point. The acknowledgement of
 * the old check point then ends the new one too, and the message is never retried.
 */
const FAILING_HANDLER_MS = 3;
const POLL_MS = 5000;
const POP_CK = 'POP_CK\u0001';
const NO_MESSAGES: ReadonlySet<number> = new Set([
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
  ResponseCode.POLLING_TIMEOUT,
  ResponseCode.SYSTEM_BUSY,
]);

const groupOf = (topic: string, kind: Kind): string => `GID-${topic}-${kind}`;

function subscription(topic: string, tag?: string): object {
  const tagsSet = tag === undefined ? [] : [tag];
  const codeSet = tagsSet.map((text) => Buffer.from(text).reduce((hash, byte) => (31 * hash + byte) | 0, 0));
  return { codeSet, expressionType: 'TAG', subString: tag ?? '*', subVersion: 1, tagsSet, topic };
}

abstract class Group {
  isMember = false;
  protected readonly scene: Scene;
  protected readonly caller: Caller;
  protected readonly topic: string;
  protected readonly name: string;
  protected readonly kind: Kind;

  constructor(scene: Scene, topic: string, kind: Kind, name: string = groupOf(topic, kind)) {
    this.scene = scene;
    this.caller = scene.connect();
    this.topic = topic;
    this.kind = kind;
    this.name = name;
  }

  /** The first one starts the consumer. */
  heartbeat(): void {
    const consumer = {
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      consumeType: 'CONSUME_PASSIVELY',
      groupName: this.name,
      messageModel: 'CLUSTERING',
      subscriptionDataSet: [
        subscription(`%RETRY%${this.name}`),
        subscription(this.topic, this.kind === Kind.FILTER ? TAGS[0] : undefined),
      ],
    };
    const body = JSON.stringify({
      clientID: `127.0.0.1@${this.name}`,
      consumerDataSet: [consumer],
      producerDataSet: [],
    });
    const answered: Answered = (answer) => {
      answer.check();
      if (!this.isMember) this.start();
      this.isMember = true;
    };
    this.caller.ask(RequestCode.HEART_BEAT, '', answered, Buffer.from(body));
    this.caller.flush();
  }

  protected abstract start(): void;

  /** It commits `offset`, and waits at the end of the queue. `pulled` gets the next offset. */
  protected pull(topic: string, queueId: number, offset: number, pulled: (answer: Answer, next: number) => void): void {
    const fields = `"queueId":"${queueId}","maxMsgBytes":"262144","maxMsgNums":"32","sysFlag":"3",\
"suspendTimeoutMillis":"15000","commitOffset":"${offset}","bname":"${this.scene.brokerName}","topic":"${topic}",\
"queueOffset":"${offset}","expressionType":"TAG","subVersion":"1","consumerGroup":"${this.name}"`;
    this.caller.ask(RequestCode.PULL_MESSAGE, fields, (answer) => {
      if (!NO_MESSAGES.has(answer.code)) answer.check();
      pulled(answer, answer.code === ResponseCode.SYSTEM_BUSY ? offset : Number(answer.field('nextBeginOffset')));
    });
  }

  /** Returns whether the handler succeeds. */
  protected consume(bytes: Buffer, at: number, now: number): boolean {
    const id = bytes.readInt32BE(at + At.BODY);
    return this.scene.ledger.delivered(id, bytes.readInt32BE(at + At.BODY_LENGTH), this.topic, this.kind, now);
  }

  /** Repeats a request while the broker is busy. */
  protected settle(code: number, fields: string): void {
    this.scene.settling++;
    this.caller.ask(code, fields, (answer) => {
      this.scene.settling--;
      if (answer.code === ResponseCode.SYSTEM_BUSY) this.settle(code, fields);
      else answer.check();
    });
  }
}

class PullingGroup extends Group {
  protected start(): void {
    for (let queueId = 0; queueId < QUEUES; queueId++) this.#follow(this.topic, queueId);
    this.#follow(`%RETRY%${this.name}`, 0);
  }

  #follow(topic: string, queueId: number): void {
    const place = this.scene.placeOf(this.name, topic, queueId);
    const pulled = ({ bytes, bodyStart, end }: Answer, next: number): void => {
      const now = performance.now();
      for (let at = bodyStart; at < end; at += bytes.readInt32BE(at)) {
        if (!this.consume(bytes, at, now)) this.#sendBack(bytes, at);
      }
      place.offset = next;
      this.pull(topic, queueId, next, pulled);
    };
    this.pull(topic, queueId, place.offset, pulled);
  }

  #sendBack(bytes: Buffer, at: number): void {
    const fields = `"maxReconsumeTimes":"16","offset":"${bytes.readUIntBE(at + At.PHYSICAL_OFFSET, 6)}",\
"bname":"${this.scene.brokerName}","delayLevel":"1","originTopic":"${this.topic}",\
"originMsgId":"${uniqueKey(bytes.readInt32BE(at + At.BODY))}","unitMode":"false","group":"${this.name}"`;
    this.settle(RequestCode.CONSUMER_SEND_MSG_BACK, fields);
  }
}

class PoppingGroup extends Group {
  protected start(): void {
    const fields = `"pollTime":"${POLL_MS}","invisibleTime":"${INVISIBLE_MS}","queueId":"-1","bornTime":"${Date.now()}",\
"maxMsgNums":"32","bname":"${this.scene.brokerName}","topic":"${this.topic}","expType":"TAG","exp":"*",\
"consumerGroup":"${this.name}","initMode":"0","order":"false"`;
    this.caller.ask(RequestCode.POP_MESSAGE, fields, (answer) => {
      this.start();
      if (!NO_MESSAGES.has(answer.code)) this.#popped(answer);
    });
  }

  #popped(answer: Answer): void {
    answer.check();
    const { bytes, bodyStart, end } = answer;
    const now = performance.now();
    for (let at = bodyStart; at < end; at += bytes.readInt32BE(at)) {
      const fields = this.#receiptOf(answer, at);
      if (this.consume(bytes, at, now)) this.settle(RequestCode.ACK_MESSAGE, fields);
      else setTimeout(() => this.#fail(fields), FAILING_HANDLER_MS);
    }
  }

  #fail(receipt: string): void {
    this.settle(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, `"invisibleTime":"${RETRY_MS}",${receipt}`);
    this.caller.flush();
  }

  /** A message from the retry topic brings its handle as a property. That of any other is built from the answer. */
  #receiptOf(answer: Answer, at: number): string {
    const { bytes } = answer;
    const { brokerName } = this.scene;
    const queueId = bytes.readInt32BE(at + At.QUEUE_ID);
    const offset = bytes.readUIntBE(at + At.QUEUE_OFFSET, 6);
    const bodyEnd = at + At.BODY + bytes.readInt32BE(at + At.BODY_LENGTH);
    let handle = between(bytes.toString('latin1', bodyEnd, at + bytes.readInt32BE(at)), POP_CK, '\u0002');
    const topic = handle === undefined ? this.topic : `%RETRY%${this.name}_${this.topic}`;
    if (handle === undefined) {
      const first = between(`;${answer.field('startOffsetInfo')}`, `;0 ${queueId} `, ';');
      handle = `${first} ${answer.field('popTime')} ${INVISIBLE_MS} ${answer.field('reviveQid')} 0 ${brokerName} ${queueId} ${offset}`;
    }
    return `"queueId":"${queueId}","offset":"${offset}","bname":"${brokerName}","topic":"${topic}",\
"consumerGroup":"${this.name}","extraInfo":"${handle}"`;
  }
}

function between(text: string, before: string, after: string): string | undefined {
  const at = text.indexOf(before);
  if (at < 0) return undefined;
  const end = text.indexOf(after, at + before.length);
  return text.slice(at + before.length, end < 0 ? undefined : end);
}

/** A further group of the busiest topic. It reads old messages, and checks that their offsets have no gap. */
export class LateGroup extends Group {
  /** Counts the messages since `rewind`. */
  read = 0;
  #idle: Array<{ queueId: number; offset: number }> = [];

  constructor(scene: Scene) {
    super(scene, TOPICS[0]!, Kind.PULL, LATE_GROUP);
  }

  protected start(): void {
    this.rewind(0);
  }

  /** Returns by how many messages it is now behind, which is less than `count` if the topic has fewer. */
  rewind(count: number): number {
    let behind = 0;
    this.read = 0;
    this.#idle = Array.from({ length: QUEUES }, (_, queueId) => {
      const end = this.scene.placeOf(groupOf(this.topic, Kind.PULL), this.topic, queueId).offset;
      const offset = Math.max(0, end - Math.round(count / QUEUES));
      behind += end - offset;
      return { queueId, offset };
    });
    return behind;
  }

  /** Pulls if it has read fewer than `due` messages. */
  tick(due: number): void {
    const idle = this.#idle;
    if (this.read >= due || idle.length === 0) return;
    const queue = idle.shift()!;
    this.pull(this.topic, queue.queueId, queue.offset, ({ bytes, bodyStart, end }) => {
      for (let at = bodyStart; at < end; at += bytes.readInt32BE(at)) {
        const offset = bytes.readUIntBE(at + At.QUEUE_OFFSET, 6);
        if (offset !== queue.offset) throw new Error(`the late group got offset ${offset} for ${queue.offset}`);
        queue.offset++;
        this.read++;
      }
      idle.push(queue);
    });
    this.caller.flush();
  }
}

export function liveGroups(scene: Scene): Group[] {
  return TOPICS.flatMap((topic) => [
    new PullingGroup(scene, topic, Kind.PULL),
    new PullingGroup(scene, topic, Kind.FILTER),
    new PoppingGroup(scene, topic, Kind.POP),
  ]);
}
