// Every kind of client request that carries messages: valid ones, and ones that a broker refuses (no such topic, group,
// queue, permission, ...). conversation.test.ts compares our responses with Java 5.5.0's in
// test/fixtures/conversation.json (written by test/interop/record-conversation.ts).

import { until } from '../../src/common/until.test.support.ts';
import { decodeMessages, encodeBatch } from '../../src/message/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { type Fields, type Frame, jsonRequest, RESPONSE, sendFields, WirePeer } from './wire-peer.ts';

/** What was answered, without what differs from run to run. */
export interface Said {
  /** null: no answer came. */
  code: number | null;
  remark?: string;
  fields?: Record<string, string>;
  body?: unknown;
  /** Requests of the broker that came meanwhile: code, fields, body. */
  asked?: unknown[];
}

const C = RequestCode;
const QUEUES = 4;
/** Ms until a request counts as not answered. */
const SILENCE_MS = 20_000;
/** The broker's `messageDelayLevel`. No delayed message may fall due during the conversation, however slow the machine is. */
export const DELAY_LEVELS: string = Array(18).fill('1h').join(' ');

/** A property text. */
export function props(values: Readonly<Record<string, string>>): string {
  return Object.entries(values)
    .map(([name, value]) => `${name}\u0001${value}\u0002`)
    .join('');
}

/** A client with a connection of its own. */
class Speaker {
  readonly #peer: WirePeer;
  readonly #said: Map<string, Said>;
  #opaque = 1;

  constructor(peer: WirePeer, said: Map<string, Said>) {
    this.#peer = peer;
    this.#said = said;
    peer.onFrame = (frame) => {
      peer.frames.push(frame);
      if ((frame.flag & RESPONSE) === 0 && (frame.flag & 2) === 0) {
        // The broker asks: it gets an empty answer.
        peer.write(jsonRequest(0, frame.opaque, {}, undefined, RESPONSE));
      }
    };
  }

  /** Asks without keeping the answer. */
  async ask(code: number, fields: Fields, body: string | Uint8Array = ''): Promise<Frame | undefined> {
    const opaque = this.#opaque++;
    this.#peer.write(jsonRequest(code, opaque, fields, Buffer.from(body)));
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<undefined>((resolve) => {
      timer = setTimeout(() => resolve(undefined), SILENCE_MS);
    });
    const frame = await Promise.race([this.#peer.answer(opaque).catch(() => undefined), late]);
    clearTimeout(timer);
    return frame;
  }

  /** Asks and keeps the answer under `name`. */
  async say(name: string, code: number, fields: Fields, body: string | Uint8Array = ''): Promise<Frame | undefined> {
    const frame = await this.ask(code, fields, body);
    if (this.#said.has(name)) throw new Error(`said twice: ${name}`);
    this.#said.set(name, frame === undefined ? { code: null } : plain(frame, code));
    return frame;
  }

  /** Keeps what the broker has asked this client since the last time. */
  async heard(name: string, enough: number): Promise<void> {
    const { frames } = this.#peer;
    const asked = (): Frame[] => frames.filter((frame) => (frame.flag & RESPONSE) === 0);
    await until(() => asked().length >= enough, { what: name, everyMs: 10 });
    this.#said.set(name, { code: 0, asked: asked().map((frame) => plain(frame, frame.code)) });
    frames.length = 0;
  }

  close(): Promise<void> {
    return this.#peer.close();
  }
}

const MESSAGES = new Set<number>([
  C.PULL_MESSAGE,
  C.LITE_PULL_MESSAGE,
  C.POP_MESSAGE,
  C.PEEK_MESSAGE,
  C.QUERY_MESSAGE,
  C.VIEW_MESSAGE_BY_ID,
  C.CONSUME_MESSAGE_DIRECTLY,
  C.CHECK_TRANSACTION_STATE,
]);

/** Positions in the log: how much lies before them is a matter of moments. */
const PLACES = new Set(['indexLastUpdatePhyoffset', 'commitLogOffset']);

function plain(frame: Frame, code: number): Said {
  const said: Said = { code: frame.code };
  const remark = timeless((frame.remark ?? '').trim().split('\n', 1)[0]!);
  if (remark !== '') said.remark = remark;
  const fields = Object.entries(frame.ext)
    .filter(([name]) => !PLACES.has(name))
    .map(([name, value]) => [name, name === 'invisibleTime' ? inSeconds(value) : timeless(value)] as const);
  if (fields.length > 0) said.fields = Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1)));
  if (frame.body.length > 0) said.body = MESSAGES.has(code) ? messagesOf(frame.body) : jsonOf(frame.body);
  return said;
}

/** What is left of a time that is counted from the moment of a pop. */
function inSeconds(text: string): string {
  return String(1_000 * Math.floor(Number(text) / 1_000));
}

/** Without times, ids and ports. */
function timeless(text: string): string {
  const handle = Buffer.from(text, 'base64url').toString('latin1');
  if (handle.startsWith('v1 ')) return `handle ${timeless(handle)}`;
  return text
    .replaceAll(/\b[0-9A-F]{32}\b/g, 'ID')
    .replaceAll(/\/?127\.0\.0\.1(:\d+)?/g, 'HOST')
    .replaceAll(/\b1[789]\d{11}\b/g, 'TIME');
}

function messagesOf(body: Uint8Array): unknown {
  return decodeMessages(body).map((m) => ({
    at: `${m.topic} ${m.queueId} ${m.queueOffset}`,
    flags: `${m.flag} ${m.sysFlag} ${m.reconsumeTimes}`,
    body: Buffer.from(m.body).toString('latin1').slice(0, 40),
    properties: Object.fromEntries([...m.properties].map(([k, v]) => [k, timeless(v)]).sort()),
  }));
}

function jsonOf(body: Buffer): unknown {
  const text = timeless(body.toString('utf8'));
  try {
    return sorted(JSON.parse(text.replaceAll(/([{,])\s*(\d+)\s*:/g, '$1"$2":').replaceAll(/:\s*TIME\b/g, ':"TIME"')));
  } catch {
    // Java's map of objects to numbers, in any order.
    return (text.match(/\{[^{}]*\}:-?\d+/g) ?? [text]).sort();
  }
}

/** Lists of what Java keeps in sets come in any order. */
function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted).sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
  if (value === null || typeof value !== 'object') return value;
  return Object.fromEntries(
    Object.entries(value)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([k, v]) => [k, sorted(v)]),
  );
}

