// A Gantry slave whose log differs from that of its Java master. RocketMQ's stream has no means to say so.

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { call } from '../probe.ts';
import { assertSameLogs, MASTER, Member, SLAVE, untilCaughtUp } from '../replicas.ts';
import type { Suite } from '../runner.ts';
import { until } from '../wait.ts';

const SEND_MESSAGE_V2 = 310;

async function send(addr: string, count: number, text: string): Promise<void> {
  const header = { a: 'P', b: 'Split', c: 'TBW102', d: '1', e: '0', f: '0', g: '1', h: '0', i: '' };
  for (let n = 0; n < count; n++) {
    await until(
      'a send is accepted',
      async () => (await call(addr, SEND_MESSAGE_V2, header, Buffer.alloc(10_000, text))).code === 0,
    );
  }
}

export const divergence: Suite = {
  name: 'divergence',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    {
      name: 'a slave that took messages of its own stops; if told to, it keeps them aside and follows its Java master',
      async run(env) {
        const { addr } = await env.startNamesrv('gantry');
        const master = await new Member(env, addr, 'pair', { ...MASTER, inSyncReplicas: 1 }).start('java');
        await send(master.addr, 2, 'common');
        const conf = { ...SLAVE, gantryUncleanElections: false };
        const slave = await new Member(env, addr, 'pair', conf).start('gantry');
        const { storeDir } = slave.broker;
        for (const [own, others] of [
          [15, 8],
          [3, 20],
        ] as const) {
          const end = await untilCaughtUp(master);
          await slave.stop();
          const alone = await env.startBroker('gantry', { storeDir, smallFiles: true });
          await send(alone.brokerAddr, own, 'of the slave');
          await alone.stop();
          await send(master.addr, others, 'of the master');
          conf.gantryUncleanElections = false;
          await slave.start();
          await until('the slave stops', () =>
            slave.broker.tail(Infinity).includes(`lacks the messages from offset ${end} `),
          );
          await slave.stop();
          conf.gantryUncleanElections = true;
          await slave.start();
          await until('the slave names the place', () =>
            slave.broker.tail(Infinity).includes(`at ${end} and was truncated there`),
          );
          await assertSameLogs(master, slave);
          const folder = join(storeDir, 'gantry/cut');
          const kept = readFileSync(join(folder, readdirSync(folder).sort().at(-1)!));
          assert.ok(kept.length > own * 10_000 && kept.includes('of the slave'));
        }
      },
    },
  ],
};
