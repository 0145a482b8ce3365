// An operator works on jobs from the page of their group.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Locator, Page } from 'playwright-core';
import { Worker } from '../../../src/client/index.ts';
import { silentLogger, systemClock } from '../../../src/common/index.ts';
import { RetryLaterError } from '../../../src/entry/client.ts';
import { PASSWORD, serveInFront, world } from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import { serveParts } from '../../../src/monitoring/dashboard/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { brokerOf } from '../../../src/testing/whole.test.support.ts';
import type { Scenario } from '../runner.ts';
import { until } from '../wait.ts';
import { button, checkLayout, inBrowser, LOOKS, logIn, see, type Visit } from './dashboard-visit.ts';

const topic = 'orders';
const rowOf = (page: Page, key: string): Locator =>
  page.locator('.job').filter({ has: page.locator(`b:text-is("${key}")`) });

async function shownIn(part: Locator): Promise<string> {
  await part.waitFor();
  return (await part.allInnerTexts()).join();
}

/** The two ways to use the page. The keyboard reaches each control by Tab alone. */
const DEVICES = {
  mouse: (control: Locator): Promise<void> => control.click(),
  async keyboard(control: Locator): Promise<void> {
    const { keyboard } = control.page();
    await control.waitFor();
    for (let tabs = 0; (await control.and(control.page().locator(':focus')).count()) === 0; tabs++) {
      assert.ok(tabs < 200, `Tab does not reach ${control}`);
      await keyboard.press('Tab');
    }
    await keyboard.press('Enter');
  },
};

/** This is the incident of docs/develop/failed-jobs.md, with bodies in JSON. */
async function endIncident(visit: Visit, use: (control: Locator) => Promise<void>): Promise<void> {
  const { mq, api } = await world(visit, { topics: ['mails'] }, { clock: systemClock });
  let isDown = true;
  const sent: string[] = [];
  const worker = new Worker({
    namesrvAddr: mq.namesrvAddress,
    group: 'mailer',
    retryDelayMs: 3_600_000,
    logger: silentLogger,
    handler(message) {
      const { to } = message.json<{ to: string }>();
      if (to === 'nobody') throw new Error('no such user');
      if (isDown) throw new Error('ECONNREFUSED');
      sent.push(to);
    },
  });
  visit.after(() => worker.close());
  worker.subscribe('mails');
  await worker.start();
  for (const to of ['ann', 'bob', 'nobody', 'test'])
    await mq.publish('mails', { json: { to, subject: 'Your order' }, keys: to });
  await until('all jobs wait', async () => (await mq.listJobs('mailer')).waiting === 4);
  const page = await visit.open(`${api.url}/#/group?name=mailer`);
  const tools = page.locator('.job-tools');
  const confirm = async (selection: RegExp, label: string, result: string): Promise<void> => {
    assert.match(await shownIn(page.locator('dialog .selection')), selection);
    await use(button(page, label));
    await see(page, result);
    await use(button(page, 'Close'));
  };
  await page.getByRole('cell', { name: /^Gantry \d/ }).waitFor();

  const row = rowOf(page, 'test');
  await use(row.locator('summary'));
  assert.equal(await row.locator('pre').textContent(), '{\n  "to": "test",\n  "subject": "Your order"\n}');
  assert.match(
    await shownIn(row.locator('dl')),
    /Keys\s+test\s+Failed attempts\s+1\s+Next attempt\s+\d{4}-.*\s+Last error\s+.*ECONNREFUSED/,
  );
  await checkLayout(page, 'incident');
  await use(button(row, 'Drop'));
  await page.locator('[name=password]:focus').waitFor();
  await page.keyboard.type(`${PASSWORD}\n`);
  await confirm(/^1 job\s+where the key is “test”/, 'Drop 1 job', 'Dropped 1 job.');

  await use(page.locator('.job-summary').getByRole('button', { name: 'no such user' }));
  await use(button(tools, 'Dead-letter'));
  await confirm(/^1 job\s+where the last error is “.*no such user”/, 'Dead-letter 1 job', 'Moved 1 job');

  isDown = false;
  await use(button(page, 'Clear the filter'));
  await use(button(tools, 'Retry now'));
  await confirm(/^2 jobs\s+from the whole group/, 'Retry 2 jobs now', 'Retried 2 jobs.');
  await until('no job is left', () => mq.lag('mailer', 'mails') === 0 && sent.length >= 2);
  assert.deepEqual(sent.sort(), ['ann', 'bob']);
  assert.deepEqual(
    (await mq.messages('%DLQ%mailer')).map(({ keys }) => keys),
    [['nobody']],
  );
}

