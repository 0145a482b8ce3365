import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import { readWhole } from '../../../io/index.ts';
import { BrokerFixture } from '../../broker-fixture.test.support.ts';
import { TopicConfig } from '../../state/topic/topic-config.ts';
import { SendPattern } from './send-pattern.ts';
import { Sender, type SendFields } from './sender.test.support.ts';

const LOG = '/store/commitlog/00000000000000000000';

test('sends that are like earlier ones are stored and answered as if each were the first', async () => {
  const random = new SeededRandom(3);
  const hex = (count: number): string =>
    random
      .int(16 ** count)
      .toString(16)
      .toUpperCase()
      .padStart(count, '0');
  const shapes: Array<() => string> = [
    () => `TAGS\u0001Tag${random.int(3)}\u0002`,
    () => `KEYS\u0001${hex(6)}\u0002UNIQ_KEY\u00017F000001${hex(8)}\u0002WAIT\u0001true\u0002TAGS\u0001A\u0002`,
    () => `WAIT\u0001${random.int(2) === 0 ? 'true' : 'none'}\u0002KEYS\u0001${hex(6)}\u0002`,
    () => `K${random.int(3)}\u0001v\u0002KEYS\u0001${hex(3)} ${hex(3)}\u0002CLUSTER\u0001${hex(4)}\u0002`,
    () => `q\u0001"${hex(4)}"\u0002KEYS\u0001é${hex(3)}\u0002KEYS\u0001${hex(3)}\u0002`,
  ];
  const brokers: BrokerFixture[] = [];
  for (let i = 0; i < 2; i++) {
    const broker = await BrokerFixture.open({ store: { mappedFileSizeCommitLog: 1024 * 1024 } });
    broker.context.topics.load();
    brokers.push(broker);
  }
  // This one reads each header again.
  brokers[1]!.layouts = undefined;
  const senders = brokers.map((broker) => new Sender(broker));
  await Promise.all(senders.map((sender) => sender.send({ i: '' })));
  for (let i = 0; i < 600; i++) {
    const fields: SendFields = {
      b: random.int(50) === 0 ? 'U' : 'T',
      e: random.int(4),
      g: 1_795_994_000_000 + random.int(100_000),
      h: random.int(40) === 0 ? 1 : 0,
      i: shapes[Math.min(random.int(9), 4)]!(),
    };
    const [one, other] = await Promise.all(senders.map((sender) => sender.send(fields, `body ${i}`)));
    assert.deepEqual(one, other);
    assert.equal(one!.code, 0);
  }
  const [one, other] = brokers.map(({ fs }) => Buffer.from(readWhole(fs, LOG)!));
  assert.ok(one!.equals(other!));
});

test('topics share a pattern, and a retry topic still makes dead letters', async (t) => {
  const fill = t.mock.method(SendPattern.prototype, 'fill');
  const broker = await BrokerFixture.open({ store: { mappedFileSizeCommitLog: 1024 * 1024 } });
  const { topics, store } = broker.context;
  topics.load();
  const sender = new Sender(broker);
  for (let round = 0; round < 10; round++) {
    for (const b of ['OrdersEU', 'OrdersUS', '%RETRY%g']) await sender.send({ b, e: 0, j: 99, i: 'TAGS\u0001A\u0002' });
  }
  await store.whenDispatched(Infinity);
  for (const topic of ['OrdersEU', 'OrdersUS', '%DLQ%g']) assert.equal(store.maxOffsetInQueue(topic, 0), 10, topic);
  assert.ok(fill.mock.callCount() >= 10);
});

test('a pattern does not outlast a change of traceOn', async () => {
  const broker = await BrokerFixture.open({ store: { mappedFileSizeCommitLog: 1024 * 1024 } });
  const { topics, settings } = broker.context;
  topics.load();
  const sender = new Sender(broker);
  for (let i = 0; i < 6; i++) await sender.send({ i: 'TAGS\u0001A\u0002' });
  settings.change(Buffer.from('traceOn=false'), 'a request', 0);
  await sender.send({ i: 'TAGS\u0001A\u0002' });
  assert.ok(Buffer.from(readWhole(broker.fs, LOG)!).includes('TRACE_ON\u0001false'));
});

/** Each case names a topic's attributes, and values of equal length in bytes, so that its sends fit one pattern. */
const CHECKED: Array<{ what: string; attributes: string[]; name: string; good: string[]; odd: string[] }> = [
  {
    what: 'blank keys',
    attributes: ['+cleanup.policy', 'COMPACTION'],
    name: 'KEYS',
    good: ['abc', 'def'],
    odd: ['\u3000', '   '],
  },
  {
    what: 'transactions',
    attributes: ['+message.type', 'NORMAL'],
    name: 'TRAN_MSG',
    good: ['none', 'ABCD'],
    odd: ['true', 'TRUE'],
  },
  {
    what: 'delay levels',
    attributes: ['+message.type', 'MIXED'],
    name: 'DELAY',
    good: ['00', '-1'],
    odd: ['03', 'xx'],
  },
  {
    what: 'sharding keys',
    attributes: ['+message.type', 'FIFO'],
    name: '__SHARDINGKEY',
    good: ['abc', 'def'],
    odd: ['a\u0002b', '\u3000'],
  },
  {
    what: 'ids',
    attributes: ['+message.type', 'NORMAL'],
    name: 'UNIQ_KEY',
    good: ['abc', 'def'],
    odd: ['\u3000', '\u007fé', 'a"'],
  },
];

for (const { what, attributes, name, good, odd } of CHECKED) {
  test(`a send that fits a pattern is checked like a first send: ${what}`, async (t) => {
    const fill = t.mock.method(SendPattern.prototype, 'fill');
    const outcomes = [];
    for (const hasLayouts of [true, false]) {
      const broker = await BrokerFixture.open({
        broker: { gantryTopicMessageTypeCheck: true },
        store: { mappedFileSizeCommitLog: 1024 * 1024 },
      });
      const { topics } = broker.context;
      topics.load();
      void topics.update([{ topic: new TopicConfig('T'), attributes: new Map([attributes as [string, string]]) }]);
      topics.persistIfChanged();
      if (!hasLayouts) broker.layouts = undefined;
      const sender = new Sender(broker);
      const answers = [];
      for (const value of odd.flatMap((last) => [...good, ...good, ...good, last, ...good])) {
        answers.push(await sender.send({ i: `${name}\u0001${value}\u0002` }));
      }
      assert.equal(answers[0]!.code, 0);
      if (name === 'KEYS') assert.equal(answers[6]!.remark, 'Required message key is missing');
      outcomes.push({ answers, log: Buffer.from(readWhole(broker.fs, LOG)!).toString('base64') });
    }
    assert.deepEqual(outcomes[0]!.answers, outcomes[1]!.answers);
    assert.ok(outcomes[0]!.log === outcomes[1]!.log);
    // Properties that need a special step never get a pattern.
    assert.equal(fill.mock.callCount() > 0, name !== 'TRAN_MSG' && name !== 'DELAY');
  });
}