/** Says it all to a broker whose store is empty. */
export async function converse(address: string): Promise<Map<string, Said>> {
  const said = new Map<string, Said>();
  const a = new Speaker(await WirePeer.open(address), said);
  const b = new Speaker(await WirePeer.open(address), said);
  await prepare(a);
  await sends(a);
  await batches(a);
  await pulls(a);
  await offsets(a);
  await sendBacks(a);
  await pops(a);
  await groups(a, b);
  await locks(a);
  await transactions(a);
  await recalls(a);
  await toClients(a, b);
  await faults(a);
  await settings(a);
  await a.close();
  await b.close();
  return said;
}

function topic(name: string, changes: Fields = {}): Fields {
  return {
    topic: name,
    defaultTopic: 'TBW102',
    readQueueNums: QUEUES,
    writeQueueNums: QUEUES,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false,
    ...changes,
  };
}

async function prepare(a: Speaker): Promise<void> {
  for (const name of ['T', 'Seen', 'Popped', 'Back', 'Later']) await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic(name));
  await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic('ReadOnly', { perm: 4 }));
  await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic('WriteOnly', { perm: 2 }));
  await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic('Wide', { readQueueNums: 2, writeQueueNums: 6 }));
  await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic('Multi', { topicFilterType: 'MULTI_TAG' }));
  const group = (name: string, more = ''): Promise<unknown> =>
    a.ask(C.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, `{"groupName":"${name}"${more}}`);
  await group('G');
  await group('Off', ',"consumeEnable":false');
  await group('NoBroadcast', ',"consumeBroadcastEnable":false');
  await group('NoRetry', ',"retryQueueNums":0');
  await group('Two', ',"retryMaxTimes":2');
}

async function sends(a: Speaker): Promise<void> {
  const send = (name: string, fields: Fields, body = 'x', code: number = C.SEND_MESSAGE_V2): Promise<unknown> =>
    a.say(`send ${name}`, code, fields, body);
  const to = (name: string, changes: Fields = {}): Fields => sendFields(name, { ...changes });
  await send('sound', to('T', { i: props({ KEYS: 'k1 k2', TAGS: 'A', own: 'v' }) }));
  await send('without properties', to('T', { i: undefined }));
  await send('odd properties', to('T', { i: 'a\u0001b\u0002\u0001x\u0002c\u0001\u0002d\u0001e' }));
  await send('to a queue that is not', to('T', { e: '4' }));
  await send('beyond the read queues', to('Wide', { e: '5' }));
  await send('beyond all queues', to('Wide', { e: '6' }));
  for (const name of [
    '',
    'a b',
    'x'.repeat(127),
    'x'.repeat(128),
    'TBW102',
    'SCHEDULE_TOPIC_XXXX',
    'BenchmarkTest',
    'RMQ_SYS_TRANS_HALF_TOPIC',
    'RMQ_SYS_TRANS_OP_HALF_TOPIC',
    'TRANS_CHECK_MAX_TIME_TOPIC',
    'SELF_TEST_TOPIC',
    'OFFSET_MOVED_EVENT',
    'rmq_sys_own',
    'rmq_sys_wheel_timer',
    'interop-broker',
    'InteropCluster',
    '%DLQ%G',
    '%RETRY%',
    'ü',
  ]) {
    await send(`to topic "${name.length > 40 ? name.length : name}"`, to(name));
  }
  await send('with a default topic that is not', to('New1', { c: 'None' }));
  await send('with a default topic that is no default', to('New2', { c: 'T' }));
  await send('to a new topic with many queues', to('New3', { d: '64' }));
  await send('to a new topic with no queues', to('New4', { d: '0' }));
  await send('to a read-only topic', to('ReadOnly'));
  await send('to a write-only topic', to('WriteOnly'));
  await send('long properties', to('T', { i: props({ p: 'y'.repeat(32_760) }) }));
  await send('too long properties', to('T', { i: props({ p: 'y'.repeat(32_800) }) }));
  await send('too long a body', to('T'), 'z'.repeat(4 * 1024 * 1024 + 1));
  for (const DELAY of ['0', '1', '19', '-1', '']) await send(`delay ${DELAY}`, to('Later', { i: props({ DELAY }) }));
  await send('timer sound', to('Later', { i: props({ TIMER_DELAY_SEC: '60', UNIQ_KEY: 'A'.repeat(32) }) }));
  await send('timer in ms', to('Later', { i: props({ TIMER_DELAY_MS: '60000' }) }));
  await send('timer in the past', to('Later', { i: props({ TIMER_DELIVER_MS: '1700000000000' }) }));
  await send('timer too far', to('Later', { i: props({ TIMER_DELAY_SEC: '259300' }) }));
  await send('timer no number', to('Later', { i: props({ TIMER_DELAY_SEC: 'x' }) }));
  await send('timer and delay', to('Later', { i: props({ TIMER_DELAY_SEC: '60', DELAY: '1' }) }));
  await send('timer of 0', to('Later', { i: props({ TIMER_DELAY_SEC: '0' }) }));
  await send('priority', to('T', { i: props({ _SYS_MSG_PRIORITY_: '2' }) }));
  await send('priority too high', to('T', { i: props({ _SYS_MSG_PRIORITY_: '9' }) }));
  await send('priority and key', to('T', { i: props({ _SYS_MSG_PRIORITY_: '2', __SHARDINGKEY: 's' }) }));
  await send('priority no number', to('T', { i: props({ _SYS_MSG_PRIORITY_: 'x' }) }));
  await send('retry of an unknown group', to('%RETRY%Unknown'));
  await send('retry', to('%RETRY%G', { j: '1', i: props({ DELAY: '1', RETRY_TOPIC: 'T' }) }));
  await send('retry too often', to('%RETRY%G', { j: '17', i: props({ DELAY: '3' }) }));
  await send('retry as often as may be', to('%RETRY%G', { j: '16' }));
  await send('retry with its own limit', to('%RETRY%G', { j: '3', l: '2' }));
  await send(
    'by the long names',
    {
      producerGroup: 'P',
      topic: 'T',
      defaultTopic: 'TBW102',
      defaultTopicQueueNums: 4,
      queueId: 1,
      sysFlag: 0,
      bornTimestamp: 1700000000000,
      flag: 7,
      properties: props({ TAGS: 'B' }),
      reconsumeTimes: 0,
      unitMode: false,
      batch: false,
    },
    'long',
    C.SEND_MESSAGE,
  );
  await send('many tags', to('Multi', { i: props({ TAGS: 'A||B' }) }));
  await send(
    'reply to nobody',
    to('R', { i: props({ REPLY_TO_CLIENT: 'nobody', CORRELATION_ID: '1' }) }),
    'x',
    C.SEND_REPLY_MESSAGE_V2,
  );
  await send('reply without a client', to('R', { i: props({ CORRELATION_ID: '1' }) }), 'x', C.SEND_REPLY_MESSAGE_V2);
}