/** Every key of an ordered group fails on two brokers, with seven kinds of long errors. */
async function firstScreen(visit: Visit): Promise<void> {
  const cluster = await startCluster({ brokers: 2, topics: [topic] });
  visit.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) visit.after(serveParts(broker, systemClock));
  const api = await serveInFront(visit, cluster.namesrvAddress);
  const services = ['bank', 'stock', 'tax', 'courier', 'customs', 'ledger', 'printer'];
  const worker = new Worker({
    namesrvAddr: cluster.namesrvAddress,
    group: 'shipping',
    order: 'key',
    retryDelayMs: 3_600_000,
    logger: silentLogger,
    handler(message) {
      const service = services[message.json<{ id: number }>().id % services.length];
      throw new Error(`the ${service} is unavailable: ${'no answer from upstream, '.repeat(12)}giving up`);
    },
  });
  visit.after(() => worker.close());
  worker.subscribe(topic);
  await worker.start();
  for (let id = 0; id < 300; id++) await cluster.publish(topic, { json: { id }, shardingKey: `order-${id % 150}` });
  await until('all keys wait', async () => (await api.get('jobs', { name: 'shipping' })).list?.waiting === 150);
  await cluster.advance('5m');
  const findingIds = async () => (await api.get('group', { name: 'shipping' })).problems.map(({ id }) => id);
  await until(
    'both brokers report',
    async () => (await findingIds()).filter((id) => id.startsWith('messages-')).length === 2,
  );

  for (const viewport of [
    { width: 1280, height: 720 },
    { width: 390, height: 844 },
  ]) {
    for (const locale of ['en-US', 'zh-CN']) {
      for (const colorScheme of ['light', 'dark'] as const) {
        const look = `${viewport.width}-${locale}-${colorScheme}`;
        const page = await visit.open(`${api.url}/#/group?name=shipping`, { viewport, locale, colorScheme });
        const row = page.locator('.job').first();
        const { y, height } = (await row.boundingBox())!;
        await checkLayout(page, `group-${look}`);
        assert.ok(y + height <= viewport.height, `the first job ends ${y + height} px down in ${look}`);
        assert.equal(await page.locator('.errors li').count(), 5);
        await row.locator('summary').click();
        await row.locator('pre').waitFor();
        assert.match(await shownIn(row.locator('dd').last()), /giving up$/);
        await page.locator('.findings > summary').click();
        const findings = await page.locator('.findings > div').allInnerTexts();
        await checkLayout(page, `group-open-${look}`);
        assert.equal(findings.length, new Set(await findingIds()).size);
        for (const text of findings) assert.match(text, /broker-a.*broker-b/s);
        assert.doesNotMatch(findings.join(), locale === 'zh-CN' ? /gantry |\b(the|of|has)\b/ : /"gantry /);
        await page.close();
      }
    }
  }
}

