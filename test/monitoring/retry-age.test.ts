// The column AGE of `gantry lag` while messages wait for their retry.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PopBroker } from '../../src/broker/consume/pop/pop-broker.test.support.ts';
import { groupSnapshots } from '../../src/broker/operate/diagnosis/group-snapshots.ts';
import { registerSendBack } from '../../src/broker/produce/send/send-back.ts';
import { lagColumns, lagRows } from '../../src/cli/commands/lag.ts';
import { durationText } from '../../src/common/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';

const AGE = lagColumns(false).find(({ title }) => title === 'AGE')!;

for (const how of ['popped', 'sent back']) {
  test(`a message that was ${how} and waits for its retry has an age, and does not make its group late`, async () => {
    const w = await PopBroker.open();
    registerSendBack(w.broker, w.context);
    await w.send(['m0']);
    if (how === 'popped') await w.change((await w.pop()).popped[0]!, 300_000, { gantryFailed: true });
    else {
      const offset = (await w.drain())[0]!.physicalOffset;
      await w.ask(RequestCode.CONSUMER_SEND_MSG_BACK, { group: 'G', offset, delayLevel: 9 });
    }
    await w.pass(40_000, 1000);
    const report = { broker: { name: 'b' }, groups: await groupSnapshots(w.context, 'G') };
    for (const byQueue of [false, true]) {
      const row = lagRows(report, byQueue).find(({ retrying }) => retrying > 0)!;
      assert.deepEqual([AGE.text(row), row.lagMs], ['40 s', 0]);
      assert.equal(AGE.text({ ...row, retryingMs: undefined }), durationText(undefined));
    }
  });
}
