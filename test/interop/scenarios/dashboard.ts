// The dashboard in a real browser. GANTRY_SCREENSHOTS=FOLDER saves a picture of each page in each look.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Locator } from 'playwright-core';
import { Producer, PushConsumer, TransactionProducer, Worker } from '../../../src/client/index.ts';
import { silentLogger, systemClock } from '../../../src/common/index.ts';
import {
  type ApiClient,
  guardedDashboard,
  position,
  world,
} from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import type { TestBroker } from '../../../src/testing/index.ts';
import { brokerOf } from '../../../src/testing/whole.test.support.ts';
import { Gantry } from '../../monitoring/gantry.ts';
import { Child } from '../child.ts';
import type { Suite } from '../runner.ts';
import { ROOT } from '../toolchain.ts';
import { until } from '../wait.ts';
import { javaScenario } from './dashboard-java.ts';
import { jobScenarios } from './dashboard-jobs.ts';
import { narrowScenario } from './dashboard-narrow.ts';
import { previewScenarios } from './dashboard-previews.ts';
import { button, checkLayout, inBrowser, LOOKS, logIn, PHONE, see, type Visit } from './dashboard-visit.ts';

const topic = 'orders';
const PAGES = [
  'overview',
  'topics',
  'topic?name=orders',
  'groups',
  'group?name=billing',
  'messages?topic=orders',
  'message?topic=orders&queue=0&offset=0',
  'waiting',
];

async function sendAllKinds(mq: TestBroker, body: string, keys: string): Promise<void> {
  const producer = new TransactionProducer({
    namesrvAddr: mq.namesrvAddress,
    group: 'checkout',
    logger: silentLogger,
    check: async () => 'UNKNOW',
  });
  const message = { topic, body, keys, tags: keys, properties: { [keys]: keys } };
  await producer.start();
  try {
    for (const delay of [{}, {}, { delayLevel: 17 }, { delaySeconds: 5000 }]) {
      await producer.send({ ...message, ...delay });
    }
    await producer.sendInTransaction(message, async () => 'UNKNOW');
  } finally {
    await producer.close();
  }
}

async function everyPage(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, {}, { clock: systemClock });
  await sendAllKinds(
    mq,
    '{"order":9007199254740993,"city":"杭州","items":[{"sku":"tea, green","count":2}],"notes":[]}',
    'order-1',
  );
  await mq.publish('long'.repeat(31), 'x');
  position(brokerOf(mq), 'billing', topic, 0);
  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await visit.open(api.url, options);
    for (const route of ['cluster', 'messages', ...PAGES]) {
      await page.goto(`${api.url}/#/${route}`);
      await page.reload();
      if (route.startsWith('message?')) {
        await Promise.all([see(page, 'billing'), see(page, '"order": 9007199254740993,')]);
      } else {
        await page.locator('.scroll td:visible').first().waitFor();
      }
      await checkLayout(page, `${look}-${route.split('?')[0]}`);
    }
    await see(page, look.includes('chinese') ? '半事务消息' : 'Half messages');
    assert.equal(await page.getAttribute('html', 'data-theme'), options.colorScheme ?? 'light');
    await page.close();
  }
}

