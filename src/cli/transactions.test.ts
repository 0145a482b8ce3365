// The operator's commands about open transactions, as processes, against a broker in this one.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { silentLogger, systemClock } from '../common/index.ts';
import { propertiesText } from '../message/index.ts';
import { TRANS_GROUP, TRANS_HALF_TOPIC } from '../protocol/index.ts';
import { RemotingClient, RequestCode } from '../remoting/index.ts';
import { startBroker } from '../testing/index.ts';

const program = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
const run = promisify(execFile);

test('open transactions are listed, committed, rolled back and asked about anew', () => operate({}));
test('the same without an index', () => operate({ messageIndexEnable: false }));

async function operate({ messageIndexEnable = true }): Promise<void> {
  const storeConfig = { messageIndexEnable };
  const server = await startBroker({ storeConfig });
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  try {
    const send = (id: string) =>
      client.invoke(
        server.broker.address,
        RequestCode.SEND_MESSAGE,
        {
          producerGroup: 'PG',
          topic: 'T',
          defaultTopic: 'TBW102',
          defaultTopicQueueNums: 1,
          queueId: 0,
          sysFlag: 4,
          bornTimestamp: Date.now(),
          flag: 0,
          properties: propertiesText(
            new Map([
              ['UNIQ_KEY', id],
              ['TRAN_MSG', 'true'],
              ['PGROUP', 'PG'],
            ]),
          ),
          reconsumeTimes: 0,
          unitMode: false,
        },
        Buffer.from('x'),
        5000,
      );
    for (const id of ['u1', 'u2', 'u3']) assert.equal((await send(id)).code, 0);
    const gantry = async (...words: string[]): Promise<string> => {
      const all = ['transactions', ...words, '-n', server.namesrvAddress];
      return (await run(process.execPath, [program, ...all])).stdout;
    };
    const listed = async (): Promise<string[]> => {
      const lines = (await gantry('list', '--json')).split('\n').filter((line) => line !== '');
      return lines.map((line) => (JSON.parse(line) as { id: string }).id);
    };
    assert.deepEqual(await listed(), ['u1', 'u2', 'u3']);
    const [line] = (await gantry('list')).split('\n');
    assert.match(line!, /^u1\tT\tPG\t0 checks\t/);
    const { offsetMsgId } = JSON.parse((await gantry('list', '--json')).split('\n')[1]!);
    const pulledHalves = (): number => {
      const { traffic } = server.broker.internals;
      return traffic.gets.find(traffic.groupKey(TRANS_HALF_TOPIC, TRANS_GROUP))?.messages ?? 0;
    };
    const pulledBefore = pulledHalves();
    assert.match(await gantry('commit', 'u1'), /^commit: u1 on /);
    await gantry('rollback', offsetMsgId, '--json');
    assert.equal(pulledHalves() === pulledBefore, messageIndexEnable, 'the index saves reading the other transactions');
    await gantry('recheck', 'u3');
    await assert.rejects(gantry('commit', 'nobody'), /no open transaction nobody.*recheck" reopens a parked/);
    const { transactions, store } = server.broker.internals;
    assert.equal(transactions.metrics.count('T'), 1);
    assert.equal(store.maxOffsetInQueue('T', 0), 1);
    await transactions.check();
    assert.deepEqual(await listed(), ['u3']);
    assert.equal(await gantry('list', '--parked', '-b', server.broker.internals.config.brokerName), '');
    // A broker that refuses to be read must not look like one without open transactions.
    server.faults.busy = true;
    await assert.rejects(gantry('list'), /SYSTEM_BUSY/);
  } finally {
    await client.close();
    await server.stop();
  }
}
