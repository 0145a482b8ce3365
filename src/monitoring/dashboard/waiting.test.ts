// Every timed message can be found on the page Waiting.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom } from '../../common/index.ts';
import { startCluster } from '../../testing/index.ts';
import { brokerOf } from '../../testing/whole.test.support.ts';
import type { WaitingMessage } from './api.ts';
import { type ApiClient, serveInFront, world } from './dashboard.test.support.ts';
import { serveParts } from './index.ts';

const topic = 'orders';
const DAY_SECONDS = 86_400;

async function allTimed(api: ApiClient, after?: string): Promise<WaitingMessage[]> {
  const { isWhole, next, rows } = (await api.get('waiting', { after })).timed;
  assert.ok(isWhole);
  return [...rows, ...(next === undefined ? [] : await allTimed(api, next))];
}

test('the pages have each waiting message once and by due time, while messages are cancelled, rolled and delivered', async (t) => {
  const { api, mq } = await world(t, { config: { timerMaxDelaySec: 10 * DAY_SECONDS } });
  await api.logIn();
  const random = new SeededRandom(7);
  const delays = [600, 600, 7200, DAY_SECONDS, 2.5 * DAY_SECONDS, 3.5 * DAY_SECONDS, 9 * DAY_SECONDS];
  const dueAt = new Map<string, number>();
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 60; i++) {
      const deliverAt = mq.now() + 1000 * (delays[random.int(delays.length)]! + 100 * random.int(3));
      dueAt.set((await mq.publish(topic, { body: 'x', deliverAt })).msgId, deliverAt);
    }
    for (const { id, place } of await allTimed(api)) {
      if (random.int(5) > 0) continue;
      await api.post('cancel', place);
      dueAt.delete(id);
    }
    for (const pause of ['1s', '30h']) {
      await mq.advance(pause);
      const rows = await allTimed(api);
      const waiting = [...dueAt].flatMap(([id, ms]) => (ms > mq.now() ? id : []));
      assert.deepEqual(rows.map(({ id }) => id).sort(), waiting.sort());
      const times = rows.map(({ time }) => time);
      assert.deepEqual(
        times,
        times.toSorted((a, b) => a - b),
      );
    }
  }
});

test('the pages of two brokers neither skip nor repeat messages that are due together', async (t) => {
  const cluster = await startCluster({ brokers: 2, topics: [topic] });
  t.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) t.after(serveParts(broker, new FakeClock()));
  const api = await serveInFront(t, cluster.namesrvAddress);
  const deliverAt = cluster.now() + 3_600_000;
  const sent: string[] = [];
  for (let i = 0; i < 70; i++) sent.push((await cluster.publish(topic, { body: 'x', deliverAt })).msgId);
  assert.deepEqual((await allTimed(api)).map(({ id }) => id).sort(), sent.sort());
  await assert.rejects(api.get('waiting', { after: 'x' }), /400 after must/);
});
