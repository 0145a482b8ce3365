import assert from 'node:assert/strict';
import { ResponseCode } from '../../../src/remoting/index.ts';
import { createGroup } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { scenario, TOPIC } from './scenario.ts';

const WANTS = { order: true, gantryOrder: 'key', gantryLease: true, invisibleTime: 30_000 };

for (const isTaken of [false, true]) {
  const title = `after a crash, a handle from before a reset that is ${isTaken ? 'in force' : 'pending'} finishes nothing`;
  scenario(title, { mode: 'single' }, async (s) => {
    const pops = new RawPops(s.operator, 'workers', TOPIC);
    const next = (): Promise<Popped> => s.until(async () => (await pops.pop(WANTS))?.[0], 500);
    await createGroup(s, 'workers');
    const sent = await s.send(3);
    await pops.ack(await next());
    const stale = await next();
    await s.time.sleep(100);
    const place = { topic: TOPIC, queueId: 0 };
    await s.operator.ask('INVOKE_BROKER_TO_RESET_OFFSET', {
      ...place,
      group: 'workers',
      offset: 0,
      timestamp: 0,
      isForce: true,
    });
    // A pull takes the reset, and leaves no newer pop that would outrank the handle.
    const pull = { ...place, consumerGroup: 'workers', queueOffset: 1, maxMsgNums: 1, sysFlag: 4, subscription: '*' };
    const { requests } = s.operator;
    if (isTaken) {
      await s.operator.atMaster((master) =>
        requests.ask(master, 'PULL_MESSAGE', pull, { allowed: [ResponseCode.PULL_OFFSET_MOVED] }),
      );
    }
    await s.time.sleep(12_000);
    const master = await s.master();
    master.end('kill');
    master.start();
    assert.equal(await s.until(() => pops.change(stale, WANTS.invisibleTime)), 'lost');
    await pops.ack(stale);
    for (const body of sent) {
      const job = await next();
      assert.equal(job.body, body);
      await pops.ack(job);
    }
  });
}
