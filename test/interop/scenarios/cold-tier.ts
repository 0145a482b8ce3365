// RocketMQ's clients and mqadmin read messages that have left the disk, and RocketMQ opens the store that is left.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { RequestCode } from '../../../src/remoting/index.ts';
import { assertContains, assertSame, drain } from '../drained.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { call, splitAddress } from '../probe.ts';
import { received, sent } from '../rows.ts';
import type { Suite } from '../runner.ts';
import { until } from '../wait.ts';

const OLD = 'RoundLarge';
const KEPT = 'RoundGroup';
const COUNT = 40;

export const coldTier: Suite = {
  name: 'cold tier',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    {
      name: 'Java and gRPC clients and mqadmin reach a repacked topic and the shared pieces, and RocketMQ opens the rest',
      async run(env) {
        const storeDir = join(env.dir, 'store');
        const conf = {
          gantryBucket: pathToFileURL(join(env.dir, 'bucket')).href,
          gantryBucketMaxLagMillis: 1000,
          gantryLocalReservedBytes: 1,
          gantryRetentionGraceHours: 0,
          cleanResourceInterval: 200,
          deleteCommitLogFilesInterval: 1,
        };
        const options = { storeDir, smallFiles: true, brokerName: 'cold' };
        const broker = await env.startBroker('gantry', { ...options, grpcPort: 0, conf });
        const { namesrvAddr: namesrv, brokerAddr } = broker;
        const mqadmin = (command: string, ...args: string[]) => env.java.mqadmin([command, '-n', namesrv, ...args]);
        const set = ['topics', 'set', KEPT, '--queues', '4', '--keep', '30d', '-n', namesrv];
        assert.equal(spawnSync(process.execPath, [GANTRY_ENTRY, ...set], { stdio: 'inherit' }).status, 0);
        const sends = sent(
          await env.java.run('produce', { namesrv, topic: KEPT, prefix: 'kept', count: COUNT, keys: true }),
        );
        await env.java.run('produce', {
          namesrv,
          topic: OLD,
          prefix: 'old',
          count: 100,
          size: 3000,
          'compress-over': 1_000_000,
        });
        const before = await drain(env.java, broker, [OLD, KEPT]);
        await until('the files have left the disk', async () => {
          await call(brokerAddr, RequestCode.DELETE_EXPIRED_COMMITLOG, {});
          return readdirSync(join(storeDir, 'commitlog')).length <= 2;
        });
        assertSame(await drain(env.java, broker, [OLD, KEPT]), before, 'read from the shared pieces');

        await mqadmin('updateBrokerConfig', '-b', brokerAddr, '-k', 'gantryBucketReservedHours', '-v', '0');
        await until('the shared pieces have expired', async () => {
          const { fields } = await call(brokerAddr, RequestCode.GET_MIN_OFFSET, { topic: OLD, queueId: '0' });
          return Number(fields['offset']) > 10;
        });
        assert.match(await mqadmin('queryMsgByKey', '-t', KEPT, '-k', 'kept-key-0'), /[0-9A-F]{32}/);
        assert.match(
          await mqadmin('queryMsgByUniqueKey', '-t', KEPT, '-i', String(sends[0]!['msgId'])),
          /Queue Offset: +0/,
        );
        assert.match(
          await mqadmin('queryMsgById', '-t', KEPT, '-i', String(sends[0]!['offsetMsgId'])),
          /Queue Offset: +0/,
        );
        const consumer = env.java.start('consume', { namesrv, topic: KEPT, group: 'G-Cold' });
        await consumer.until('all messages', (rows) => received(rows).length >= COUNT);
        await consumer.close();
        await mqadmin('resetOffsetByTime', '-g', 'G-Cold', '-t', KEPT, '-s', '1');
        const queue = { consumerGroup: 'G-Cold', topic: KEPT, queueId: '0' };
        assert.equal((await call(brokerAddr, RequestCode.QUERY_CONSUMER_OFFSET, queue)).fields['offset'], '0');

        await mqadmin('updateSubGroup', '-b', brokerAddr, '-g', 'G-Grpc');
        await call(brokerAddr, RequestCode.UPDATE_CONSUMER_OFFSET, {
          consumerGroup: 'G-Grpc',
          topic: KEPT,
          queueId: '0',
          commitOffset: '0',
        });
        const grpc = env.grpc('node').start('simple', { endpoints: broker.grpcAddr!, topic: KEPT, group: 'G-Grpc' });
        await grpc.until('the messages of a queue', (rows) => received(rows).length >= COUNT / 4);
        await grpc.close();
        await broker.stop();

        const java = await env.startBroker('java', { ...options, port: splitAddress(brokerAddr)[1] });
        const left = await drain(env.java, java, [OLD]);
        assert.ok(left.size > 0);
        assertContains(before, left, 'RocketMQ reads what the disk has');
        const update = [
          'updateTopic',
          '-n',
          java.namesrvAddr,
          '-b',
          java.brokerAddr,
          '-t',
          KEPT,
          '-a',
          '+reserve.time=5',
        ];
        assert.match(await env.java.mqadmin(update), /success/);
        await java.stop();
      },
    },
  ],
};