async function batches(a: Speaker): Promise<void> {
  const members = (...texts: string[]): Uint8Array =>
    encodeBatch(texts.map((text, i) => ({ flag: i, body: Buffer.from(`b${i}`), properties: Buffer.from(text) })));
  const send = (name: string, fields: Fields, body: Uint8Array): Promise<unknown> =>
    a.say(`batch ${name}`, C.SEND_BATCH_MESSAGE, { ...fields }, body);
  const own = props({ TAGS: 'A', KEYS: 'bk' });
  await send(
    'sound',
    sendFields('Seen', { m: 'true', i: props({ UNIQ_KEY: 'B'.repeat(32), WAIT: 'true' }) }),
    members(own, own),
  );
  await send('without properties', sendFields('Seen', { m: 'true' }), members('', ''));
  await send('delayed', sendFields('Seen', { m: 'true', i: props({ DELAY: '1' }) }), members(own));
  await send('to a retry topic', sendFields('%RETRY%G', { m: 'true' }), members(own));
  await send('to a queue that is not', sendFields('Seen', { m: 'true', e: '9' }), members(own));
  await send('not marked as one', sendFields('Back'), members(own));
}

const PULL = {
  consumerGroup: 'G',
  topic: 'Seen',
  queueId: 0,
  queueOffset: 0,
  maxMsgNums: 32,
  sysFlag: 4,
  commitOffset: 0,
  suspendTimeoutMillis: 0,
  subscription: '*',
  subVersion: 0,
  expressionType: 'TAG',
};

async function pulls(a: Speaker): Promise<void> {
  const pull = (name: string, changes: Fields, code: number = C.PULL_MESSAGE): Promise<unknown> =>
    a.say(`pull ${name}`, code, { ...PULL, ...changes });
  await pull('all', {});
  await pull('by a lite consumer', {}, C.LITE_PULL_MESSAGE);
  await pull('one', { maxMsgNums: 1 });
  await pull('none', { maxMsgNums: 0 });
  await pull('fewer than none', { maxMsgNums: -1 });
  await pull('at the end', { queueOffset: 4 });
  await pull('behind the end', { queueOffset: 5 });
  await pull('far behind the end', { queueOffset: 500 });
  await pull('before the beginning', { queueOffset: -1 });
  await pull('an empty queue', { queueId: 3 });
  await pull('an empty queue elsewhere', { queueId: 3, queueOffset: 7 });
  await pull('a queue that is not', { queueId: 4 });
  await pull('a queue below 0', { queueId: -1 });
  await pull('a topic that is not', { topic: 'None' });
  await pull('a write-only topic', { topic: 'WriteOnly' });
  await pull('a read-only topic', { topic: 'ReadOnly' });
  await pull('by a group that may not', { consumerGroup: 'Off' });
  await pull('by a new group', { consumerGroup: 'NewPuller' });
  await pull('by a group with a strange name', { consumerGroup: 'a b' });
  await pull('by another tag', { subscription: 'Z' });
  await pull('by tags', { subscription: 'A || Z' });
  await pull('by an empty expression', { subscription: '' });
  await pull('by bars alone', { subscription: '||' });
  await pull('by SQL', { subscription: "a = 'b'", expressionType: 'SQL92' });
  await pull('by nonsense', { subscription: 'a', expressionType: 'NONE' });
  await pull('without a subscription', { sysFlag: 0 });
  await pull('many tags', { topic: 'Multi', subscription: 'B' });
  await pull('few bytes', { maxMsgBytes: 10 });
  await pull('plain sends', { topic: 'T' });
  await pull('the sends to queue 1', { topic: 'T', queueId: 1 });
  await pull('the sends to queue 2', { topic: 'T', queueId: 2 });
  await pull('the retries', { topic: '%RETRY%G' });
  await pull('the dead letters', { topic: '%DLQ%G' });
  await pull('the batch that was not marked', { topic: 'Back' });
  await pull('and commits', { sysFlag: 5, commitOffset: 3, consumerGroup: 'Committer' });
  await a.say('offset that a pull committed', C.QUERY_CONSUMER_OFFSET, {
    consumerGroup: 'Committer',
    topic: 'Seen',
    queueId: 0,
  });
}

async function offsets(a: Speaker): Promise<void> {
  const query = (name: string, fields: Fields): Promise<unknown> =>
    a.say(`query offset ${name}`, C.QUERY_CONSUMER_OFFSET, {
      consumerGroup: 'G',
      topic: 'Seen',
      queueId: 1,
      ...fields,
    });
  const update = (name: string, fields: Fields): Promise<unknown> =>
    a.say(`update offset ${name}`, C.UPDATE_CONSUMER_OFFSET, {
      consumerGroup: 'G',
      topic: 'Seen',
      queueId: 0,
      commitOffset: 2,
      ...fields,
    });
  await query('of nobody', { consumerGroup: 'Nobody' });
  await query('of nobody in an old queue', { queueId: 0 });
  await query('of nobody, not 0', { queueId: 0, setZeroIfNotFound: false });
  await query('of a topic that is not', { topic: 'None' });
  await query('of a queue that is not', { queueId: 9 });
  await update('sound', {});
  await query('after the update', { queueId: 0 });
  await update('back', { commitOffset: 1 });
  await query('after going back', { queueId: 0 });
  await update('far beyond', { commitOffset: 900 });
  await query('far beyond', { queueId: 0 });
  await update('below 0', { commitOffset: -1 });
  await query('below 0', { queueId: 0 });
  await update('of a queue that is not', { queueId: 9 });
  await update('of a group that is not', { consumerGroup: 'Nobody2' });
  await update('of a topic that is not', { topic: 'None' });
  for (const [name, code] of [
    ['max', C.GET_MAX_OFFSET],
    ['min', C.GET_MIN_OFFSET],
    ['earliest', C.GET_EARLIEST_MSG_STORETIME],
  ] as const) {
    await a.say(`${name} offset`, code, { topic: 'Seen', queueId: 0 });
    await a.say(`${name} offset of an empty queue`, code, { topic: 'Seen', queueId: 3 });
    await a.say(`${name} offset of a queue that is not`, code, { topic: 'Seen', queueId: 9 });
    await a.say(`${name} offset of a queue below 0`, code, { topic: 'Seen', queueId: -1 });
    await a.say(`${name} offset of a topic that is not`, code, { topic: 'None', queueId: 0 });
  }
  for (const [name, timestamp] of [
    ['at 0', 0],
    ['below 0', -1],
    ['far ahead', 4_000_000_000_000],
  ] as const) {
    for (const boundaryType of ['', 'lower', 'UPPER', 'odd']) {
      await a.say(`offset by time ${name} "${boundaryType}"`, C.SEARCH_OFFSET_BY_TIMESTAMP, {
        topic: 'Seen',
        queueId: 0,
        timestamp,
        ...(boundaryType === '' ? {} : { boundaryType }),
      });
    }
  }
  await a.say('offset by time of an empty queue', C.SEARCH_OFFSET_BY_TIMESTAMP, {
    topic: 'Seen',
    queueId: 3,
    timestamp: 1,
  });
  await a.say('offset by time of a topic that is not', C.SEARCH_OFFSET_BY_TIMESTAMP, {
    topic: 'None',
    queueId: 0,
    timestamp: 1,
  });
}

