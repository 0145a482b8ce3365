// Follows "A second site" of docs/operate/replication.md there and back, until the far machine is switched off.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../../src/common/until.test.support.ts';
import { LOOKING, ON_LINUX, Shop, Site } from './site.ts';

const HOME = ['127.0.0.11', '127.0.0.12'] as const;
const FAR = '127.0.0.13';
const PAGE = /## A second site.*?\n## /s.exec(readFileSync('docs/operate/replication.md', 'utf8'))![0];

/** Returns the settings that the page names in the step with these words. */
function settingsOf(words: string): Record<string, string> {
  const step = PAGE.split('\n').find((line) => line.includes(words))!;
  return Object.fromEntries(Array.from(step.matchAll(/`(\w+)=(\w+)`/g), ([, key, value]) => [key!, value!]));
}

function printed(words: string): string {
  assert.ok(PAGE.includes(`\`gantry ${words}\``), words);
  return words;
}

function inSync(site: Site, count: number): Promise<void> {
  return site.shows(
    'replicas',
    (rows: Array<{ inSync: boolean }>) => rows.filter((row) => row.inSync).length === count,
  );
}

test(
  'the way back from a second site refuses no send, and ends with a learner that nobody waits for',
  ON_LINUX,
  async (t) => {
    const shop = new Shop(t);
    const first = await Site.init(t, 'first', [...HOME, FAR]);
    await Promise.all(HOME.map((host) => first.start(host)));
    await inSync(first, 2);
    await first.start(FAR, { asyncLearner: true });
    await first.gantry.run('topics create orders --queues 2');
    await first.shows('topics route orders', (rows) => rows.length === 1);
    await shop.connect(first);
    await shop.send();
    await shop.close();
    const far = first.addressOf(FAR);
    await first.shows(`topics -b ${far}`, (rows) => rows[0]?.messages === 6);
    await first.shows(
      'replicas progress',
      (rows: Array<{ behindBytes: number }>) => rows.length === 2 && rows.every((row) => row.behindBytes === 0),
    );
    await first.switchOff([...HOME, ...first.nameServers.map((address) => address.split(':')[0]!)]);

    const second = await Site.init(t, 'second', [...HOME, FAR]);
    const { gantry } = second;
    const hasMaster = (address: string) =>
      second.shows('topics route orders', (rows) => rows[0].brokerAddrs[0] === address);
    await first.stop(FAR);
    await first.start(FAR, { ...settingsOf('Restart the learner'), namesrvAddr: second.setting(FAR, 'namesrvAddr') });
    await hasMaster(far);
    await shop.connect(second);
    await shop.send();

    await first.stop(FAR);
    const controllerAddr = second.setting(FAR, 'controllerAddr');
    const run = await first.start(FAR, { ...settingsOf('Restart the far broker'), controllerAddr });
    await run.until(/waits for an election/);
    await gantry.run(
      printed('replicas elect -b broker-a ID -a CONTROLLERS').replace('ID', '3').replace('CONTROLLERS', controllerAddr),
    );
    await hasMaster(far);
    await shop.connect(second);
    await shop.send();
    // The first name server is stale from here on: it takes the far broker for lost, and never hears of the others.
    const namesrvAddr = second.nameServers[1];
    await gantry.run(`config set namesrvAddr ${namesrvAddr} -b ${far}`);
    await Promise.all([shop.send(), ...HOME.map((host) => second.start(host, { namesrvAddr }))]);
    await inSync(second, 3);
    await gantry.run(printed('config set minInSyncReplicas 2 -b broker-a'));
    await gantry.run(`${printed('cluster handover -b broker-a --yes')} --linger 1s`);
    await inSync(second, 3);
    await gantry.run(printed('config set asyncLearner true -b FAR:10911').replace('FAR:10911', far));
    await inSync(second, 2);
    await shop.send();
    await first.shows(`topics -b ${far}`, (rows) => rows[0].messages >= 30);
    await inSync(second, 2);
    const minimums: Array<{ value: string }> = await gantry.json('config get minInSyncReplicas');
    assert.deepEqual(
      minimums.map(({ value }) => value),
      ['2', '2', '2'],
    );

    await first.switchOff([FAR]);
    await shop.send();
    assert.equal(shop.missing.length, 12);
    shop.isFailing = false;
    await until(() => shop.missing.length === 0, { ...LOOKING, what: () => `the messages ${shop.missing}` });
  },
);
