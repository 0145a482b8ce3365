// Several brokers from one command, with RocketMQ's own mqadmin and clients.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ACL_CONF, ADMIN, ConfiguredCluster, createShop, SHOP } from '../../security/configured-cluster.ts';
import { Child } from '../child.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import { isRegistered } from '../probe.ts';
import { received, sent } from '../rows.ts';
import type { Suite } from '../runner.ts';
import { CLUSTER_NAME, writeBrokerConf } from '../system.ts';
import { until } from '../wait.ts';

export const container: Suite = {
  name: 'container',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    {
      name: 'mqadmin adds a broker to a container and removes one, and a Java producer uses them',
      async run(env) {
        const { addr: namesrvAddr } = await env.startNamesrv('gantry');
        const brokerOf = async (brokerName: string) => {
          const port = await env.freePort();
          const file = join(env.dir, `${brokerName}.conf`);
          writeBrokerConf(file, { brokerName, port, namesrvAddr: '', storeDir: join(env.dir, brokerName) });
          return { file, isListed: () => isRegistered(namesrvAddr, `127.0.0.1:${port}`) };
        };
        const a = await brokerOf('a');
        const b = await brokerOf('b');
        const c = await brokerOf('c');
        const port = await env.freePort();
        const file = join(env.dir, 'container.conf');
        const lines = [`listenPort=${port}`, 'bindAddress=127.0.0.1', `namesrvAddr=${namesrvAddr}`];
        writeFileSync(file, [...lines, `brokerConfigPaths=${a.file}:${b.file}`].join('\n'));
        const child = Child.server('Gantry container', process.execPath, [GANTRY_ENTRY, 'container', '-c', file], {
          logFile: join(env.dir, 'container.log'),
        });
        const mqadmin = (name: string, broker: string) =>
          env.java.mqadmin([name, '-n', namesrvAddr, '-c', `127.0.0.1:${port}`, '-b', broker]);
        try {
          await until('the container is ready', () => child.hasLogged('is ready'));
          assert.match(await mqadmin('addBroker', c.file), /add broker to \S+ success/);
          assert.match(await mqadmin('removeBroker', `${CLUSTER_NAME}:a:0`), /remove broker from \S+ success/);
          await assert.rejects(mqadmin('removeBroker', `${CLUSTER_NAME}:a:0`), /CODE: 211 .*has no broker/);
          assert.deepEqual(await Promise.all([a, b, c].map((broker) => broker.isListed())), [false, true, true]);
          const rows = await env.java.run('produce', { namesrv: namesrvAddr, topic: 'orders', count: 16 });
          assert.equal(sent(rows).length, 16);
          assert.equal((await child.signal('SIGTERM')).code, 0);
        } finally {
          await child.kill();
        }
      },
    },
    {
      name: 'two brokers with access control serve a gRPC producer and a Java consumer',
      async run(env) {
        const world = new ConfiguredCluster();
        try {
          const broker = await env.startBroker('gantry', { brokers: 2, conf: ACL_CONF, grpcPort: 0 });
          const second = broker.brokerAddr.replace(/\d+$/, (port) => String(Number(port) + 10));
          for (const address of [broker.brokerAddr, second]) await createShop(world.asker(address, ADMIN));
          const options = { user: SHOP.accessKey, password: SHOP.secretKey, topic: 'orders' };
          const produce = (more: object) =>
            env
              .grpc('node')
              .start('produce', { ...options, endpoints: broker.grpcAddr!, ...more })
              .finish();
          assert.equal(sent(await produce({ count: 8 })).length, 8);
          assert.match(await produce({ password: 'wrong' }).then(JSON.stringify, String), /check signature failed/);
          const consumer = env.java.start('consume', { ...options, namesrv: broker.namesrvAddr, group: 'shop' });
          await consumer.until('8 messages', (rows) => received(rows).length >= 8).finally(() => consumer.kill());
          for (const address of [broker.brokerAddr, second]) {
            const { ext } = await world.asker(address, ADMIN)('GET_MAX_OFFSET', { topic: 'orders', queueId: 0 });
            assert.ok(Number(ext['offset']) > 0, `${address} has no messages`);
          }
          await broker.stop();
        } finally {
          await world.close();
        }
      },
    },
  ],
};
