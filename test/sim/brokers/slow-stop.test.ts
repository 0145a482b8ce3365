import assert from 'node:assert/strict';
import { scenario } from './scenario.ts';

scenario('a stop logs the step that it waits for, and a quick one logs none', { mode: 'single' }, async (s) => {
  const waits = (): string[] => s.lines.filter((line) => line.includes('the shutdown waits for'));
  const broker = await s.master();
  await s.restart(broker);
  await s.send();
  assert.deepEqual(waits(), []);
  broker.diskMs = 5000;
  await broker.stop();
  assert.match(waits().join('\n'), /the shutdown waits for the store/);
});