/** Each of two brokers has some of the dead letters of a group whose name a shell would split. */
async function deadLettersOfTwoBrokers(visit: Visit): Promise<void> {
  const cluster = await startCluster({ brokers: 2, topics: [topic] });
  visit.after(() => cluster.stop());
  for (const broker of cluster.members.map(brokerOf)) visit.after(serveParts(broker, systemClock));
  const api = await serveInFront(visit, cluster.namesrvAddress);
  const group = 'eu|billing';
  const handler = () => Promise.reject(new Error('no card'));
  const options = { namesrvAddr: cluster.namesrvAddress, group, maxReconsumeTimes: 0, logger: silentLogger };
  const worker = new Worker({ ...options, handler });
  visit.after(() => worker.close());
  worker.subscribe(topic);
  await worker.start();
  for (let id = 0; id < 16; id++) await cluster.publish(topic, { json: { id } });
  await until('both brokers report', async () => {
    const { problems } = await api.get('overview');
    const counts = problems.flatMap(({ figures, id }) =>
      id === 'dead-letters-waiting' ? Number(figures.waiting) : [],
    );
    return counts.length === 2 && counts[0]! + counts[1]! === 16;
  });
  for (const [locale, total] of [
    ['en-US', /broker-a.*broker-b.*: eu\|billing has 16 dead letters/],
    ['zh-CN', /broker-a.*broker-b.*: eu\|billing 有 16 条死信/],
  ] as const) {
    const page = await visit.open(`${api.url}/#/cluster`, { locale });
    const text = await shownIn(page.locator('.notice').filter({ hasText: 'dead-letters replay' }));
    assert.match(text, total);
    assert.match(text, /gantry dead-letters replay 'eu\|billing'/);
    await page.close();
  }
}

async function freeKey(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  const runs: string[] = [];
  const hang = new AbortController();
  const worker = new Worker({
    namesrvAddr: mq.namesrvAddress,
    group: 'shipping',
    order: 'key',
    retryDelayMs: 3_600_000,
    logger: silentLogger,
    async handler(message) {
      runs.push(message.text());
      if (message.text() === 'hangs') await once(hang.signal, 'abort');
      if (message.text() === 'poison') throw new Error('no address');
    },
  });
  visit.after(() => worker.close());
  worker.subscribe(topic);
  await worker.start();
  visit.after(() => hang.abort());
  for (const body of ['poison', 'hangs', 'next']) await mq.publish(topic, { body, shardingKey: 'order-17' });
  const page = await visit.open(`${api.url}/#/group?name=shipping`);
  const row = rowOf(page, 'order-17');
  await row.getByText('waiting').click();
  await until('the later messages are counted', async () => /held back\s+2/.test(await shownIn(row)));
  assert.equal(await button(page, 'Skip').count(), 0);
  await checkLayout(page, 'jobs');
  await button(row, 'Dead-letter').click();
  await logIn(page);
  await button(page, 'Dead-letter 1 job').click();
  await button(page, 'Close').click();
  await row.getByText('running').click();
  await button(row, 'Dead-letter').click();
  await button(page, 'Dead-letter 1 job').click();
  await see(page, 'The message is a dead letter now.');
  hang.abort();
  await until('the key goes on', () => runs.length > 2);
  assert.deepEqual(runs, ['poison', 'hangs', 'next']);
}