/** Plants a group in each state, a quota, and events of most kinds. */
async function plantNight(visit: Visit): Promise<ApiClient> {
  const one = { readQueueNums: 1, writeQueueNums: 1 };
  const storeConfig = { mappedFileSizeCommitLog: 65_536, fileReservedTime: 72 };
  const { mq, api } = await world(visit, { topics: { orders: one, logs: one }, storeConfig }, { clock: systemClock });
  const own = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const gantry = new Gantry(mq.namesrvAddress);
  const { findings, store } = mq.broker.internals;
  position(brokerOf(mq), 'archive', 'logs', 0);
  for (let i = 0; i < 40; i++) await mq.publish('logs', 'x'.repeat(3000));
  await mq.advance('80h');
  await until('old files are removed', () => {
    store.retention.request();
    return store.watermarks.minimum > 0;
  });
  let release = (): void => {};
  const hang = new Promise<void>((resolve) => {
    release = resolve;
  });
  const handlers = {
    billing: () => Promise.reject(new Error(`card declined: ${'the gateway said no, '.repeat(8)}`)),
    mailer: async () => {},
    shipping: () => hang,
  };
  for (const [group, handler] of Object.entries(handlers)) {
    const consumer = new PushConsumer({ ...own, group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET', handler });
    consumer.subscribe(topic);
    await consumer.start();
    visit.after(() => consumer.close());
  }
  visit.after(release);
  for (let i = 0; i < 8; i++) await mq.publish(topic, { body: `order ${i}`, keys: [`order-${i}`] });
  await until('two groups have committed', () => {
    brokerOf(mq).answerPulls(topic);
    return mq.lag('billing', topic) + mq.lag('mailer', topic) === 0;
  });
  const { msgId } = await mq.publish(topic, { body: 'reminder', delayLevel: 18 });
  position(brokerOf(mq), 'audit', topic, 0);
  for (const words of [`cancel orders ${msgId} --yes`, 'reset audit orders --offset 2 --queue 0 --yes']) {
    await gantry.run(words);
  }
  for (const words of ['config set fileReservedTime 96 --yes', 'topics create refunds', 'groups silence audit']) {
    await gantry.run(words);
  }
  await mq.setQuota('Topic:orders', { sendMessages: 500 });
  findings.raise({ id: 'not-saved', severity: 'warning', text: 'A table could not be saved.', advice: '' });
  findings.clear('not-saved');
  await mq.advance('70s');
  return api;
}

async function afterANight(visit: Visit): Promise<void> {
  const api = await plantNight(visit);
  const shown: Record<string, [english: RegExp, chinese: RegExp]> = {
    groups: [/stuck/, /卡住/],
    quotas: [/500/, /500/],
    'message?topic=orders&queue=0&offset=0': [/last error: .*card declined/, /错误.*card declined/],
    events: [
      /\d+ messages of logs for group archive expired unread/,
      /archive 在主题 logs 上有 \d+ 条消息未被消费就已过期/,
    ],
  };
  for (const [look, options] of Object.entries(LOOKS)) {
    const page = await visit.open(api.url, options);
    const isChinese = look.includes('chinese');
    for (const [route, texts] of Object.entries(shown)) {
      await page.goto(`${api.url}/#/${route}`);
      await page.getByText(texts[Number(isChinese)]!).and(page.locator(':visible')).first().waitFor();
      await checkLayout(page, `night-${look}-${route.split('?')[0]}`);
    }
    const details = await page.locator('td.sentence').first().boundingBox();
    assert.ok(details!.x + details!.width <= page.viewportSize()!.width, `the details are cut off in ${look}`);
    const english = page
      .locator('table')
      .getByText(/\b(the|is|are|has|of)\b/i)
      .and(page.locator(':visible'));
    if (isChinese) assert.deepEqual(await english.allTextContents(), []);
    await page.close();
  }
}

async function packedByKeyboard({ dir, open, after }: Visit): Promise<void> {
  const packed = execFileSync('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', dir], {
    cwd: ROOT,
  });
  execFileSync('tar', ['xzf', `${packed}`.trim().split('\n').at(-1)!], { cwd: dir });
  symlinkSync(join(ROOT, 'node_modules'), join(dir, 'node_modules'));
  const words = 'package/dist/lib/gantry.js start --port 0 --namesrv-port 0 --proxy-port 0 --json'.split(' ');
  const gantry = Child.client('Gantry', process.execPath, words, {
    cwd: dir,
    env: {},
    logFile: join(dir, 'process.log'),
  });
  after(() => gantry.kill());
  const ready = await gantry.until('it is ready', (rows) => rows[0]);
  const page = await open(`${ready['dashboardUrl']}`);
  const type = async (focused: string, text: string, ...keys: string[]): Promise<void> => {
    await page.locator(`${focused}:focus`).waitFor();
    await page.keyboard.type(text);
    for (const key of keys) await page.keyboard.press(key);
  };
  await see(page, 'No topics yet');
  await checkLayout(page, 'empty');
  await page.keyboard.press('Tab');
  await type('.skip', '', 'Enter', 'Tab', 'Enter');
  await type('[name=password]', `${ready['dashboardPassword']}`, 'Enter');
  await type('[name=topic]', 'greetings', 'Tab');
  await type('[name=body]', 'hello 123', 'Tab', 'Tab');
  await type('[name=keys]', 'first', 'Enter');
  await see(page, 'Stored as');
  await checkLayout(page, 'send');
  await page.keyboard.press('Escape');
  await page.locator('dialog').waitFor({ state: 'detached' });
  await type('.primary', '/');
  await see(page, 'hello 123');
  await type('[name=topic]', 'greetings', 'Tab', 'ArrowDown', 'Tab');
  await type('[name=key]', 'first', 'Enter');
  await see(page, 'Results');
  await page.getByRole('link', { name: 'hello 123' }).press('Enter');
  await see(page, '68 65 6c 6c 6f');
  await type('main', '2');
  await page.getByLabel('Filter by name').pressSequentially('greetingz');
  await see(page, 'No topic found');
  assert.equal(await page.getByLabel('Filter by name').inputValue(), 'greetingz');
  assert.equal((await gantry.signal('SIGTERM')).code, 0);
  await see(page, 'The broker does not answer');
}

async function workOffFailures(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  let isFixed = false;
  let handled = 0;
  const worker = new Worker({
    namesrvAddr: mq.namesrvAddress,
    group: 'billing',
    logger: silentLogger,
    maxReconsumeTimes: 0,
    handler(message) {
      const { id } = message.json<{ id: number }>();
      if (id >= 12) return;
      if (!isFixed) throw new Error(id % 3 === 0 ? 'the bank answers HTTP 503' : `<b>order ${id}</b> has no address`);
      handled++;
    },
  });
  visit.after(() => worker.close());
  for (let id = 0; id < 60; id++) await mq.publish(topic, { json: { id } });
  await mq.publish(topic, { body: 'reminder', delaySeconds: 3600 });
  worker.subscribe(topic);
  await worker.start();
  await mq.waitUntilConsumed('billing', { topic, timeoutMs: 60_000 });
  isFixed = true;
  const chinese = await visit.open(`${api.url}/#/dead-letters?name=billing`, { locale: 'zh-CN' });
  await see(chinese, '未重放：12');
  await checkLayout(chinese, 'dead-letters-zh');
  await chinese.goto(`${api.url}/runbooks.html#disk-full`);
  await checkLayout(chinese, 'runbooks');
  const page = await visit.open(`${api.url}/#/group?name=billing`);
  await see(page, 'many dead letters');
  await checkLayout(page, 'failing-group');
  await page.getByRole('link', { name: 'Dead letters: 12' }).click();
  await page.getByRole('link', { name: '<b>order #</b> has no address' }).click();
  await see(page, 'Messages: 8');
  await checkLayout(page, 'dead-letters');
  await button(page, 'Replay those that match').click();
  await logIn(page);
  await button(page, 'Replay 8 dead letters').click();
  await see(page, 'Not replayed: 4');
  await until('the dead letters arrive', () => handled === 8);
  await page.goto(`${api.url}/#/waiting`);
  await button(page, 'Cancel delivery').click();
  await button(page, 'Apply').click();
  await page.locator('td').getByText('reminder').waitFor({ state: 'detached' });
}

async function repairConsumer(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit, {
    topics: { orders: { readQueueNums: 1, writeQueueNums: 1 }, '%RETRY%billing': {} },
  });
  for (const body of ['poison', 'unlucky']) await mq.publish(topic, body);
  position(brokerOf(mq), 'billing', topic, 0);
  await mq.advance('2m');
  const page = await visit.open(api.url);
  await page.locator('.notice').getByRole('link', { name: 'billing' }).click();
  await button(page, 'Skip').click();
  await logIn(page, 'wrong');
  await see(page, 'Wrong password');
  await logIn(page);
  await button(page, 'Preview').click();
  await see(page, 'Messages to skip: 1.');
  await checkLayout(page, 'reset');
  assert.equal(mq.lag('billing', topic), 2);
  await button(page, 'Apply').click();
  await see(page, 'The offsets are reset');
  await button(page, 'Close').click();

  const got: string[] = [];
  const consumer = new PushConsumer({
    namesrvAddr: mq.namesrvAddress,
    group: 'billing',
    logger: silentLogger,
    maxReconsumeTimes: 0,
    listener: async ([message]) =>
      got.push(Buffer.from(message!.body).toString()) === 1 ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS',
  });
  visit.after(() => consumer.close());
  consumer.subscribe(topic);
  await consumer.start();
  await page.getByRole('link', { name: 'Dead letters: 1' }).click();
  await page.getByRole('link', { name: 'unlucky' }).click();
  await button(page, 'Send again').click();
  await checkLayout(page, 'resend');
  await button(page, 'Send').click();
  await until('the dead letter arrives', () => got.length > 1);
  assert.deepEqual(got, ['unlucky', 'unlucky']);

  await mq.waitUntilConsumed('billing', { topic, timeoutMs: 60_000 });
  await page.goto(`${api.url}/#/group?name=billing`);
  await button(page, 'Reset offsets').click();
  await button(page, 'Preview').click();
  await see(page, 'To deliver again: 2.');
  await page.getByLabel('Move to').selectOption('end');
  await button(page, 'Preview').click();
  await see(page, 'To deliver again: 0.');
}