async function sendBacks(a: Speaker): Promise<void> {
  const sent = await a.ask(
    C.SEND_MESSAGE_V2,
    sendFields('Back', { e: '1', i: props({ TAGS: 'A', KEYS: 'dead' }) }),
    'failed',
  );
  const offset = Number.parseInt(sent!.ext['msgId']!.slice(16), 16);
  const back = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`give back ${name}`, C.CONSUMER_SEND_MSG_BACK, {
      offset,
      group: 'G',
      delayLevel: 0,
      originMsgId: 'm',
      originTopic: 'Back',
      unitMode: false,
      maxReconsumeTimes: 16,
      ...changes,
    });
  await back('sound', {});
  await back('of a group without retries', { group: 'NoRetry' });
  await back('of a new group', { group: 'NewBack' });
  await back('of a group that may not consume', { group: 'Off' });
  await back('what is not there', { offset: 7 });
  await back('beyond the log', { offset: 999_999_999 });
  await back('below 0', { offset: -1 });
  await back('to the dead letters', { delayLevel: -1, group: 'Two' });
  await back('more often than may be', { maxReconsumeTimes: 0, group: 'Two' });
  await back('without a limit', { maxReconsumeTimes: undefined, group: 'Two' });
  await a.say('pull dead letters', C.PULL_MESSAGE, { ...PULL, topic: '%DLQ%Two' });
  await a.say('query dead letters by key', C.QUERY_MESSAGE, {
    topic: '%DLQ%Two',
    key: 'dead',
    maxNum: 8,
    beginTimestamp: 0,
    endTimestamp: 9_000_000_000_000,
  });
  await a.say('query by a key that is none', C.QUERY_MESSAGE, {
    topic: 'Back',
    key: 'none',
    maxNum: 8,
    beginTimestamp: 0,
    endTimestamp: 9_000_000_000_000,
  });
  await a.say('query without a place for any', C.QUERY_MESSAGE, {
    topic: 'Back',
    key: 'dead',
    maxNum: 0,
    beginTimestamp: 0,
    endTimestamp: 9_000_000_000_000,
  });
  await a.say('query by its second key', C.QUERY_MESSAGE, {
    topic: 'T',
    key: 'k2',
    maxNum: 8,
    beginTimestamp: 0,
    endTimestamp: 9_000_000_000_000,
  });
  await a.say('view a message', C.VIEW_MESSAGE_BY_ID, { offset });
}

