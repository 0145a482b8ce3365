import assert from 'node:assert/strict';
import { createGroup } from './model/feature.ts';
import { RawPops } from './raw-pops.ts';
import { scenario, TOPIC } from './scenario.ts';

const LEASED = { order: true, gantryLease: true, invisibleTime: 30_000 };

for (const gantryOrder of ['key', 'queue']) {
  scenario(
    `a lease by ${gantryOrder} is lost once its message is done or its group is reset`,
    { mode: 'single' },
    async (s) => {
      const pops = new RawPops(s.operator, 'workers', TOPIC);
      const next = () => s.until(async () => (await pops.pop({ ...LEASED, gantryOrder }))?.[0]);
      await createGroup(s, 'workers');
      await s.send(2);
      const done = await next();
      await pops.ack(done);
      assert.equal(await pops.change(done, 30_000), 'lost');
      const running = await next();
      const reset = { topic: TOPIC, queueId: 0, group: 'workers', offset: 1, timestamp: 0, isForce: true };
      await s.operator.ask('INVOKE_BROKER_TO_RESET_OFFSET', reset);
      assert.equal(await pops.change(running, 30_000), 'lost');
    },
  );
}
