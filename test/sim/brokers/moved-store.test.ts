import assert from 'node:assert/strict';
import { attempt } from './operator.ts';
import { scenario } from './scenario.ts';
import { STORE } from './set-up.ts';

scenario(
  'a broker whose store was moved leaves nothing in its place, so it can be moved back',
  { mode: 'single' },
  async (s) => {
    const broker = await s.master();
    const sent = await s.send(3);
    broker.hasFaultyDisk = true;
    broker.disk.rename(STORE, '/data/moved');
    await s.sees('sends-refused');
    assert.equal(await attempt(s.operator.admin.createSubscriptionGroup('late', {})), undefined);
    await s.time.sleep(12_000);
    await broker.stop();
    assert.equal(broker.disk.stat(STORE), undefined);
    broker.disk.rename('/data/moved', STORE);
    broker.start();
    assert.deepEqual(await s.read(), sent);
  },
);
