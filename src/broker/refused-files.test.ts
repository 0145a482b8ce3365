import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeWhole } from '../io/index.ts';
import { Group } from './cluster/replication/role/group.test.support.ts';

for (const [file, content] of [
  ['config/gantrySettings.json', '{"table":{"timerMaxDelaySec":{"value":"77","atStart":{}}}}'],
  ['config/gantryResets.json', '{"table":{"T@G":{"0":"x"}}}'],
  ['gantry/restore.json', '{}'],
] as const) {
  test(`a start that ${file} refuses names that file`, async (t) => {
    const group = new Group(t);
    const before = await group.start();
    await group.send(before);
    await before.stop();
    writeWhole(before.internals.fs, `/store/${file}`, content, true);
    await assert.rejects(group.start({}, {}, before), { name: 'GantryError', message: new RegExp(file) });
  });
}

test('a plan of a compaction that holds no object does not end the start', async (t) => {
  const group = new Group(t);
  const before = await group.start();
  await before.stop();
  writeWhole(before.internals.fs, '/store/gantry/compaction-replacement.json', 'null', true);
  assert.equal(await group.send(await group.start({}, {}, before)), 0);
});
