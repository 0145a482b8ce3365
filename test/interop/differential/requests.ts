// Draws random low-level requests for the differential test, and says which parts of each answer are compared. Parts that
// differ between any two brokers, such as addresses, times and the wording of remarks, are left out.

import type { Random } from '../../../src/common/index.ts';
import { decodeMessages, encodeBatch, SysFlag } from '../../../src/message/index.ts';
import { parseJson, type RequestCode } from '../../../src/remoting/index.ts';
import type { Answer } from '../probe.ts';

type Fields = Record<string, string | number | boolean>;

export interface Step {
  readonly name: keyof typeof RequestCode;
  readonly fields: Fields;
  readonly body?: Buffer;
  /** A success may store messages in this queue. Its end afterwards is compared too. */
  readonly storesIn?: Fields;
  /** The number of messages that a success stores there in RocketMQ. */
  readonly stores?: number;
  /** Set if the step ends a transaction that an earlier one may have ended. */
  readonly isRepeat?: boolean;
  /** The step that this one ends or acknowledges. Each broker gets the fields that its own answer to that yields. */
  readonly follows?: { readonly step: Step; fields(answer: Answer): Fields };
  /** Returns what is compared besides the response code. */
  facts?(answer: Answer): unknown;
}

const TAGS = ['paid', 'shipped'];
const KEYS = ['k1', 'k2', 'k3'];
/** Topics get up to this many queues, and requests also name the next one. */
const MAX_QUEUES = 2;
const PULL_COMMITS = 1;
const PULL_HAS_SUBSCRIPTION = 4;
const HOUR_MS = 3_600_000;
const FAR_FUTURE = 4_000_000_000_000;

const fieldsNamed =
  (...names: string[]) =>
  ({ fields }: Answer): unknown =>
    Object.fromEntries(names.map((name) => [name, fields[name]]));

const jsonOf = ({ body }: Answer): Record<string, unknown> => (body.length === 0 ? {} : (parseJson(body) as never));

const messagesOf = ({ body }: Answer): string[] =>
  decodeMessages(body).map(({ queueId, queueOffset, body }) => `${queueId}:${queueOffset} ${Buffer.from(body)}`);

export class Requests {
  readonly #random: Random;
  readonly #prefix: string;
  #serial = 0;
  /** The half messages that a step has tried to end, and the others. */
  readonly #ended: Step[] = [];
  readonly #open: Step[] = [];
  readonly #popped: Array<{ readonly step: Step; readonly offset: number }> = [];

  /** All names begin with `prefix`, so that many sequences can use the same brokers. */
  constructor(random: Random, prefix: string) {
    this.#random = random;
    this.#prefix = prefix;
  }

  /** The first topic exists from the start, and the second only once a step has created it. */
  first(): Step {
    return this.#updateTopic(`${this.#prefix}A`, MAX_QUEUES, 6);
  }

  /** Takes note of a success, so that later steps can refer to it. */
  succeeded(step: Step, { body }: Answer): void {
    if (step.name === 'POP_MESSAGE') {
      for (const { queueOffset } of decodeMessages(body)) this.#popped.push({ step, offset: queueOffset });
    }
    if (step.fields['f'] === SysFlag.TRANSACTION_PREPARED) this.#open.push(step);
  }