async function pops(a: Speaker): Promise<void> {
  for (let i = 0; i < 4; i++) {
    await a.ask(C.SEND_MESSAGE_V2, sendFields('Popped', { e: '0', i: props({ TAGS: 'A' }) }), `p${i}`);
  }
  const POP = {
    consumerGroup: 'G',
    topic: 'Popped',
    queueId: 0,
    maxMsgNums: 1,
    invisibleTime: 60_000,
    pollTime: 0,
    initMode: 0,
    expType: 'TAG',
    exp: '*',
    order: false,
  };
  const pop = (name: string, changes: Fields): Promise<Frame | undefined> =>
    a.say(`pop ${name}`, C.POP_MESSAGE, { ...POP, bornTime: Date.now(), ...changes });
  const peek = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`peek ${name}`, C.PEEK_MESSAGE, {
      consumerGroup: 'G',
      topic: 'Popped',
      queueId: 0,
      maxMsgNums: 32,
      ...changes,
    });
  await peek('first', {});
  await peek('one', { maxMsgNums: 1 });
  await peek('all queues', { queueId: -1 });
  await peek('by a new group', { consumerGroup: 'NewPeeker' });
  await peek('a queue that is not', { queueId: 4 });
  await peek('a topic that is not', { topic: 'None' });
  await peek('by a group that may not', { consumerGroup: 'Off' });
  await peek('a write-only topic', { topic: 'WriteOnly' });
  const first = await pop('one', {});
  await pop('too many', { maxMsgNums: 33 });
  await pop('a topic that is not', { topic: 'None' });
  await pop('a write-only topic', { topic: 'WriteOnly' });
  await pop('a queue that is not', { queueId: 4 });
  await pop('by a group that may not', { consumerGroup: 'Off' });
  await pop('too late', { bornTime: 1700000000000 });
  await pop('an empty queue', { queueId: 2 });
  await pop('by an expression that is none', { expType: 'SQL92', exp: 'a >' });
  await pop('by a new group from the end', { consumerGroup: 'NewPopper', initMode: 1 });
  await pop('in order', { consumerGroup: 'Orderly', order: true, maxMsgNums: 2 });
  await pop('in order, while others are out', { consumerGroup: 'Orderly', order: true });
  await peek('after a pop', {});
  const handle = handleOf(first);
  const ack = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`ack ${name}`, C.ACK_MESSAGE, {
      consumerGroup: 'G',
      topic: 'Popped',
      queueId: 0,
      extraInfo: handle,
      offset: 0,
      ...changes,
    });
  const change = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`change time ${name}`, C.CHANGE_MESSAGE_INVISIBLETIME, {
      consumerGroup: 'G',
      topic: 'Popped',
      queueId: 0,
      extraInfo: handle,
      offset: 0,
      invisibleTime: 30_000,
      ...changes,
    });
  await change('of a topic that is not', { topic: 'None' });
  await change('of a queue that is not', { queueId: 4 });
  await change('beyond the end', { offset: 4 });
  await change('sound', {});
  await ack('of a topic that is not', { topic: 'None' });
  await ack('of a queue that is not', { queueId: 4 });
  await ack('beyond the end', { offset: 5 });
  await ack('at the end', { offset: 4 });
  await ack('sound', {});
  await ack('again', {});
  const ordered = await pop('in order, of another group', { consumerGroup: 'Orderly2', order: true });
  const order = { consumerGroup: 'Orderly2', extraInfo: handleOf(ordered) };
  await change('in order', order);
  await ack('in order', order);
  await ack('in order, again', order);
  await pop('in order, the next one', { consumerGroup: 'Orderly2', order: true });
  const many = await pop('three', { consumerGroup: 'Batcher', maxMsgNums: 3 });
  const { popTime, reviveQid } = many!.ext;
  const bits = {
    b: 'Bw==',
    c: 'Batcher',
    it: 60_000,
    pt: Number(popTime),
    q: 0,
    r: '0',
    rq: Number(reviveQid),
    so: 0,
    t: 'Popped',
  };
  await a.say(
    'ack in a batch',
    C.BATCH_ACK_MESSAGE,
    {},
    JSON.stringify({ acks: [bits], brokerName: 'interop-broker' }),
  );
  await pop('behind a batch of acks', { consumerGroup: 'Batcher', maxMsgNums: 3 });
  await a.say('ack none in a batch', C.BATCH_ACK_MESSAGE, {}, '{"acks":[],"brokerName":"b"}');
  const NOTE = { consumerGroup: 'G', topic: 'Popped', queueId: 0, pollTime: 0, bornTime: 0, order: false };
  const note = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`notification ${name}`, C.NOTIFICATION, { ...NOTE, ...changes });
  await note('sound', {});
  await note('of an empty queue', { queueId: 2 });
  await note('of all queues', { queueId: -1 });
  await note('by another tag', { expType: 'TAG', exp: 'Z' });
  await note('by an empty expression', { expType: 'SQL92', exp: '' });
  await note('of a queue that is not', { queueId: 4 });
  await note('of a topic that is not', { topic: 'None' });
  await note('of a new group', { consumerGroup: 'NewNoted' });
  await note('of a group that may not', { consumerGroup: 'Off' });
  await a.say('polling info', C.POLLING_INFO, { consumerGroup: 'G', topic: 'Popped', queueId: 0 });
  await a.say('polling info of a topic that is not', C.POLLING_INFO, { consumerGroup: 'G', topic: 'None', queueId: 0 });
}

/** The receipt handle of a pop's first message. */
function handleOf(popped: Frame | undefined): string {
  const { popTime, invisibleTime, reviveQid, startOffsetInfo, msgOffsetInfo } = popped!.ext as Record<string, string>;
  const start = startOffsetInfo!.split(' ').at(-1)!;
  const offset = msgOffsetInfo!.split(' ').at(-1)!.split(',')[0];
  return `${start} ${popTime} ${invisibleTime} ${reviveQid} 0 interop-broker 0 ${offset}`;
}

function heartbeat(
  clientID: string,
  group: string,
  topics: readonly string[],
  more: Fields = {},
  data: Fields = {},
): string {
  const subscriptionDataSet = topics.map((name) => ({
    topic: name,
    subString: '*',
    tagsSet: [],
    codeSet: [],
    subVersion: 1,
    expressionType: 'TAG',
    classFilterMode: false,
  }));
  return JSON.stringify({
    clientID,
    producerDataSet: [{ groupName: 'Producers' }],
    consumerDataSet: [
      {
        groupName: group,
        consumeType: 'CONSUME_PASSIVELY',
        messageModel: 'CLUSTERING',
        consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
        unitMode: false,
        subscriptionDataSet,
        ...data,
      },
    ],
    ...more,
  });
}

async function groups(a: Speaker, b: Speaker): Promise<void> {
  const list = (name: string, consumerGroup: string): Promise<unknown> =>
    a.say(`members ${name}`, C.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup });
  await list('of nobody', 'Nobody');
  await a.say('heartbeat', C.HEART_BEAT, {}, heartbeat('a', 'Live', ['Seen', '%RETRY%Live']));
  await a.heard('after its first heartbeat', 1);
  await b.say('heartbeat of another', C.HEART_BEAT, {}, heartbeat('b', 'Live', ['Seen', '%RETRY%Live']));
  await b.heard('the other, after its first heartbeat', 1);
  await a.heard('after the heartbeat of another', 1);
  await list('of a group', 'Live');
  await a.say(
    'heartbeat with a fingerprint',
    C.HEART_BEAT,
    {},
    heartbeat('a', 'Live', ['Seen', '%RETRY%Live'], { heartbeatFingerprint: 5 }),
  );
  await a.say(
    'heartbeat with the same fingerprint',
    C.HEART_BEAT,
    {},
    heartbeat('a', 'Live', [], { heartbeatFingerprint: 5, withoutSub: true }),
  );
  await a.say(
    'heartbeat with another fingerprint',
    C.HEART_BEAT,
    {},
    heartbeat('a', 'Live', [], { heartbeatFingerprint: 6, withoutSub: true }),
  );
  const pull = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`pull of a group ${name}`, C.PULL_MESSAGE, {
      ...PULL,
      consumerGroup: 'Live',
      sysFlag: 0,
      subVersion: 1,
      subscription: undefined,
      maxMsgNums: 1,
      ...changes,
    });
  await pull('sound', {});
  await pull('by a newer subscription', { subVersion: 2 });
  await pull('what it has not subscribed to', { topic: 'T' });
  await b.say(
    'heartbeat of a broadcaster',
    C.HEART_BEAT,
    {},
    heartbeat('b', 'NoBroadcast', ['Seen'], {}, { messageModel: 'BROADCASTING' }),
  );
  await pull('that may not broadcast', { consumerGroup: 'NoBroadcast' });
  await a.say(
    'check of tags',
    C.CHECK_CLIENT_CONFIG,
    {},
    '{"clientId":"a","group":"G","subscriptionData":{"topic":"T","subString":"A","expressionType":"TAG"}}',
  );
  await a.say(
    'check of SQL',
    C.CHECK_CLIENT_CONFIG,
    {},
    '{"clientId":"a","group":"G","subscriptionData":{"topic":"T","subString":"a > 1","expressionType":"SQL92"}}',
  );
  const assign = (name: string, changes: Fields): Promise<unknown> =>
    a.say(
      `assignment ${name}`,
      C.QUERY_ASSIGNMENT,
      {},
      JSON.stringify({
        topic: 'Seen',
        consumerGroup: 'Live',
        clientId: 'a',
        strategyName: 'AVG',
        messageModel: 'CLUSTERING',
        ...changes,
      }),
    );
  await assign('sound', {});
  await assign('by turns', { strategyName: 'AVG_BY_CIRCLE' });
  await assign('by a strategy that is none', { strategyName: 'odd' });
  await assign('of a broadcaster', { messageModel: 'BROADCASTING' });
  // Test brokers make topics of plain names as soon as somebody asks where they are.
  await assign('of a topic that is not', { topic: 'No|ne' });
  await assign('of a group that is not', { consumerGroup: 'Nobody' });
  await assign('of a client that is not', { clientId: 'nobody' });
  await b.say('farewell', C.UNREGISTER_CLIENT, { clientID: 'b', consumerGroup: 'Live' });
  await list('after a farewell', 'Live');
  await b.say('farewell of nobody', C.UNREGISTER_CLIENT, {
    clientID: 'b',
    consumerGroup: 'Nobody',
    producerGroup: 'Nobody',
  });
}

