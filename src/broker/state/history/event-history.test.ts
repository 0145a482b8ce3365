import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, eventText, FakeClock, type NewEvent, onlyLogging } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { Broker } from '../../broker.ts';
import { Pair } from '../../cluster/replication/state/pair.test.support.ts';
import { brokerSnapshot, diagnose } from '../../operate/diagnosis/index.ts';
import { EventHistory, MAX_EVENTS } from './event-history.ts';

function open(fs?: MemoryFileSystem) {
  const clock = new FakeClock();
  const disk = fs ?? new MemoryFileSystem({ clock, directories: ['/store/config'] });
  const history = new EventHistory(
    { fs: disk, clock, ...onlyLogging(new CollectingLogger()), folder: '/store/config' },
    'a:1',
  );
  history.load();
  return { fs: disk, history };
}

const expired = (group: string, from = 0, to = 10): NewEvent => ({
  kind: 'expired-unread',
  text: 'It was too old.',
  topic: 'T',
  group,
  count: to - from,
  ranges: [{ queueId: 0, from, to }],
});

test('losses of one kind, topic and group are added up until they are acknowledged, also across a restart', () => {
  const { fs, history: before } = open();
  before.record(expired('G'));
  before.persist();
  const { history } = open(fs);
  history.record(expired('G', 10, 25));
  assert.deepEqual(history.open().map(eventText), [
    '25 messages of T for group G expired unread. It was too old. This concerns queue 0 offsets 0 to 24.',
  ]);
  history.close(history.open()[0]!, 'alice@host');
  history.record(expired('G', 25, 26));
  assert.deepEqual(
    history.all().map(({ closed, count }) => `${count} ${closed?.by}`),
    ['1 undefined', '25 alice@host'],
  );
});

test('a finding that comes and goes pushes out no loss, and no count is dropped when there are too many groups', () => {
  const { history } = open();
  for (let n = 0; n < MAX_EVENTS.open + 50; n++) history.record(expired(`G${n}`));
  history.record({ kind: 'change', text: 'Changed.' });
  assert.equal(history.completeSinceMs, undefined);
  for (let n = 0; n < 3 * MAX_EVENTS.states; n++) history.record({ kind: 'finding-began', text: 'Bad.' });
  assert.equal(history.size, MAX_EVENTS.open + 1 + 1 + MAX_EVENTS.states);
  assert.equal(history.open().at(-1)!.count, 500);
  assert.notEqual(history.completeSinceMs, undefined);
});

test('parked transactions stop being a loss only when each of them is checked again', () => {
  const { history } = open();
  const of = (kind: 'parked' | 'resumed', id: string) =>
    history.record({ kind, text: '', topic: 'T', count: 1, msgIds: [id] });
  for (const id of ['A', 'B']) of('parked', id);
  for (const id of ['A', 'A', 'C']) of('resumed', id);
  assert.equal(history.open().length, 1);
  of('resumed', 'B');
  assert.deepEqual(history.open(), []);
});

test('a slave that takes over has the losses, changes and findings of its master', async (t) => {
  const pair = new Pair(t);
  const [master, slave] = await pair.start();
  const losses = async (broker: Broker) => diagnose(await brokerSnapshot(broker.internals)).filter((one) => one.isPast);
  await pair.createTopic(master, 'orders');
  master.internals.recordEvent(expired('G'));
  master.internals.findings.raise({ id: 'x', subject: 'T@G', severity: 'warning', text: 'Bad.', advice: '' });
  await pair.current(master, slave);
  assert.deepEqual(await losses(slave), []);
  const next = await pair.promote(master, slave);
  const events = async (fields: Record<string, string>): Promise<string[]> => {
    const { body } = await pair.group.ask(next, RequestCode.GANTRY_GET_EVENTS, fields);
    return JSON.parse(Buffer.from(body).toString()).events.map(({ by = '', kind }: NewEvent) => `${kind} ${by}`);
  };
  assert.deepEqual(await events({ topic: 'orders' }), ['change 127.0.0.1']);
  assert.deepEqual(await events({ group: 'G' }), ['expired-unread ', 'finding-began ']);
  const [loss] = await losses(next);
  assert.equal(loss?.id, 'messages-lost');
  await pair.must(next, 'GANTRY_ACKNOWLEDGE_LOSSES', { group: 'other' });
  assert.equal((await losses(next)).length, 1);
  await pair.must(next, 'GANTRY_ACKNOWLEDGE_LOSSES', { ids: String(loss.figures['event']) });
  assert.deepEqual(await losses(next), []);
});
