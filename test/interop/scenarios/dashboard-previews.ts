// The dashboard does what it has shown, and says what has happened.

import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import type { Locator, Page } from 'playwright-core';
import { PushConsumer, TransactionProducer } from '../../../src/client/index.ts';
import { silentLogger, systemClock } from '../../../src/common/index.ts';
import { guardedDashboard, position, world } from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import { storeLetters } from '../../../src/testing/dead-letters.test.support.ts';
import { brokerOf } from '../../../src/testing/whole.test.support.ts';
import type { Scenario } from '../runner.ts';
import { until } from '../wait.ts';
import { button, inBrowser, logIn, openAsUser, see, type Visit } from './dashboard-visit.ts';

const topic = 'orders';
const group = 'billing';
const ONE_QUEUE = { topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } } };
const rowsOf = (page: Page): Locator => page.locator('main tbody tr');

async function outdatedSkip(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, ONE_QUEUE);
  const ran: number[] = [];
  const unblocked = Promise.withResolvers<void>();
  const consumer = new PushConsumer({
    namesrvAddr: mq.namesrvAddress,
    group,
    logger: silentLogger,
    consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    async orderlyHandler({ queueOffset }) {
      if (queueOffset === 2) await unblocked.promise;
      ran.push(queueOffset);
    },
  });
  visit.after(() => consumer.close());
  visit.after(unblocked.resolve);
  for (let i = 0; i < 6; i++) await mq.publish(topic, `order ${i}`);
  consumer.subscribe(topic);
  await consumer.start();
  const standsAt = (offset: number) =>
    until(`the group stands at ${offset}`, () => {
      brokerOf(mq).answerPulls(topic);
      return mq.committedOffset(group, topic, 0) === offset;
    });
  await standsAt(2);
  const page = await openAsUser(visit, api, 'group?name=billing');
  await button(page, 'Skip').click();
  await button(page, 'Preview').click();
  await see(page, 'Messages to skip: 1. To deliver again: 0.');
  unblocked.resolve();
  await standsAt(6);
  await button(page, 'Apply').click();
  await see(page, 'Nothing was changed, because the preview no longer held.');
  await see(page, 'Messages to skip: 0. To deliver again: 3.');
  assert.deepEqual([mq.committedOffset(group, topic, 0), ran], [6, [0, 1, 2, 3, 4, 5]]);
}

async function filteredReplay(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  const { internals } = mq.broker;
  position(brokerOf(mq), group, topic, 0);
  const store = (errors: string[]) => storeLetters(internals, { group, topic }, errors, (n) => `AC${n}0503F`);
  await store(['HTTP 503', ...Array(25).fill('no address'), 'HTTP 503']);
  const page = await openAsUser(visit, api, 'dead-letters?name=billing');
  const filter = page.getByLabel('Filter by error, key or body');
  await filter.fill('ac70503f');
  await see(page, 'Messages: 1');
  await filter.fill('503');
  await see(page, 'Messages: 2');
  await button(page, 'Replay those that match').click();
  await page.getByLabel('To their topics').check();
  await button(page, 'Replay 2 dead letters').and(page.locator(':enabled')).waitFor();
  await store(['HTTP 503']);
  await button(page, 'Replay 2 dead letters').click();
  await see(page, 'Replayed 2 dead letters.');
  assert.deepEqual((await mq.messages(topic)).map((one) => one.text()).sort(), ['letter-0', 'letter-26']);
  await button(page, 'Close').click();
  await button(page, 'Drop').click();
  await page.locator('dialog').getByText('letter-27').first().waitFor();
  await button(page, 'Drop 1 dead letter').click();
  await see(page, 'Not replayed: 25');
}

