// Purged messages hold no file of the log, and their removal is no loss.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY_MS } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import { RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { HoldingBroker, SHORT } from '../retention/holding.test.support.ts';

async function purge({ broker }: HoldingBroker, topic: string): Promise<void> {
  const preview = await broker.ask(RequestCode.GANTRY_PREVIEW_PURGE, { topic });
  const { code, remark } = await broker.ask(RequestCode.GANTRY_PURGE_TOPIC, { topic }, preview.body);
  assert.equal(code, ResponseCode.SUCCESS, `${remark}`);
}

test('a purge frees the files that unread messages have held, as doctor advises', async (t) => {
  const b = await HoldingBroker.open(t);
  b.subscribe('billing', 'orders');
  await b.put('orders', 'x'.repeat(10_000));
  await b.traffic(3);
  await b.age(100);
  await b.clean();
  assert.equal(b.removedFiles, 0);
  assert.match((await b.findings())[0]!.advice!, /"gantry topics purge orders --yes"/);
  await purge(b, 'orders');
  await b.clean();
  assert.deepEqual([b.removedFiles > 0, await b.findings(), b.context.unread.total], [true, [], 0]);
});

test('a purge frees the files of more timed messages than could be kept aside', async (t) => {
  const b = await HoldingBroker.open(t);
  b.createTopic('orders');
  const timed = { REAL_TOPIC: 'orders', REAL_QID: '0', TIMER_OUT_MS: String(b.context.clock.now() + 30 * DAY_MS) };
  for (let n = 0; n < 12; n++) await b.put(TIMER_TOPIC, 'x'.repeat(5000), 0, { ...timed, UNIQ_KEY: `T${n}` });
  b.context.timer.noted();
  await b.pass(20_000);
  await b.traffic(1);
  b.disk = SHORT;
  await b.pass(180_000);
  assert.equal(b.removedFiles, 0);
  await purge(b, 'orders');
  await b.pass(600_000);
  assert.ok(b.removedFiles >= 3, `${b.removedFiles} files are removed`);
});