async function locks(a: Speaker): Promise<void> {
  const queue = (queueId: number): object => ({ topic: 'Seen', brokerName: 'interop-broker', queueId });
  const ask = (name: string, code: number, clientId: string, ...queues: number[]): Promise<unknown> =>
    a.say(name, code, {}, JSON.stringify({ consumerGroup: 'Live', clientId, mqSet: queues.map(queue) }));
  await ask('lock two', C.LOCK_BATCH_MQ, 'a', 0, 1);
  await ask('lock by another', C.LOCK_BATCH_MQ, 'b', 1, 2);
  await ask('lock none', C.LOCK_BATCH_MQ, 'b');
  await ask('unlock by another', C.UNLOCK_BATCH_MQ, 'b', 0);
  await ask('unlock', C.UNLOCK_BATCH_MQ, 'a', 0, 1);
  await ask('lock what was let go', C.LOCK_BATCH_MQ, 'b', 0, 1, 9);
}

async function transactions(a: Speaker): Promise<void> {
  const half = async (group = 'Producers'): Promise<Fields> => {
    const frame = await a.ask(
      C.SEND_MESSAGE_V2,
      sendFields('T', {
        a: group,
        e: '3',
        f: '4',
        i: props({ TRAN_MSG: 'true', PGROUP: group, TAGS: 'X', UNIQ_KEY: 'C'.repeat(32) }),
      }),
      'half',
    );
    const { msgId, queueOffset, transactionId } = frame!.ext as Record<string, string>;
    return {
      producerGroup: group,
      tranStateTableOffset: queueOffset,
      commitLogOffset: Number.parseInt(msgId!.slice(16), 16),
      commitOrRollback: 8,
      fromTransactionCheck: false,
      msgId: transactionId,
      transactionId,
    };
  };
  const end = (name: string, fields: Fields): Promise<unknown> => a.say(`end ${name}`, C.END_TRANSACTION, fields);
  const first = await half();
  await end('of another group', { ...first, producerGroup: 'Other' });
  await end('at another place', { ...first, tranStateTableOffset: 77 });
  await end('of what is no half', { ...first, commitLogOffset: 3 });
  await end('by a commit', first);
  await end('by a commit again', first);
  await end('by a rollback', { ...(await half()), commitOrRollback: 12 });
  await end('by an odd word', { ...(await half()), commitOrRollback: 5 });
  await a.say('pull what was committed', C.PULL_MESSAGE, { ...PULL, topic: 'T', queueId: 3 });
}

async function recalls(a: Speaker): Promise<void> {
  const recall = (name: string, changes: Fields): Promise<unknown> =>
    a.say(`recall ${name}`, C.RECALL_MESSAGE, { producerGroup: 'P', topic: 'T', recallHandle: 'x', ...changes });
  const handle = (...parts: string[]): string => Buffer.from(parts.join(' ')).toString('base64url');
  await recall('by a handle that is none', {});
  await recall('of a topic that is not', { topic: 'None' });
  await recall('of another topic', { recallHandle: handle('v1', 'Other', 'interop-broker', '1', 'm') });
  await recall('of another broker', { recallHandle: handle('v1', 'T', 'other', '1', 'm') });
  await recall('of the past', { recallHandle: handle('v1', 'T', 'interop-broker', '1700000000001', 'm') });
  const sent = await a.ask(
    C.SEND_MESSAGE_V2,
    sendFields('T', { i: props({ TIMER_DELAY_SEC: '600', UNIQ_KEY: 'D'.repeat(32) }) }),
    'x',
  );
  await recall('sound', { recallHandle: sent?.ext['recallHandle'] });
}

async function toClients(a: Speaker, b: Speaker): Promise<void> {
  await a.ask(C.HEART_BEAT, {}, heartbeat('a', 'Told', ['Seen']));
  await a.heard('before it is told', 2);
  await b.say('ask for running info', C.GET_CONSUMER_RUNNING_INFO, {
    consumerGroup: 'Told',
    clientId: 'a',
    jstackEnable: false,
  });
  await b.say('ask for running info of nobody', C.GET_CONSUMER_RUNNING_INFO, {
    consumerGroup: 'Told',
    clientId: 'z',
    jstackEnable: false,
  });
  await a.heard('asked for running info', 1);
  await b.say('ask for its status', C.INVOKE_BROKER_TO_GET_CONSUMER_STATUS, {
    topic: 'Seen',
    group: 'Told',
    clientAddr: '',
  });
  await a.heard('asked for its status', 1);
  await b.say('reset its offsets', C.INVOKE_BROKER_TO_RESET_OFFSET, {
    topic: 'Seen',
    group: 'Told',
    timestamp: 0,
    isForce: true,
  });
  await a.heard('told to reset its offsets', 0);
  await b.say(
    'reply',
    C.SEND_REPLY_MESSAGE_V2,
    sendFields('Answers', { i: props({ REPLY_TO_CLIENT: 'a', CORRELATION_ID: '1' }) }),
    'answer',
  );
  await a.heard('given a reply', 1);
  const sent = await a.ask(C.SEND_MESSAGE_V2, sendFields('Seen', { i: props({ TAGS: 'A' }) }), 'direct');
  await b.say('consume directly', C.CONSUME_MESSAGE_DIRECTLY, {
    consumerGroup: 'Told',
    clientId: 'a',
    msgId: sent!.ext['msgId'],
    brokerName: 'interop-broker',
    topic: 'Seen',
  });
  await a.heard('told to consume', 1);
}

