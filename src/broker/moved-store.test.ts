// Stores that were copied incompletely, or belong to another user.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger } from '../common/index.ts';
import { Broker } from './index.ts';
import { TimerBroker } from './produce/timer/timer-broker.test.support.ts';

/** Opens a store with messages after `change`, and returns the warnings. */
async function warningsAfter(change: (world: TimerBroker) => void): Promise<readonly string[]> {
  const world = await new TimerBroker().start();
  await world.at(world.clock.now() + 1000, 'm');
  await world.pass(3000);
  await world.stop();
  change(world);
  const logger = new CollectingLogger();
  const broker = await Broker.start({
    storeConfig: {
      storePathRootDir: '/store',
      mappedFileSizeCommitLog: 256 * 1024,
      mappedFileSizeConsumeQueue: 20_000,
      maxHashSlotNum: 100,
      maxIndexNum: 400,
    },
    config: { ...world.config, listenPort: 0, brokerIP1: '127.0.0.1' },
    host: '127.0.0.1',
    deps: { fs: world.fs, logger },
  });
  await broker.stop();
  return logger.texts('warn');
}

test('a store without its folder config opens, and one line says what that means', async () => {
  const warnings = await warningsAfter(({ fs }) => fs.removeTree('/store/config'));
  const [warning] = warnings.filter((text) => text.includes('/store/config/topics.json'));
  assert.match(warning!, /consumerOffset\.json.* do not exist: topics are hidden until they are created again/);
});

test('a table that the system does not let us read refuses the start: its backup is older', async () => {
  await assert.rejects(
    warningsAfter(({ fs }) => {
      for (const name of ['topics.json', 'topics.json.bak']) fs.open(`/store/config/${name}`, 'create').close();
      fs.fail({ operation: 'open', path: '/store/config/topics.json' });
    }),
    { code: 'IO' },
  );
});
