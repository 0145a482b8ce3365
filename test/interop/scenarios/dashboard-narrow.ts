// Every screen and dialog can be read on a phone and a tablet, in both languages.

import assert from 'node:assert/strict';
import type { Page } from 'playwright-core';
import { TransactionProducer, Worker } from '../../../src/client/index.ts';
import { silentLogger, systemClock } from '../../../src/common/index.ts';
import { type ApiClient, position, world } from '../../../src/monitoring/dashboard/dashboard.test.support.ts';
import { storeLetters } from '../../../src/testing/dead-letters.test.support.ts';
import { brokerOf } from '../../../src/testing/whole.test.support.ts';
import type { Scenario } from '../runner.ts';
import { until } from '../wait.ts';
import { checkLayout, inBrowser, openAsUser, type Visit } from './dashboard-visit.ts';

const topic = 'orders';
const WIDTHS = [320, 390, 768, 900];
const BODY = '{"order":90071992547409,"city":"杭州","items":[{"sku":"tea, green","count":2}]}';

/** Lists the elements whose text is cut off, or squeezed into a column of single characters. */
const UNREADABLE = `[...document.querySelectorAll('dialog, .scroll, td, dd, button, [type=datetime-local]')]
  .filter((one) => one.checkVisibility() && !one.matches('.line, .skip'))
  .filter((one) => {
    const least = one.matches('input') ? 240 : one.matches('td, dd') && one.innerText.length > 20 ? 80 : 0;
    return one.scrollWidth > one.clientWidth + 1 || one.offsetWidth < least;
  })
  .map((one) => one.outerHTML.slice(0, 120))`;

async function plant(visit: Visit): Promise<{ api: ApiClient; timed: string }> {
  const { mq, api } = await world(visit, {}, { clock: systemClock });
  const options = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const handler = () => Promise.reject(new Error('connect ECONNREFUSED mail.internal.example:25, giving up for now'));
  const worker = new Worker({ ...options, group: 'mailer', retryDelayMs: 3_600_000, handler });
  const producer = new TransactionProducer({ ...options, group: 'checkout', check: async () => 'UNKNOW' });
  visit.after(() => Promise.all([worker.close(), producer.close()]));
  worker.subscribe(topic);
  await Promise.all([worker.start(), producer.start()]);
  const message = { topic, body: BODY, keys: 'order-17', tags: 'paid' };
  for (const delay of [{}, {}, { delayLevel: 17 }, { delaySeconds: 5000 }])
    await producer.send({ ...message, ...delay });
  await producer.sendInTransaction(message, async () => 'UNKNOW');
  position(brokerOf(mq), 'billing', topic, 0);
  await storeLetters(mq.broker.internals, { group: 'mailer', topic }, ['the bank answers HTTP 503', 'no address']);
  await mq.setQuota('Topic:orders', { sendMessages: 500, sendBytes: 1_000_000 });
  await until('both jobs wait', async () => (await mq.listJobs('mailer').catch(() => undefined))?.waiting === 2);
  const { place } = (await api.get('waiting', { withoutRetries: true })).timed.rows[0]!;
  return { api, timed: `message?topic=${place.topic}&queue=0&offset=${place.offset}` };
}

/** Returns what can't be read. */
async function look(page: Page, name: string): Promise<string[]> {
  await until(`${name} is loaded`, async () => (await page.getByText(/^(Loading|加载中)/).count()) === 0);
  const faults: string[] = [];
  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 800 });
    // A plot follows the size of its box a frame later.
    await page.evaluate('new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))');
    await checkLayout(page, `narrow-${width}-${name}`).catch((error) => faults.push(error.message.split('\n')[0]));
    faults.push(...(await page.evaluate<string[]>(UNREADABLE)).map((html) => `${name} at ${width} px: ${html}`));
  }
  return faults;
}

async function everyScreen(visit: Visit): Promise<void> {
  const { api, timed } = await plant(visit);
  /** The address of each screen, and the buttons that open its dialogs. */
  const screens: Record<string, [route: string, ...dialogs: string[]]> = {
    overview: ['overview', '.heading .primary'],
    topics: ['topics'],
    topic: ['topic?name=orders'],
    groups: ['groups'],
    stuck: [
      'group?name=billing',
      'td button >> nth=0',
      'td button >> nth=1',
      '.heading button >> nth=0',
      '.heading button >> nth=1',
    ],
    jobs: ['group?name=mailer', '.job-tools .danger'],
    letters: ['dead-letters?name=mailer', '.heading .primary', 'td button >> nth=0', 'td button >> nth=1'],
    letter: ['message?topic=%25DLQ%25mailer&queue=0&offset=0', '.heading .primary'],
    newest: ['messages'],
    time: ['messages?topic=orders&by=time&time=0'],
    key: ['messages?topic=orders&by=key&key=order-17'],
    timed: [timed],
    waiting: ['waiting', 'td button >> nth=0'],
    cluster: ['cluster'],
    quotas: ['quotas', 'td button'],
    events: ['events'],
  };
  const faults: string[] = [];
  for (const locale of ['en-US', 'zh-CN']) {
    const page = await openAsUser(visit, api, 'cluster', { locale });
    for (const [name, [route, ...dialogs]] of Object.entries(screens)) {
      await page.goto(`${api.url}/#/${route}`);
      await page.reload();
      await page.locator('h1').waitFor();
      faults.push(...(await look(page, `${locale}-${name}`)));
      for (const [at, opener] of dialogs.entries()) {
        await page.locator(opener).click();
        await page.locator('dialog form').waitFor();
        if ((await page.locator('dialog select[name=topic]').count()) > 0) {
          await page.locator('dialog [type=submit]').click();
          await page.locator('dialog table').waitFor();
        }
        faults.push(...(await look(page, `${locale}-${name}-dialog-${at}`)));
        await page.locator('dialog .close').click();
      }
    }
    await page.close();
  }
  assert.deepEqual(faults, []);
}

export const narrowScenario: Scenario = inBrowser(
  'every screen and dialog can be read from 320 to 900 px',
  everyScreen,
);