/** A dependency was down, and 5,000 jobs wait. A tenth of them wait for so long that they are delayed retries in the timer. */
async function afterAnOutage(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, {}, { clock: systemClock });
  const html = '<img/src=x/onerror=alert(1)>';
  const errorOf = (id: number): string => {
    if (id === 17) return `no such user ${html}`;
    return id % 10 === 0 ? 'the mail server answers HTTP 503' : 'connect ECONNREFUSED 10.0.0.7:25';
  };
  const retried: number[] = [];
  const worker = new Worker({
    namesrvAddr: mq.namesrvAddress,
    group: 'mailer',
    logger: silentLogger,
    concurrency: 64,
    handler(message) {
      const { id } = message.json<{ id: number }>();
      if (message.reconsumeTimes === 0) throw new RetryLaterError(id % 10 === 0 ? 7_200_000 : 1_800_000, errorOf(id));
      retried.push(id);
    },
  });
  visit.after(() => worker.close());
  worker.subscribe(topic);
  for (let id = 0; id < 5000; id++) await mq.publish(topic, { json: { id }, keys: id === 17 ? html : `mail-${id}` });
  await worker.start();
  await until('all jobs wait', async () => (await mq.listJobs('mailer').catch(() => undefined))?.waiting === 5000);
  await mq.advance('5m');
  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await visit.open(api.url, options);
    await page.locator('.notice').getByText('ECONNREFUSED').waitFor();
    assert.equal(
      await page
        .getByText(/consumer's log|消费者日志/)
        .filter({ visible: true })
        .count(),
      0,
    );
    await checkLayout(page, `outage-${look}-overview`);
    await page.goto(`${api.url}/#/waiting`);
    await page.locator('.figure').getByText('5,000').waitFor();
    assert.deepEqual(await page.locator('.figure strong').allInnerTexts(), ['5,000', '0', '0', '0', '0']);
    await checkLayout(page, `outage-${look}-waiting`);
    await page.getByRole('link', { name: 'mailer', exact: true }).click();
    await see(page, html);
    await checkLayout(page, `outage-${look}-group`);
    await page.close();
  }

  const page = await visit.open(`${api.url}/#/group?name=mailer`);
  const firstKey = () => page.locator('.job b').first().textContent();
  const key = await firstKey();
  await button(page, 'Next').click();
  await until('the second page shows', async () => (await firstKey()) !== key);
  await button(page, 'Previous').click();
  await until('the first page shows', async () => (await firstKey()) === key);
  await page.locator('.errors').getByRole('button', { name: html }).click();
  await see(page, 'Selected: 0 running, 1 waiting');
  await page.locator('.job summary').click();
  await see(page, '"id": 17');
  await button(page.locator('.job-tools'), 'Dead-letter').click();
  await logIn(page);
  await see(page, 'Dead-letter 1 job');
  assert.equal(await page.locator('body img').count(), 0);
  await checkLayout(page, 'outage-dead-letter');
  await button(page, 'Dead-letter 1 job').click();
  await see(page, 'Moved 1 job to the dead letters.');
  await button(page, 'Close').click();
  await button(page, 'Clear the filter').click();
  // An action takes a key that is typed, although nobody has pressed "Filter".
  await page.getByLabel('Key', { exact: true }).fill('mail-42');
  await button(page.locator('.job-tools'), 'Drop').click();
  await button(page, 'Drop 1 job').and(page.locator('.danger')).waitFor();
  await checkLayout(page, 'outage-drop');
  await button(page, 'Close').click();
  await button(page, 'Clear the filter').click();
  await page.getByLabel('Error contains').fill('econnrefused');
  await page.keyboard.press('Enter');
  await see(page, '4,499 waiting');

  await button(page, '中文').click();
  await button(page, '立即重试').click();
  await see(page, '立即重试 4,499 个任务');
  await checkLayout(page, 'outage-retry-zh');
  await button(page, '立即重试 4,499 个任务').click();
  await see(page, '已重试 4,499 个任务');
  await until('the jobs have run', () => new Set(retried).size === 4499);
  await button(page, '关闭').click();
  await button(page, '重置消费位点').click();
  await button(page, '预览').click();
  await see(page, /500 个重试会保留.*500 个会运行两次/);
  await checkLayout(page, 'outage-reset-zh');
  await page.getByLabel('重置到').selectOption('end');
  await button(page, '预览').click();
  await page.getByLabel('同时丢弃 500 个重试').check();
  await button(page, '执行').click();
  await see(page, '已丢弃 500 个重试');
  await checkLayout(page, 'outage-dropped-zh');
  await until('no job is left', () => mq.lag('mailer', topic) === 0);
}

export const jobScenarios: Scenario[] = [
  ...Object.entries(DEVICES).map(([device, use]) =>
    inBrowser(`an incident is ended by ${device}`, (visit) => endIncident(visit, use)),
  ),
  inBrowser('the first screen of a group has its counts, errors and jobs, and each finding once', firstScreen),
  inBrowser('a finding of two brokers counts the dead letters of both', deadLettersOfTwoBrokers),
  inBrowser('a row is one job, and a blocked key is freed without a reset', freeKey),
  inBrowser('after an outage: find, retry and drop among 5,000 waiting jobs', afterAnOutage),
];