async function partialForms(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  position(brokerOf(mq), group, topic, 0);
  await mq.setQuota('Topic:orders', { sendMessages: 500 });
  const limits = () => mq.listQuotas().map(({ sendBytes, sendMessages }) => [sendMessages, sendBytes]);
  const page = await openAsUser(visit, api, 'quotas');
  const save = async (outcome: string): Promise<void> => {
    await button(page, 'Save').click();
    await see(page, outcome);
  };
  await button(page, 'Set a quota').click();
  await page.getByLabel('Resource').fill('Topic:orders');
  await save('Nothing was changed.');
  await page.getByLabel('Bytes sent').fill('4096');
  await save('Saved.');
  assert.deepEqual(limits(), [[500, 4096]]);
  await button(page, 'Close').click();
  await page.getByRole('cell', { name: '4 KiB' }).waitFor();
  await button(page, 'Change').click();
  assert.equal(await page.getByText('Saved.').count(), 0);
  await mq.setQuota('Topic:orders', { sendBytes: 8192 });
  await page.getByLabel('Messages sent').fill('');
  await save('Saved.');
  assert.deepEqual(limits(), [[undefined, 8192]]);
  await page.goto(`${api.url}/#/group?name=billing`);
  await button(page, 'No order…').click();
  await save('Nothing was changed.');
}

async function timedMessages(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, {}, { clock: systemClock });
  await mq.publish(topic, { body: 'the first', delaySeconds: 3630 });
  for (let i = 0; i < 200; i++) await mq.publish(topic, { body: `later ${i}`, delaySeconds: 600 + 100 * i });
  const page = await openAsUser(visit, api, 'waiting');
  await button(page, 'Next').click();
  await page.getByRole('link', { name: 'the first' }).click();
  await button(page, 'Cancel delivery').click();
  await page.locator('dialog').getByText('the first').waitFor();
  await button(page, 'Apply').click();
  await see(page, 'The message will not be delivered.');
  await button(page, 'Close').click();
  await page.locator('.present').getByText('recalled').waitFor();
  assert.equal(await button(page, 'Cancel delivery').count(), 0);

  await page.goto(`${api.url}/#/waiting`);
  const href = await page.getByRole('link', { name: 'later 0', exact: true }).getAttribute('href');
  const ofMessage = await visit.open(`${api.url}/${href}`);
  await ofMessage.locator('.present').getByText('scheduled').waitFor();
  await button(page, 'Cancel delivery').first().click();
  await see(page, 'This cannot be undone.');
  await mq.advance('2h');
  await ofMessage.locator('.present').getByText('visible').waitFor();
  await see(ofMessage, /orders · Queue \d · Offset 0/);
  assert.equal(await button(ofMessage, 'Cancel delivery').count(), 0);
  await button(page, 'Apply').click();
  await see(page, 'It is too late to cancel this message.');
  assert.ok(await button(page, 'Apply').isDisabled());
  assert.ok((await mq.messages(topic)).every((one) => one.text() !== 'the first'));
}

async function searchByKey(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  const options = { namesrvAddr: mq.namesrvAddress, group: 'checkout', logger: silentLogger };
  const producer = new TransactionProducer({ ...options, check: async () => 'UNKNOW' });
  visit.after(() => producer.close());
  await producer.start();
  const { msgId: keys } = await mq.publish(topic, 'has that id');
  await mq.publish(topic, { body: 'has that key', keys });
  await mq.publish(topic, { body: 'cancelled', keys, delaySeconds: 600 });
  await producer.sendInTransaction({ topic, body: 'undone', keys }, async () => 'ROLLBACK_MESSAGE');
  await api.logIn();
  await api.post('cancel', (await api.get('waiting')).timed.rows[0]!.place);
  await until('the rollback has arrived', async () => (await api.get('waiting')).half.count === 0);
  const page = await visit.open(`${api.url}/#/messages?topic=orders&by=key&key=${keys}`);
  await see(page, 'has that key');
  const column = (label: string) => page.locator(`td[data-label=${label}]`).allTextContents();
  assert.deepEqual(await column('Body'), ['undone', 'cancelled', 'has that key']);
  assert.deepEqual(await column('State'), ['rolled back', 'recalled', 'visible']);
  assert.deepEqual(await column('Topic'), [topic, topic, topic]);
  assert.deepEqual((await column('Offset')).slice(0, 2), ['', '']);
  await page.goto(`${api.url}/#/messages?topic=orders&by=id&id=${keys}`);
  await see(page, 'has that id');
  assert.equal(await rowsOf(page).count(), 1);
}