/** The same with settings that forbid something. */
async function settings(a: Speaker): Promise<void> {
  const set = async (lines: Readonly<Record<string, string>>): Promise<void> => {
    const body = Object.entries(lines).map(([name, value]) => `${name}=${value}\n`);
    await a.ask(C.UPDATE_BROKER_CONFIG, {}, body.join(''));
  };
  const POP = {
    queueId: 0,
    maxMsgNums: 1,
    invisibleTime: 60_000,
    pollTime: 0,
    initMode: 0,
    expType: 'TAG',
    exp: '*',
    order: false,
  };
  const all = async (how: string, consumerGroup: string, name = 'Seen'): Promise<void> => {
    await a.say(`${how}: send`, C.SEND_MESSAGE_V2, sendFields(name), 'x');
    await a.say(`${how}: send to a new topic`, C.SEND_MESSAGE_V2, sendFields(`New ${how}`.replaceAll(' ', '_')), 'x');
    await a.say(`${how}: send to the retry topic`, C.SEND_MESSAGE_V2, sendFields(`%RETRY%${consumerGroup}`), 'x');
    await a.say(`${how}: give back`, C.CONSUMER_SEND_MSG_BACK, { offset: 0, group: consumerGroup, delayLevel: 0 });
    await a.say(`${how}: pull`, C.PULL_MESSAGE, { ...PULL, consumerGroup, topic: name, maxMsgNums: 1 });
    await a.say(`${how}: pull by a lite consumer`, C.LITE_PULL_MESSAGE, {
      ...PULL,
      consumerGroup,
      topic: name,
      maxMsgNums: 1,
    });
    await a.say(`${how}: pop`, C.POP_MESSAGE, { ...POP, consumerGroup, topic: name, bornTime: Date.now() });
    await a.say(`${how}: peek`, C.PEEK_MESSAGE, { consumerGroup, topic: name, queueId: 0, maxMsgNums: 1 });
    await a.say(`${how}: notification`, C.NOTIFICATION, {
      consumerGroup,
      topic: name,
      queueId: 0,
      pollTime: 0,
      bornTime: 0,
    });
    await a.say(`${how}: heartbeat`, C.HEART_BEAT, {}, heartbeat('a', consumerGroup, [name]));
    await a.say(`${how}: members`, C.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup });
    await a.say(`${how}: update an offset`, C.UPDATE_CONSUMER_OFFSET, {
      consumerGroup,
      topic: name,
      queueId: 0,
      commitOffset: 1,
    });
    await a.say(
      `${how}: mode`,
      C.SET_MESSAGE_REQUEST_MODE,
      {},
      JSON.stringify({ topic: name, consumerGroup, mode: 'PULL', popShareQueueNum: 0 }),
    );
    await a.say(
      `${how}: half message`,
      C.SEND_MESSAGE_V2,
      sendFields(name, { f: '4', i: props({ TRAN_MSG: 'true', PGROUP: 'P' }) }),
      'x',
    );
    await a.say(`${how}: recall`, C.RECALL_MESSAGE, { producerGroup: 'P', topic: name, recallHandle: 'x' });
  };
  await set({ brokerPermission: '4' });
  await a.ask(C.UPDATE_AND_CREATE_TOPIC, topic('Ordered', { order: true }));
  await all('no writing', 'Reader');
  await all('no writing in order', 'Reader', 'Ordered');
  await set({ brokerPermission: '2' });
  await all('no reading', 'Reader2');
  await set({
    brokerPermission: '6',
    rejectTransactionMessage: 'true',
    litePullMessageEnable: 'false',
    recallMessageEnable: 'false',
  });
  await all('less is served', 'Reader3');
  await set({
    rejectTransactionMessage: 'false',
    litePullMessageEnable: 'true',
    recallMessageEnable: 'true',
    rejectPullConsumerEnable: 'true',
  });
  const actively = (group: string): string => heartbeat('a', group, ['Seen'], {}, { consumeType: 'CONSUME_ACTIVELY' });
  await a.say('no pull consumers: heartbeat', C.HEART_BEAT, {}, actively('Active'));
  await a.say('no pull consumers: members', C.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup: 'Active' });
  await a.say('no pull consumers: pull', C.PULL_MESSAGE, { ...PULL, consumerGroup: 'Active', maxMsgNums: 1 });
  await a.say('no pull consumers: pull of a push consumer', C.PULL_MESSAGE, {
    ...PULL,
    consumerGroup: 'Reader3',
    maxMsgNums: 1,
  });
  await a.say('no pull consumers: pull of a tool', C.PULL_MESSAGE, {
    ...PULL,
    consumerGroup: 'TOOLS_CONSUMER',
    maxMsgNums: 1,
  });
  await set({ rejectPullConsumerEnable: 'false', enablePropertyFilter: 'true' });
  const sql = (name: string, subscription: string): Promise<unknown> =>
    a.say(`SQL: ${name}`, C.PULL_MESSAGE, { ...PULL, topic: 'T', subscription, expressionType: 'SQL92' });
  await sql('sound', "own = 'v'");
  await sql('of tags', "TAGS = 'A'");
  await sql('nonsense', 'a >');
  await sql('empty', '');
  await a.say(
    'SQL: check',
    C.CHECK_CLIENT_CONFIG,
    {},
    '{"clientId":"a","group":"G","subscriptionData":{"topic":"T","subString":"a > 1","expressionType":"SQL92"}}',
  );
  await a.say(
    'SQL: check of nonsense',
    C.CHECK_CLIENT_CONFIG,
    {},
    '{"clientId":"a","group":"G","subscriptionData":{"topic":"T","subString":"a >","expressionType":"SQL92"}}',
  );
  await set({ enablePropertyFilter: 'false' });
  await a.ask(C.UPDATE_AND_GET_GROUP_FORBIDDEN, { group: 'Live', topic: 'Seen', readable: false });
  await a.ask(C.HEART_BEAT, {}, heartbeat('a', 'Live', ['Seen'], {}));
  await a.say('forbidden topic: pull', C.PULL_MESSAGE, {
    ...PULL,
    consumerGroup: 'Live',
    sysFlag: 0,
    subVersion: 1,
    maxMsgNums: 1,
  });
  await a.say('forbidden topic: pull with a subscription', C.PULL_MESSAGE, {
    ...PULL,
    consumerGroup: 'Live',
    maxMsgNums: 1,
  });
  // Last: RocketMQ makes no topics any more, also when it is told to again.
  await set({ autoCreateTopicEnable: 'false', autoCreateSubscriptionGroup: 'false' });
  await all('nothing is created', 'NotThere');
}

