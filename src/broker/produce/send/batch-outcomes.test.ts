import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, systemClock } from '../../../common/index.ts';
import { encodeBatch } from '../../../message/index.ts';
import { RemotingClient, RequestCode } from '../../../remoting/index.ts';
import { startBroker } from '../../../testing/index.ts';
import { LONG_BATCH_BYTES } from './long-batch-sends.ts';

for (const [size, bytes] of Object.entries({ short: 1, long: LONG_BATCH_BYTES })) {
  test(`the new members of a partly repeated ${size} batch pass its checks and get its properties`, async (t) => {
    const server = await startBroker({ topics: ['T'], config: { gantrySendDeduplicationEnable: true } });
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    t.after(() => Promise.all([client.close(), server.stop()]));
    const send = (ids: string, i = 'TAGS\x01paid\x02') => {
      const members = [...ids].map((id) => ({
        flag: 0,
        body: Buffer.alloc(bytes, id),
        properties: Buffer.from(`UNIQ_KEY\x01${id}\x02`),
      }));
      const header = { a: 'P', b: 'T', c: 'TBW102', d: 4, e: 0, f: 0, g: 0, h: 0, i, m: true };
      return client.invoke(server.broker.address, RequestCode.SEND_BATCH_MESSAGE, header, encodeBatch(members), 60_000);
    };
    const placesOf = async (ids: string): Promise<string[]> => (await send(ids)).ext['msgId']!.split(',');
    const [a, b] = await placesOf('ab');
    assert.match((await send('bx', 'DELAY\x013\x02')).remark!, /cannot be delayed/);
    const [c, again, d] = await placesOf('cbd');
    assert.equal(again, b);
    assert.deepEqual(await placesOf('abcd'), [a, b, c, d]);
    const stored = (await server.messages('T')).map((message) => `${message.text()[0]}:${message.tags}`);
    assert.deepEqual(stored, ['a:paid', 'b:paid', 'c:paid', 'd:paid']);
    assert.equal(server.broker.internals.stats.putDuplicates, 5);
  });
}