async function stalledDisk(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  await mq.publish(topic, 'first');
  const page = await visit.open(api.url);
  await see(page, 'up to date');
  const hold = mq.disk!.hold('sync', /commitlog/);
  visit.after(() => hold.end());
  // This send waits for the held sync, and fails when its time is over.
  mq.publish(topic, 'x'.repeat(1000)).catch(() => {});
  const lane = page.locator('.warn[data-mark=flushed]');
  await lane.getByText(/has not finished a write or sync/).waitFor();
  await page.locator('.warn[data-mark=confirmed]').getByText('Waits for "flushed"').waitFor();
  await until('the tab counts the problem', async () => (await page.title()).startsWith('('));
  await checkLayout(page, 'stalled');
  await button(page, '中文').click();
  await button(page, '深色模式').click();
  await page.reload();
  await lane.getByText(/刷盘缓慢/).waitFor();
  assert.equal(await page.getAttribute('html', 'data-theme'), 'dark');
}

async function textStaysText(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  const html = '"><img/src=x/onerror=alert(1)><script>alert(2)</script>';
  const body = `=1+1 \x1b[31m\u202e${html}`;
  await sendAllKinds(mq, body, html);
  mq.broker.internals.topics.createInSendBack(html, 1, 6, false, 0);
  const page = await visit.open(api.url, PHONE);
  for (const route of ['overview', 'topics', `topic?name=${encodeURIComponent(html)}`, ...PAGES.slice(-3).reverse()]) {
    await page.goto(`${api.url}/#/${route}`);
    await page.reload();
    await page.getByText(html).filter({ visible: true }).first().waitFor();
    assert.equal(await page.locator('body img, body script').count(), 0);
    await checkLayout(page, `text-${route.split('?')[0]}`);
  }
  await page.locator('td a').first().click();
  assert.equal(await page.textContent('pre'), `=1+1 \\u001b[31m\\u202e${html}`);
  const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()]);
  assert.match(download.suggestedFilename(), /^orders-\d-0\.bin$/);
  assert.equal(readFileSync(await download.path(), 'utf8'), body);
}