  next(): Step {
    const topic = this.#prefix + this.#pick('A', 'A', 'A', 'B');
    const consumerGroup = this.#prefix + this.#pick('G', 'H');
    const queue = { topic, queueId: this.#pick(0, 0, 0, 0, 1, 1, MAX_QUEUES) };
    const offset = this.#pick(0, 1, 2, 5, 10, 1000, -1);
    const offsetFacts = fieldsNamed('offset');
    const send = (): Step => this.#send(queue);
    const pull = (): Step => this.#pull({ ...queue, consumerGroup, queueOffset: offset });
    return this.#pick<() => Step>(
      ...[send, send, send, send, pull, pull, pull],
      () => this.#sendBatch(queue),
      () => ({ name: 'GET_MAX_OFFSET', fields: queue, facts: offsetFacts }),
      () => ({ name: 'GET_MIN_OFFSET', fields: queue, facts: offsetFacts }),
      () => ({
        name: 'SEARCH_OFFSET_BY_TIMESTAMP',
        fields: { ...queue, timestamp: this.#pick(0, FAR_FUTURE), boundaryType: this.#pick('LOWER', 'UPPER') },
        facts: offsetFacts,
      }),
      () => ({
        name: 'QUERY_CONSUMER_OFFSET',
        fields: { ...queue, consumerGroup, setZeroIfNotFound: this.#pick(true, false) },
        facts: offsetFacts,
      }),
      () => ({ name: 'UPDATE_CONSUMER_OFFSET', fields: { ...queue, consumerGroup, commitOffset: offset } }),
      () => ({
        name: 'QUERY_MESSAGE',
        fields: { topic, key: this.#pick(...KEYS), maxNum: 64, beginTimestamp: 0, endTimestamp: FAR_FUTURE },
        facts: (answer) => messagesOf(answer).sort(),
      }),
      () => this.#lock(queue, consumerGroup),
      ...[false, true].map((order) => () => this.#pop(queue, order)),
      ...[0, 1, 2].map(() => () => this.#acknowledge() ?? this.#pop(queue, true)),
      // The offset of a group that pops without order is committed in the background.
      () => ({
        name: 'QUERY_CONSUMER_OFFSET',
        fields: { ...queue, consumerGroup: `${this.#prefix}Ordered`, setZeroIfNotFound: false },
        facts: offsetFacts,
      }),
      () => this.#sendHalf(queue),
      () => this.#endTransaction() ?? this.#sendHalf(queue),
      () => (this.#random.int(8) === 0 ? { name: 'DELETE_TOPIC_IN_BROKER', fields: { topic } } : pull()),
      () => ({
        name: 'GET_TOPIC_CONFIG',
        fields: { topic },
        facts: (answer) => ['readQueueNums', 'writeQueueNums', 'perm'].map((name) => jsonOf(answer)[name]),
      }),
      () => this.#updateTopic(topic, this.#pick(1, MAX_QUEUES, MAX_QUEUES), this.#pick(6, 6, 6, 6, 4, 2)),
      () => {
        const group = { groupName: consumerGroup, consumeEnable: this.#pick(true, true, true, false) };
        return { name: 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', fields: {}, body: Buffer.from(JSON.stringify(group)) };
      },
    )();
  }

  #pick<T>(...values: T[]): T {
    return values[this.#random.int(values.length)]!;
  }

  #updateTopic(topic: string, queues: number, perm: number): Step {
    const usual = { defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG', topicSysFlag: 0, order: false };
    const fields = { ...usual, topic, readQueueNums: queues, writeQueueNums: queues, perm };
    return { name: 'UPDATE_AND_CREATE_TOPIC', fields };
  }

  #properties(): string {
    const id = `${this.#prefix}${++this.#serial}`;
    return `TAGS\x01${this.#pick(...TAGS)}\x02KEYS\x01${this.#pick(...KEYS)}\x02UNIQ_KEY\x01${id}\x02`;
  }

  #sendFields({ topic, queueId }: Fields, properties: string, isBatch: boolean): Fields {
    return { a: 'P', b: topic!, c: 'TBW102', d: 1, e: queueId!, f: 0, g: 1, h: 0, i: properties, j: 0, m: isBatch };
  }

  #send(queue: Fields): Step {
    const fields = this.#sendFields(queue, this.#properties(), false);
    const body = Buffer.from(`m${this.#serial}`);
    return {
      name: 'SEND_MESSAGE_V2',
      fields,
      body,
      storesIn: queue,
      stores: 1,
      facts: fieldsNamed('queueId', 'queueOffset'),
    };
  }

  #sendBatch(queue: Fields): Step {
    const members = Array.from({ length: this.#pick(1, 3) }, () => ({
      flag: 0,
      properties: Buffer.from(this.#properties()),
      body: Buffer.from(`m${this.#serial}`),
    }));
    return {
      name: 'SEND_BATCH_MESSAGE',
      fields: this.#sendFields(queue, '', true),
      body: Buffer.from(encodeBatch(members)),
      storesIn: queue,
      stores: members.length,
      facts: fieldsNamed('queueId', 'queueOffset'),
    };
  }

  #pull(place: Fields): Step {
    const wants = { subscription: this.#pick('*', '*', ...TAGS, 'none'), subVersion: 0, expressionType: 'TAG' };
    const commit = { sysFlag: PULL_HAS_SUBSCRIPTION | this.#pick(0, PULL_COMMITS), commitOffset: this.#pick(0, 1, 3) };
    const offsets = fieldsNamed('nextBeginOffset', 'minOffset', 'maxOffset');
    return {
      name: 'PULL_MESSAGE',
      fields: { ...place, ...wants, ...commit, maxMsgNums: this.#pick(1, 3, 32), suspendTimeoutMillis: 0 },
      facts: (answer) => [offsets(answer), messagesOf(answer)],
    };
  }

  #sendHalf(queue: Fields): Step {
    const properties = `${this.#properties()}TRAN_MSG\x01true\x02PGROUP\x01P\x02`;
    const fields = { ...this.#sendFields(queue, properties, false), f: SysFlag.TRANSACTION_PREPARED };
    return { name: 'SEND_MESSAGE_V2', fields, body: Buffer.from(`m${this.#serial}`), storesIn: queue };
  }

  /** Mostly ends an open transaction. Now and then it ends one again, or names the wrong group or offset. */
  #endTransaction(): Step | undefined {
    const isAny = this.#random.int(16) === 0 && this.#ended.length > 0;
    const step = isAny ? this.#pick(...this.#ended) : this.#open.shift();
    if (step === undefined) return undefined;
    if (!isAny) this.#ended.push(step);
    const fields = {
      topic: step.fields['b']!,
      producerGroup: this.#pick('P', 'P', 'P', 'P', 'P', 'Other'),
      commitOrRollback: this.#pick(
        SysFlag.TRANSACTION_COMMIT,
        SysFlag.TRANSACTION_COMMIT,
        SysFlag.TRANSACTION_ROLLBACK,
      ),
      fromTransactionCheck: this.#pick(false, false, true),
    };
    const error = this.#pick(0, 0, 0, 0, 0, 0, 0, 1);
    const placeOf = ({ fields: { msgId = '', queueOffset } }: Answer): Fields => ({
      msgId,
      commitLogOffset: Number.parseInt(msgId.slice(-16), 16),
      tranStateTableOffset: Number(queueOffset) + error,
    });
    const stores = Number(fields.commitOrRollback === SysFlag.TRANSACTION_COMMIT);
    const follows = { step, fields: placeOf };
    return { name: 'END_TRANSACTION', fields, storesIn: step.storesIn!, stores, isRepeat: isAny, follows };
  }

  /** Nothing comes back while the test runs. An ordered pop closes its queue until all of it is acknowledged. */
  #pop(queue: Fields, order: boolean): Step {
    const wants = { maxMsgNums: this.#pick(1, 3, 32), initMode: this.#pick(0, 1), exp: '*', expType: 'TAG' };
    const times = { invisibleTime: HOUR_MS, pollTime: 0, bornTime: FAR_FUTURE };
    const consumerGroup = this.#prefix + (order ? 'Ordered' : 'Pop');
    return { name: 'POP_MESSAGE', fields: { ...queue, ...wants, ...times, consumerGroup, order }, facts: messagesOf };
  }

  /** Acknowledges a popped message or changes its invisible time, also repeatedly or with a wrong offset. */
  #acknowledge(): Step | undefined {
    const at = this.#random.int(this.#popped.length || 1);
    const popped = this.#popped[at];
    if (popped === undefined) return undefined;
    const { step } = popped;
    const { consumerGroup, queueId, topic } = step.fields;
    const offset = this.#random.int(10) === 0 ? this.#pick(1000, -1) : popped.offset;
    const handleOf = ({ body, fields: { invisibleTime, popTime, reviveQid } }: Answer): Fields => {
      const start = decodeMessages(body)[0]!.queueOffset;
      return { extraInfo: [start, popTime, invisibleTime, reviveQid, 0, 'interop-broker', queueId, offset].join(' ') };
    };
    const fields = { consumerGroup: consumerGroup!, topic: topic!, queueId: queueId!, offset };
    const follows = { step, fields: handleOf };
    if (this.#random.int(4) === 0) {
      return { name: 'CHANGE_MESSAGE_INVISIBLETIME', fields: { ...fields, invisibleTime: 2 * HOUR_MS }, follows };
    }
    if (offset === popped.offset && this.#random.int(4) > 0) this.#popped.splice(at, 1);
    return { name: 'ACK_MESSAGE', fields, follows };
  }

  #lock(queue: Fields, consumerGroup: string): Step {
    const mqSet = [{ ...queue, brokerName: 'broker' }];
    const body = Buffer.from(JSON.stringify({ consumerGroup, clientId: this.#pick('one', 'two'), mqSet }));
    if (this.#random.int(3) === 0) return { name: 'UNLOCK_BATCH_MQ', fields: {}, body };
    const facts = (answer: Answer): number => (jsonOf(answer)['lockOKMQSet'] as unknown[]).length;
    return { name: 'LOCK_BATCH_MQ', fields: {}, body, facts };
  }
}
