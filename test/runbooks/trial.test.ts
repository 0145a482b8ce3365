// Follows "Try it with one topic" of docs/start/from-java.md, until the trial broker is switched off. The interop suite
// moves topics from Java's brokers.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../../src/common/until.test.support.ts';
import { LOOKING, ON_LINUX, Shop, Site } from './site.ts';

const OLD = '127.0.0.11';
const TRIAL = '127.0.0.12';

test('a trial ends with a drain, after which no retry is left on its broker', ON_LINUX, async (t) => {
  const shop = new Shop(t);
  const site = await Site.init(t, 'trial', [OLD, TRIAL]);
  const { gantry } = site;
  const alone = { totalReplicas: 1, minInSyncReplicas: 1 };
  await site.start(OLD, alone);
  await site.start(TRIAL, { ...alone, brokerName: 'trial', gantryTrialBroker: true, autoCreateTopicEnable: false });
  await site.shows('config get brokerId', (rows) => rows.length === 2);
  await gantry.run('topics create orders --queues 2');
  await site.shows('topics route orders', (rows) => rows.length === 1);
  await shop.connect(site);
  await shop.send();
  const move = 'topics move orders --yes --grace 1s --timeout 1m';
  // One address stands for both name servers, as that of a load balancer does.
  await gantry.run(`${move} --to trial -n ${site.nameServers[0]}`);
  assert.deepEqual((await gantry.json('kv get GANTRY_TOPIC_MOVES'))[0].servers, site.nameServers);
  await shop.send();

  await site.makeStale(OLD, TRIAL);
  const back = await gantry.run(`${move} --back`);
  assert.doesNotMatch(back, /was removed/);
  const drain = /"gantry (cluster drain .*)"\.\n$/.exec(back)?.[1];
  assert.ok(readFileSync('docs/start/from-java.md', 'utf8').includes(`gantry ${drain}`), back);
  await shop.send();
  await gantry.run(`${drain} --grace 0 --timeout 0`, 1);
  assert.match(gantry.stderr, /the drain continues/);
  assert.equal(shop.missing.length, 6);

  shop.isFailing = false;
  assert.match(await gantry.run(`${drain} --timeout 1m`), /trial is drained, and may go\.\n$/);
  await site.switchOff([TRIAL]);
  await shop.send();
  await until(() => shop.missing.length === 0, { ...LOOKING, what: () => `the messages ${shop.missing}` });
});