async function otherSite(visit: Visit): Promise<void> {
  const { mq, api } = await world(visit);
  await api.logIn();
  const site = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1');
  visit.after(() => site.close());
  await once(site, 'listening');
  const page = await visit.open(`http://127.0.0.1:${(site.address() as AddressInfo).port}`);
  const outcomes = await page.evaluate(
    async ({ url, token }) => {
      const send = {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'x-gantry-token': token },
        body: '{"topic":"orders","body":"x"}',
      };
      const tries = [
        fetch(`${url}/api/topics`),
        fetch(`${url}/api/send`, send),
        fetch(`${url}/api/send`, { ...send, mode: 'no-cors' }),
      ];
      return (await Promise.allSettled(tries)).map(({ status }) => status);
    },
    { url: api.url, token: api.token },
  );
  assert.deepEqual(outcomes, ['rejected', 'rejected', 'rejected']);
  assert.deepEqual(await mq.messages(topic), []);
}

async function underAcl(visit: Visit): Promise<void> {
  const { api } = await guardedDashboard(visit);
  const page = await visit.open(`${api.url.replace('http:', 'https:')}/#/topics`, { ignoreHTTPSErrors: true });
  await page.getByLabel('User').fill('reader');
  await checkLayout(page, 'login');
  await logIn(page);
  await see(page, topic);
  assert.deepEqual(await page.locator('td a').allTextContents(), [topic]);
  await button(page, 'Log out').click();
  await page.getByLabel('User').waitFor();
  assert.equal(await page.getByText(topic).count(), 0);
}

