// The tools that only read, against what Java's own classes said about its stores.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, HOUR_MS, SeededRandom } from '../../src/common/index.ts';
import { describeRecord } from '../../src/message/index.ts';
import {
  type Difference,
  diffStores,
  inspectStore,
  MessageFinder,
  type Selection,
  StoreDirectory,
} from '../../src/offline/index.ts';
import { type GoldenMessage, overwrite, unpack } from '../compat/golden.ts';
import { flipInLog, golden, messagesOf, ROOT } from './stores.ts';

const plain = golden('497-plain-clean');
const onFault = (): never => assert.fail('a fault');
const places = (messages: ReadonlyArray<{ physicalOffset: number }>): number[] =>
  messages.map((one) => one.physicalOffset);

function selectionsAround(one: GoldenMessage): Array<[Selection, (other: GoldenMessage) => boolean]> {
  const { topic, queueId: queue, queueOffset: offset, storeTimestamp: time } = one;
  const key = one.keys?.split(' ')[0] ?? 'none';
  return [
    [{ topic }, (m) => m.topic === topic],
    [{ topic, queue, offset, endOffset: offset + 1 }, (m) => m === one],
    [{ since: time, until: time + 50 }, (m) => m.storeTimestamp >= time && m.storeTimestamp < time + 50],
    [{ topic, key }, (m) => m.topic === topic && m.keys?.split(' ').includes(key) === true],
    [{ tag: one.tags ?? 'none' }, (m) => m.tags === (one.tags ?? 'none')],
    [{ id: one.offsetMsgId }, (m) => m === one],
    [{ topic, id: one.uniqKey ?? 'none' }, (m) => m.topic === topic && m.uniqKey === (one.uniqKey ?? 'none')],
  ];
}

for (const name of ['497-plain-clean', '550-midwrite-crash', '550-dledger']) {
  test(`${name}: each kind of selection finds the messages that Java decoded, forwards and from the end`, () => {
    const { manifest, open } = golden(name);
    const store = open();
    const random = new SeededRandom(1);
    for (let n = 0; n < 10; n++) {
      for (const [wanted, matches] of selectionsAround(manifest.messages[random.int(manifest.messages.length)]!)) {
        const expected = places(manifest.messages.filter(matches));
        const finder = new MessageFinder(store, wanted, { onFault });
        assert.deepEqual(places([...finder.all()]), expected, JSON.stringify(wanted));
        assert.deepEqual(places(finder.last(7)), expected.slice(-7), JSON.stringify(wanted));
      }
    }
  });
}

test("inspect has Java's ends of the log and of plain, light and batch queues", () => {
  const { manifest, open } = golden('550-features');
  const { log, queues, problems, watermarks } = inspectStore(open());
  const rows = (
    all: ReadonlyArray<{ topic: string; queueId: number; minOffset: number; maxOffset: number }>,
  ): string[] =>
    all
      .filter(({ maxOffset }) => maxOffset > 0)
      .map((queue) => [queue.topic, queue.queueId, queue.minOffset, queue.maxOffset].join())
      .sort();
  assert.deepEqual(rows(queues), rows(manifest.javaAfterStart!.queues));
  assert.deepEqual(
    [log.end, watermarks.dispatched, log.lastTime, problems],
    [manifest.endOfData, manifest.endOfData, manifest.messages.at(-1)!.storeTimestamp, []],
  );
  assert.equal(
    messagesOf(open(), { topic: '%LMQ%a' }).length,
    queues.find(({ topic }) => topic === '%LMQ%a')!.maxOffset,
  );
});

test('the log of a store that was switched to DLedger is read from both folders', () => {
  const { manifest, open } = golden('550-dledger');
  const store = open();
  store.writableFs.remove(store.log.pathOf(0));
  unpack(
    store.writableFs,
    `${ROOT}/commitlog`,
    new Map([['0'.repeat(20), plain.open().log.read(0, new Uint8Array(65_536))]]),
  );
  const expected = [
    ...places(plain.manifest.messages).filter((at) => at < 65_536),
    ...places(manifest.messages).filter((at) => at >= 65_536),
  ];
  assert.deepEqual(places([...new MessageFinder(store.reread(), {}, { onFault }).all()]), expected);
});

test('a damaged queue unit hides no message', () => {
  for (const fill of [0, 1, 0xff]) {
    const store = plain.open();
    const before = places(messagesOf(store, { topic: 'GoldenOne' }));
    overwrite(store.writableFs, `${ROOT}/consumequeue/GoldenOne/0/${'0'.repeat(20)}`, 200, Buffer.alloc(20, fill));
    assert.deepEqual(places(messagesOf(store, { topic: 'GoldenOne' })), before);
  }
});

test('diff names the field that differs, and the message that one side has lost', () => {
  const other = plain.open();
  const [changed, lost] = plain.manifest.messages.slice(5);
  flipInLog(other, changed!.physicalOffset + 19);
  flipInLog(other, lost!.physicalOffset + 5);
  const found: Difference[] = [];
  diffStores(plain.open(), other, { onFault: () => {}, onDifference: (one) => found.push(one) });
  assert.deepEqual(
    found.map(({ kind, queueOffset, fields }) => [kind, queueOffset, fields]),
    [
      ['different', changed!.queueOffset, ['flag']],
      ['onlyLeft', lost!.queueOffset, []],
    ],
  );
});

test('the fields of a record cover all its bytes, also if any one of them is damaged', () => {
  const { storeSize, topic, uniqKey } = plain.manifest.messages[0]!;
  const bytes = plain.open().log.read(0, new Uint8Array(storeSize));
  const values = describeRecord(bytes).map(({ name, value }) => `${name} ${value}`);
  assert.ok(values.includes(`TOPIC ${topic}`) && values.includes(`PROPERTY UNIQ_KEY=${uniqKey}`));
  for (let at = 0; at < storeSize; at++) {
    assert.equal(
      describeRecord(bytes.with(at, 0xff)).reduce((sum, { length }) => sum + length, 0),
      storeSize,
    );
  }
});

for (const name of ['497-plain-clean', '550-dledger']) {
  test(`${name}: inspect dates the files of the log by their messages`, () => {
    const { manifest, open } = golden(name);
    const store = open();
    const { fileBytes, start } = store.log;
    const second = manifest.messages.find(({ physicalOffset }) => physicalOffset >= start + fileBytes)!;
    const expiredAt = (ms: number): number => {
      const clock = new FakeClock(second.storeTimestamp + HOUR_MS + ms, { manual: true });
      const settings = { ...store.given, fileReservedTime: 1 };
      return inspectStore(new StoreDirectory(store.writableFs, ROOT, settings, clock)).watermarks.expired;
    };
    assert.equal(expiredAt(-1), start);
    assert.ok(expiredAt(0) >= start + fileBytes);
  });
}