/** Several faults at once: the first one that is looked for is told. */
async function faults(a: Speaker): Promise<void> {
  const say = async (
    what: string,
    code: number,
    sound: Fields,
    wrong: readonly Fields[],
    body = 'x',
  ): Promise<void> => {
    for (const changes of wrong) {
      const names = Object.entries(changes).map(([name, value]) => `${name}=${String(value).slice(0, 12)}`);
      await a.say(`${what} with ${names.join(' ')}`, code, { ...sound, ...changes }, body);
    }
  };
  const long = props({ p: 'y'.repeat(32_800) });
  await say('send', C.SEND_MESSAGE_V2, sendFields('T'), [
    { b: 'a b', e: 9 },
    { b: 'TBW102', e: 99 },
    { e: 9, i: long },
    { b: '%RETRY%a b', i: long },
    { b: 'None2', c: 'None', e: 9 },
    { i: 'DELAY\u0001x\u0002' },
    { i: 'DELAY\u0001x\u0002KEYS\u0001k', e: 9 },
    { f: 8 },
    { f: 12 },
  ]);
  await say('pull', C.PULL_MESSAGE, { ...PULL, maxMsgNums: 1 }, [
    { consumerGroup: 'Off', topic: 'None' },
    { consumerGroup: 'Off', topic: 'WriteOnly', queueId: 9 },
    { topic: 'WriteOnly', queueId: 9 },
    { topic: 'None', subscription: '||' },
    { queueId: 9, subscription: '||' },
    { queueId: 9, sysFlag: 0 },
    { consumerGroup: 'a b', topic: 'None' },
    { expressionType: 'SQL92', subscription: 'a >' },
  ]);
  const POP = {
    consumerGroup: 'G',
    topic: 'Popped',
    queueId: 0,
    maxMsgNums: 1,
    invisibleTime: 60_000,
    pollTime: 0,
    initMode: 0,
    order: false,
  };
  await say('pop', C.POP_MESSAGE, { ...POP, bornTime: Date.now() + 60_000 }, [
    { maxMsgNums: 33, topic: 'None' },
    { bornTime: 1_700_000_000_000, maxMsgNums: 33 },
    { topic: 'None', consumerGroup: 'Off' },
    { topic: 'WriteOnly', queueId: 9 },
    { queueId: 9, consumerGroup: 'Off' },
    { consumerGroup: 'Off', exp: 'a >', expType: 'SQL92' },
    { exp: '||', expType: 'TAG' },
    { exp: 'a', expType: 'NONE' },
    { maxMsgNums: 0 },
    { invisibleTime: 0, queueId: 3 },
  ]);
  await say('peek', C.PEEK_MESSAGE, { consumerGroup: 'G', topic: 'Popped', queueId: 3, maxMsgNums: 1 }, [
    { topic: 'None', consumerGroup: 'Off' },
    { topic: 'WriteOnly', queueId: 9 },
    { queueId: 9, consumerGroup: 'Off' },
    { maxMsgNums: 0 },
  ]);
  const handle = '0 1700000000000 60000 0 0 interop-broker 0 0';
  const ACK = { consumerGroup: 'G', topic: 'Popped', queueId: 0, extraInfo: handle, offset: 0 };
  const wrongHandles = [
    { queueId: 9, offset: 99, extraInfo: 'x' },
    { offset: 99, extraInfo: 'x' },
    { offset: -1 },
    { extraInfo: 'x' },
    { extraInfo: '' },
    { extraInfo: '0 1 2' },
    { extraInfo: 'a b c d e f g h' },
    { consumerGroup: 'Nobody3' },
  ];
  await say('ack', C.ACK_MESSAGE, ACK, wrongHandles);
  await say('change time', C.CHANGE_MESSAGE_INVISIBLETIME, { ...ACK, invisibleTime: 30_000 }, wrongHandles);
  await say('give back', C.CONSUMER_SEND_MSG_BACK, { offset: 999_999_999, group: 'G', delayLevel: 0 }, [
    { group: 'NoRetry' },
    { group: 'a b' },
    { group: '' },
    { delayLevel: -1 },
  ]);
  await say(
    'update offset',
    C.UPDATE_CONSUMER_OFFSET,
    { consumerGroup: 'G', topic: 'Seen', queueId: 0, commitOffset: 0 },
    [{ consumerGroup: 'Nobody3', topic: 'None' }, { consumerGroup: 'Off' }, { queueId: -1 }],
  );
  await say('recall', C.RECALL_MESSAGE, { producerGroup: 'P', topic: 'None', recallHandle: 'x' }, [
    { producerGroup: undefined },
    { topic: 'T', recallHandle: '' },
  ]);
  await say(
    'end',
    C.END_TRANSACTION,
    {
      producerGroup: 'Other',
      tranStateTableOffset: 99,
      commitLogOffset: 999_999_999,
      commitOrRollback: 8,
      fromTransactionCheck: false,
      msgId: 'x',
      transactionId: 'x',
    },
    [{}, { commitOrRollback: 12 }, { fromTransactionCheck: true }].map((changes) => ({ topic: 'T', ...changes })),
  );
  await say(
    'notification',
    C.NOTIFICATION,
    { consumerGroup: 'G', topic: 'Popped', queueId: 0, pollTime: 0, bornTime: 0 },
    [
      { topic: 'None', consumerGroup: 'Off' },
      { queueId: 9, consumerGroup: 'Off' },
      { exp: 'a >', expType: 'SQL92' },
      { exp: 'a', expType: 'NONE' },
      { exp: '||', expType: 'TAG' },
    ],
  );
}
