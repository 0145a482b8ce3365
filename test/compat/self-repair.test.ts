// The background pass over stores that RocketMQ has written: it must find nothing to mend.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MessageStore } from '../../src/store/index.ts';
import { goldenManifest } from './golden.ts';
import { goldenDisk, ROOT, storeConfig } from './open-store.ts';

for (const name of ['497-plain-crash', '550-ext', '550-features', '550-ipv6', '550-writewithoutmmap']) {
  test(`${name}: two passes read the whole log and find no damage`, async (t) => {
    const clock = new FakeClock(1_796_500_000_000);
    const logger = new CollectingLogger();
    const config = {
      ...storeConfig(goldenManifest(name).brokerConf),
      gantryCheckPauseMillis: 0,
      fileReservedTime: 1e6,
    };
    const deps = { fs: goldenDisk(name), clock, logger, repair: {} };
    const store = await MessageStore.open({ ...config, storePathRootDir: ROOT }, deps);
    t.after(() => store.close());
    const told = logger.texts('warn').length;
    await until(() => store.statistics.repair!.passes >= 2, { step: () => clock.advance(50) });
    const { repaired, unrepaired, checkedBytes } = store.statistics.repair!;
    const nothing = { log: 0, queues: 0, index: 0 };
    assert.deepEqual([logger.texts('warn').slice(told), repaired, unrepaired], [[], nothing, nothing]);
    assert.ok(checkedBytes >= 2 * (store.watermarks.wrote - store.watermarks.minimum));
  });
}
