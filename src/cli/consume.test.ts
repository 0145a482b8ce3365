import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../common/until.test.support.ts';
import { base, Run, startServer, succeed } from './run.test.support.ts';

test('without a group, consume prints all each time, and needs and leaves no group', async () => {
  const file = `${base}/closed.conf`;
  writeFileSync(file, 'autoCreateSubscriptionGroup=false\n');
  const { run, namesrv } = await startServer(`${base}/look`, '-c', file, '--host', '127.0.0.1');
  const gantry = (...words: string[]) => succeed([...words, '-n', namesrv]);
  const groups = await gantry('groups', 'list', '--all');
  const early = new Run(['consume', 'orders', '--tags', 'paid', '--count', '1', '-n', namesrv]);
  await early.until(/keeps waiting until a broker has the topic orders/);
  await gantry('produce', 'orders', 'a', '--tags', 'new');
  await gantry('produce', 'orders', 'b', '--tags', 'paid');
  assert.deepEqual([await early.end(), early.stdout], [0, 'b\n']);
  for (let round = 0; round < 2; round++) {
    assert.deepEqual((await gantry('consume', 'orders', '--count', '2')).split('\n').sort(), ['', 'a', 'b']);
  }
  assert.equal(await gantry('groups', 'list', '--all'), groups);
  assert.equal(await run.stop(), 0);
  assert.equal(existsSync(`${base}/look/config/consumerOffset.json`), false, 'an offset was saved');
});

test('a new group begins at the first message, and --from-now skips even a young queue', async () => {
  const { run, namesrv } = await startServer(`${base}/now`);
  const gantry = (...words: string[]) => succeed([...words, '-n', namesrv]);
  await gantry('produce', 'orders', 'old');
  assert.equal(await gantry('consume', 'orders', '--group', 'first', '--count', '1'), 'old\n');
  for (const [body, ...group] of [['look'], ['group', '--group', 'late']]) {
    const consumer = new Run(['consume', 'orders', '--from-now', '-n', namesrv, ...group]);
    await until(async () => {
      await gantry('produce', 'orders', body!);
      return consumer.stdout !== '';
    });
    assert.equal(await consumer.stop('SIGINT'), 0, consumer.stderr);
    assert.deepEqual([...new Set(consumer.stdout.trimEnd().split('\n'))], [body]);
  }
  await run.stop();
});

test('without a group, a reader that goes away ends consume quietly', async () => {
  const { run, namesrv } = await startServer(`${base}/pipe`);
  await succeed(['produce', 'pipe', '-n', namesrv, '--quiet'], `${'a'.repeat(1000)}\n`.repeat(500));
  const consumer = new Run(['consume', 'pipe', '-n', namesrv]);
  await consumer.until(/a/);
  consumer.child.stdout.destroy();
  await succeed(['produce', 'pipe', 'more', '-n', namesrv]);
  assert.deepEqual([await consumer.end(), consumer.stderr], [0, '']);
  await run.stop();
});
