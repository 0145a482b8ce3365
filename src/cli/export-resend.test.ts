// Runs `gantry topics cat`, `produce` and `topics purge` as an operator does who corrects a topic's messages.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { type TestContext, test } from 'node:test';
import { SeededRandom } from '../common/index.ts';
import { startBroker } from '../testing/index.ts';
import { start, topic } from '../testing/jobs.test.support.ts';
import { base, complete, Run, succeed } from './run.test.support.ts';

async function withCommands(t: TestContext) {
  const rig = await start(t, { topics: [topic, 'copy'] });
  const env = { NAMESRV_ADDR: rig.mq.namesrvAddress };
  const run = async (words: string): Promise<string> => {
    const { code, stderr, stdout } = await complete(words.split(' '), env);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const produce = async (words: string, input: string | Buffer) => {
    const command = new Run(['produce', 'copy', '--timeout', '30s', ...words.split(' ').filter(Boolean)], env);
    command.child.stdin.end(input);
    return { code: await command.end(), stderr: command.stderr };
  };
  const lines = async (name: string) =>
    (await run(`topics cat ${name} --json`)).split('\n').flatMap((line) => (line ? [JSON.parse(line)] : []));
  return { ...rig, env, run, produce, lines };
}

test('an export that a Windows editor has saved is sent again with its contents and order, and new ids', async (t) => {
  const { lines, mq, produce, run } = await withCommands(t);
  // These bytes are seeded, because one draw in twenty contains the text that is searched for below.
  const random = new SeededRandom(1);
  const binary = Uint8Array.from({ length: 100_000 }, () => random.int(256));
  const bodies = [binary, 'two\nlines', 'ü'.repeat(5000), 'short'];
  for (const body of bodies)
    await mq.publish(topic, { body, shardingKey: 'k', tags: 't', keys: ['a', 'b'], properties: { own: 'v' } });
  await mq.publish(topic, { body: 'was delayed', delayMs: 1000 });
  await mq.advance('5s');
  const exported = await run(`topics cat ${topic} --json`);
  const saved = Buffer.from(`\ufeff${exported.replaceAll('\n', '\r\n')}\r\n`, 'utf16le');
  assert.deepEqual(await produce('--messages', saved), { code: 0, stderr: '' });
  const [before, after] = [await lines(topic), await lines('copy')];
  const contents = (all: typeof before) =>
    all
      .toSorted((a, b) => a.queueId - b.queueId)
      .map(({ body, bodyBase64, properties: { TAGS, KEYS, __SHARDINGKEY, own }, queueId }) => [
        queueId,
        body ?? bodyBase64,
        TAGS,
        KEYS,
        __SHARDINGKEY,
        own,
      ]);
  assert.deepEqual(contents(after), contents(before));
  assert.equal(new Set([...before, ...after].map(({ msgId }) => msgId)).size, 10);
  assert.equal(await run(`topics cat ${topic} --contains SHO -i --raw`), 'short\n');
});

test('a bad line sends nothing, and an interrupted resend goes on at the line that it names', async (t) => {
  const { env, mq, produce } = await withCommands(t);
  const input = Array.from({ length: 3000 }, (_, n) => `{"body":"m${n}"}\n`);
  const { code, stderr } = await produce('--messages', `${input.join('')}{"body":""}\n`);
  assert.deepEqual([code, await mq.messages('copy')], [1, []]);
  assert.match(stderr, /line 3001: the body is empty.*Nothing was sent/);
  if (process.platform === 'win32') return;
  const command = new Run(['produce', 'copy', '--messages', '--timeout', '30s'], env);
  command.child.stdin.end(input.join(''));
  // The broker runs in this process, so it answers no further send before the signal is on its way.
  const { store } = mq.broker.internals;
  const stop = store.onProgress(() => {
    if (store.maxOffsetInQueue('copy', 0, false) === 0) return;
    stop();
    command.child.kill('SIGINT');
  });
  assert.equal(await command.end(), 1);
  const [, next] = /interrupted.*--from-line (\d+)$/m.exec(command.stderr) ?? assert.fail(command.stderr);
  assert.equal((await produce(`--messages --quiet --from-line ${next}`, input.join(''))).code, 0);
  assert.deepEqual(
    (await mq.messages('copy')).map((one) => one.text()),
    input.map((_, n) => `m${n}`),
  );
});

test('formatted JSON and binary input are not split, unless that is asked for', async (t) => {
  const { mq, produce, run } = await withCommands(t);
  const document = `${JSON.stringify({ id: 17, items: ['tea'] }, null, 2)}\n`;
  for (const input of [document, Buffer.from('89504e470d0a1a0a0000000d', 'hex')]) {
    const { code, stderr } = await produce('', input);
    assert.deepEqual([code, /nothing was sent.*--file.*--lines/.test(stderr)], [1, true], stderr);
  }
  writeFileSync(`${base}/order.json`, document);
  await run('topics set copy --deduplication true');
  assert.doesNotMatch(await run('produce copy --file order.json --deduplication-id 17'), /duplicate/);
  assert.match(await run('produce copy --file order.json --deduplication-id 17'), /duplicate, not stored again/);
  assert.deepEqual(
    (await mq.messages('copy')).map((one) => one.text()),
    [document],
  );
  assert.equal((await produce('', '[INFO] one\n{"two":2}\n')).code, 0);
  assert.equal((await produce('--lines', '{\n}\n')).code, 0);
  assert.equal((await mq.messages('copy')).length, 5);
});

test('a purge is a preview without --yes, and the list of topics shows what it has freed', async (t) => {
  const { run, send } = await withCommands(t);
  await send('a 1', 'b 2');
  const size = async () =>
    JSON.parse(await run('topics --json')).find((one: { topic: string }) => one.topic === topic).bytes;
  assert.match(
    await run(`topics purge ${topic}`),
    /To purge: 2 messages of mails\.\nmails has no group yet.* loses 2 messages\.\nNothing was changed/,
  );
  assert.ok((await size()) > 200);
  assert.match(await run(`topics purge ${topic} --yes`), /Purged 2 messages of mails/);
  assert.deepEqual([await size(), await run(`topics cat ${topic}`)], [0, '']);
  assert.match(await run('events'), /purged 2 messages of mails/);
});

test('the tools for a stopped store leave out purged messages, also those that were delayed', async () => {
  const dir = `${base}/purged`;
  const directory = `${dir}/store`;
  {
    await using mq = await startBroker({ topics: [topic, 'other'], dir });
    const publish = async (name: string, body: string): Promise<void> => {
      for (const more of [{}, { delayMs: 3_600_000 }, { delayLevel: 17 }]) await mq.publish(name, { body, ...more });
    };
    await publish(topic, 'purged');
    await publish('other', 'kept');
    await succeed(['topics', 'purge', topic, '--yes', '-n', mq.namesrvAddress]);
    await publish(topic, 'kept');
  }
  for (const words of [
    ['cat', directory],
    ['tail', directory],
    ['grep', directory, 'e'],
  ]) {
    const bodies = (await succeed(['store', ...words, '--raw'])).match(/purged|kept/g);
    assert.deepEqual(bodies, Array(6).fill('kept'), words[0]);
  }
});