async function doubtfulSends(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  const page = await openAsUser(visit, api, 'topics');
  const send = async (to: string, queue: string, outcome: string): Promise<void> => {
    await page.locator('[name=topic]').fill(to);
    await page.locator('[name=queue]').fill(queue);
    await button(page, 'Send').click();
    await see(page, outcome);
  };
  await button(page, 'Send a message').click();
  await page.locator('[name=body]').fill('pay order 17');
  const { topics, store } = mq.broker.internals;
  const logEnd = store.watermarks.wrote;
  await send('fresh', '99', 'There is no queue 99: fresh is new, and would have 4 queues, counted from 0.');
  await send('rmq_sys_wheel_timer', '', "rmq_sys_wheel_timer is one of the broker's own topics.");
  assert.deepEqual([topics.has('fresh'), store.watermarks.wrote], [false, logEnd]);

  await page.route('**/api/send', async (route) => {
    await route.fetch();
    await route.abort('connectionreset');
  });
  await send(topic, '', 'Unknown: no answer has come');
  const link = page.getByRole('link', { name: 'Look for the message before you send it again.' });
  await see(await visit.open(`${api.url}/${await link.getAttribute('href')}`), 'pay order 17');
}

/** Without ACL the page stays readable on the dashboard's own machine, and with ACL it does not. */
async function endedLogin(visit: Visit): Promise<void> {
  for (const { api } of [await world(visit), await guardedDashboard(visit)]) {
    const isGuarded = api.token !== '';
    const page = await openAsUser(visit, api, 'topic?name=orders');
    await button(page, 'Send a message').click();
    await page.locator('[name=body]').fill('a long draft');
    await api.post('logout');
    if (isGuarded) {
      await see(page, 'Your login has ended.');
      assert.equal(await page.getByText(topic).filter({ visible: true }).count(), 0);
      await page.getByLabel('User').fill('root');
    } else await button(page, 'Send').click();
    await logIn(page);
    await page.getByLabel('Password').waitFor({ state: 'detached' });
    assert.equal(await page.locator('[name=body]').inputValue(), 'a long draft');
    await button(page, 'Send').click();
    await see(page, 'Stored as');
  }
}

async function unknownNames(visit: Visit): Promise<void> {
  const { api } = await world(visit);
  const page = await visit.open(api.url);
  for (const [route, sentence] of [
    ['group', 'There is no such group.'],
    ['topic', 'There is no such topic.'],
    ['dead-letters', 'There is no such group.'],
  ] as const) {
    await page.goto(`${api.url}/#/${route}?name=nobody`);
    await see(page, sentence);
    assert.equal(await page.innerText('main'), sentence);
  }
}

async function searchByText(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, {}, { clock: systemClock });
  for (let i = 0; i < 300; i++) await mq.publish(topic, { body: `${i} ${i % 2 ? 'EUT' : 'EUR'}` });
  const page = await visit.open(`${api.url}/#/topics`);
  await page.getByRole('row', { name: /orders.* 300 .*B/ }).waitFor();
  await page.goto(`${api.url}/#/messages?topic=${topic}`);
  await page.getByLabel('Find').selectOption('text');
  await page.getByLabel('Text', { exact: true }).fill('eut');
  await button(page, 'Search').click();
  await see(page, '150 found in 300 of 300 messages.');
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
  const lines = (await text(await download.createReadStream())).trimEnd().split('\n');
  assert.equal(lines.filter((line) => JSON.parse(line).body.endsWith('EUT')).length, 150);

  await page.route('**/api/search?*', () => {});
  await button(page, 'Search').click();
  await button(page, 'Stop').click();
  await see(page, /The search has ended early/);
}

export const previewScenarios: Scenario[] = [
  inBrowser('a skip that the group has passed changes nothing, and gets a new preview', outdatedSkip),
  inBrowser('a replay takes the letters that show the filter, and that its preview has counted', filteredReplay),
  inBrowser('a form changes only what was filled in, and says if that was nothing', partialForms),
  inBrowser("any timed message can be cancelled, and a message's page follows its state", timedMessages),
  inBrowser('a search by key finds only that key, with the state of each message', searchByKey),
  inBrowser('a search by text can be downloaded and stopped', searchByText),
  inBrowser('a bad send changes nothing, and one without an answer is unknown', doubtfulSends),
  inBrowser('a draft outlasts its login', endedLogin),
  inBrowser('an unknown name gets a sentence', unknownNames),
];