/** The brokers are real processes under the supervisor, which starts a dead one again. */
async function failover({ dir, open, after }: Visit): Promise<void> {
  writeFileSync(join(dir, 'broker.conf'), `brokerName=broker-a\ngantryBucket=${pathToFileURL(join(dir, 'bucket'))}\n`);
  const words =
    'start -c broker.conf --store store --host 127.0.0.1 --brokers 2 --replicas 3 --port 0 --namesrv-port 0 --proxy-port 0 --json'.split(
      ' ',
    );
  const gantry = Child.client('Gantry', process.execPath, [join(ROOT, 'dist/lib/gantry.js'), ...words], {
    cwd: dir,
    env: {},
    logFile: join(dir, 'process.log'),
  });
  after(() => gantry.signal('SIGTERM'));
  const ready = await gantry.until('it is ready', (rows) => rows[0]);
  const url = `${ready['dashboardUrl']}`;
  const members = ready['members'] as unknown as Array<{ name: string; address: string; pid: number }>;
  const namesrvAddr = `${ready['namesrvAddr']}`;
  const producer = new Producer({ namesrvAddr, group: 'checkout', logger: silentLogger });
  const consumer = new PushConsumer({ namesrvAddr, group: 'billing', logger: silentLogger, handler: () => {} });
  after(() => Promise.all([producer.close(), consumer.close()]));
  await producer.start();
  let sent = 0;
  const send = () => producer.send({ topic, body: `order ${sent}`, keys: `order-${sent++}` });
  for (let i = 0; i < 16; i++) await send();
  consumer.subscribe(topic);
  await consumer.start();
  const load = setInterval(() => void send().catch(() => {}), 100);
  after(() => clearInterval(load));

  const page = await open(`${url}/#/cluster`);
  const tiles = (role: string, name = 'broker-a'): Locator => page.locator(`[data-group=${name}] [data-role=${role}]`);
  const whole = () => until('four slaves are in sync', async () => (await page.getByText(/· in sync/).count()) === 4);
  const pictures = async (name: string, ...routes: string[]): Promise<void> => {
    await checkLayout(page, `${name}-cluster`);
    for (const look of ['light', 'dark-chinese', 'phone-dark']) {
      const other = await open(url, LOOKS[look]);
      for (const route of routes) {
        await other.goto(`${url}/#/${route}`);
        await other.reload();
        await other.locator('.scroll td:visible').first().waitFor();
        await checkLayout(other, `${name}-${look}-${route.split('?')[0]}`);
      }
      await other.close();
    }
  };
  await whole();
  await see(page, 'leader');
  await page.getByRole('link', { name: 'Overview' }).click();
  await page
    .locator('[data-mark=bucket]')
    .getByText(/KiB stored/)
    .waitFor();
  await page.getByRole('link', { name: 'Show the cluster' }).click();
  await see(page, 'leader');
  await pictures('whole', 'messages');

  // A master that is frozen stays away until the scenario ends it, so there is time to look.
  const address = await tiles('master').getByRole('link').textContent();
  const { pid } = members.find((member) => member.address === address)!;
  process.kill(pid, 'SIGSTOP');
  try {
    await tiles('unknown').getByText(address!, { exact: true }).waitFor();
    await checkLayout(page, 'electing-cluster');
    await tiles('master').waitFor();
    await page.locator('.notice').getByText(address!).first().waitFor();
    await pictures('failover', 'overview', 'cluster');
  } finally {
    process.kill(pid, 'SIGKILL');
  }
  await tiles('slave').getByText(address!).waitFor();
  await whole();

  // With all of its copies away, a group is named wherever its part is missing.
  const others = members.filter(({ name }) => name.startsWith('broker-b'));
  for (const member of others) process.kill(member.pid, 'SIGSTOP');
  try {
    await see(page, 'This page lacks the part of broker-b.');
    await page.getByRole('link', { name: 'Messages', exact: true }).click();
    await see(page, 'This page lacks the part of broker-b.');
    await checkLayout(page, 'missing-messages');
  } finally {
    for (const member of others) process.kill(member.pid, 'SIGCONT');
  }
  await page
    .getByRole('link', { name: /^order \d/ })
    .first()
    .click();
  await see(page, 'The record, byte by byte');
}

export const dashboard: Suite = {
  name: 'dashboard',
  needs: ['chromium'],
  shared: 'none',
  scenarios: [
    inBrowser('every page on desktop and phone, light and dark, in English and Chinese', everyPage),
    inBrowser('after a bad night: groups, quotas, the last error and events, in both languages', afterANight),
    inBrowser('from the packed tarball: log in, send and find by keyboard', packedByKeyboard),
    inBrowser('skip a message with a preview, and send a dead letter again', repairConsumer),
    ...jobScenarios,
    ...previewScenarios,
    narrowScenario,
    inBrowser('replay dead letters by their error, and cancel a delayed message', workOffFailures),
    inBrowser('a stalled disk turns its mark amber and says why', stalledDisk),
    inBrowser('HTML, terminal codes and formulas stay text', textStaysText),
    inBrowser('another site can neither read nor send', otherSite),
    inBrowser('under ACL and TLS a user sees only what is allowed', underAcl),
  ],
};

export const dashboardOfCluster: Suite = {
  name: 'dashboard of a cluster',
  needs: ['chromium', 'java'],
  shared: 'none',
  long: true,
  scenarios: [inBrowser('the page follows a failover, and names the brokers that are away', failover), javaScenario],
};
