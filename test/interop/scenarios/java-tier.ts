// RocketMQ moves messages into its tiered store and removes them from its log. Gantry then serves them from that tier.
// With KEEP_JAVA_TIER=FILE, the store and the tier that Java has left are packed into that file, as the fixture.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { portOf } from '../../../src/common/free-ports.test.support.ts';
import { assertSame, type Drained, drain } from '../drained.ts';
import { sent } from '../rows.ts';
import type { Suite } from '../runner.ts';
import { until } from '../wait.ts';

const TOPIC = 'Tiered';
const MESSAGES = 200;

/** Counts the units in the flat queues of the topic. */
function uploaded(tier: string): number {
  return readdirSync(tier, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.includes(`/${TOPIC}/`) && /CONSUME_QUEUE\/./.test(path))
    .reduce((sum, path) => sum + statSync(join(tier, path)).size / 20, 0);
}

/** A message loses its physical offset in the tier, and the id that is made of it. */
function placeless(messages: Drained): Drained {
  return new Map([...messages].map(([key, row]) => [key, { ...row, physicalOffset: 0, offsetMsgId: '' }]));
}

export const javaTier: Suite = {
  name: 'java-tier',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    {
      name: 'messages that only the tier of a Java broker has are served by Gantry, and by Java again',
      async run(env) {
        const storeDir = join(env.dir, 'store');
        const tier = join(env.dir, 'tier');
        const conf = {
          messageStorePlugIn: 'org.apache.rocketmq.tieredstore.TieredMessageStore',
          tieredBackendServiceProvider: 'org.apache.rocketmq.tieredstore.provider.PosixFileSegment',
          tieredStoreFilePath: tier,
          tieredStoreGroupCommit: false,
          tieredStoreCommitLogMaxSize: 20_000,
          tieredStoreConsumeQueueMaxSize: 400,
          tieredStoreIndexFileMaxHashSlotNum: 50,
          tieredStoreIndexFileMaxIndexNum: 300,
          tieredStoreFileReservedTime: 876_000,
          timerWheelEnable: false,
          defaultTopicQueueNums: 2,
        };
        const { addr: namesrvAddr } = await env.startNamesrv('gantry');
        const options = { storeDir, namesrvAddr, smallFiles: true, brokerName: 'tiered' };
        const java = await env.startBroker('java', { ...options, conf });
        const produce = { namesrv: namesrvAddr, topic: TOPIC, prefix: 't', count: MESSAGES, size: 900, keys: true };
        assert.equal(sent(await env.java.run('produce', produce)).length, MESSAGES);
        const all = await drain(env.java, java, [TOPIC]);
        await until('the tier has all messages', async () => uploaded(tier) === MESSAGES);
        await java.stop();
        // Java's own retention would wait a minute before its first look. It removes the same files.
        const files = readdirSync(join(storeDir, 'commitlog')).sort();
        spawnSync('rm', files.slice(0, 2), { cwd: join(storeDir, 'commitlog') });
        const keep = process.env['KEEP_JAVA_TIER'];
        if (keep !== undefined) {
          writeFileSync(join(env.dir, 'messages.json'), JSON.stringify([...all]));
          spawnSync('tar', ['-czf', keep, '--exclude=rocksdbstore', '-C', env.dir, 'store', 'tier', 'messages.json']);
        }

        const again = { ...options, port: portOf(java.brokerAddr), conf };
        const gantry = await env.startBroker('gantry', again);
        const served = await drain(env.java, gantry, [TOPIC]);
        await gantry.stop();
        assertSame(placeless(served), placeless(all), 'Gantry reads the tier');
        assert.ok(Number(served.get(`${TOPIC}:0:0`)?.['physicalOffset']) >= 2 ** 52, 'that message is not in the log');
        const back = await env.startBroker('java', again);
        assertSame(placeless(await drain(env.java, back, [TOPIC])), placeless(all), 'Java reads it again');
        await back.stop();
      },
    },
  ],
};
