// Shows what a broken invariant does to a server, to a broker inside a program, and to a client. The test runner fails
// a test in which anything is thrown uncaught.

import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { base, Run } from '../../src/cli/run.test.support.ts';
import { Producer } from '../../src/client/index.ts';
import { assert as assertInvariant, CollectingLogger } from '../../src/common/index.ts';
import { CommitLog } from '../../src/store/log/commit-log/commit-log.ts';
import { startBroker } from '../../src/testing/index.ts';

const BROKEN = /bug of its own \(broken invariant: a file of the log is dropped that is still needed\)/;

test('a server stops with one line and leaves `abort`, even if a catch block swallows the error', async () => {
  const commitLog = new URL('../../src/store/log/commit-log/commit-log.js', import.meta.url);
  const bug = `import { CommitLog } from '${commitLog}';
    CommitLog.prototype.appended = function () { try { this.dropFirst(); } catch {} };`;
  writeFileSync(`${base}/bug.mjs`, bug);
  const args = ['start', '--store', 'store', '--port', '0', '--namesrv-port', '0'];
  // The bundle's classes can't be reached from outside, so the program runs from its single modules.
  const program = fileURLToPath(new URL('../../src/bin/gantry.js', import.meta.url));
  const server = new Run(args, { NODE_OPTIONS: `--import=${base}/bug.mjs` }, program);
  const [, namesrv] = await server.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/);
  const sender = new Run(['produce', 'T', 'hello', '-n', namesrv!], {}, program);
  assert.equal(await server.end(), 1);
  await sender.stop('SIGKILL');
  const lines = server.stderr.trimEnd().split('\n');
  assert.equal(lines.filter((line) => line.includes('ERROR')).length, 1, server.stderr);
  assert.match(lines.at(-1)!, BROKEN);
  assert.ok(existsSync(`${base}/store/abort`));
  const next = new Run(args, {}, program);
  await next.until(/Ctrl-C stops it/);
  assert.equal(await next.stop(), 0);
});

for (const method of ['appended', 'commit', 'trim'] as const) {
  test(`a broker that fails in ${method} refuses sends until its restart, and another broker goes on`, async (t) => {
    const logger = new CollectingLogger();
    const options = { topics: ['T'], storeConfig: { flushDiskType: 'SYNC_FLUSH' } } as const;
    const server = await startBroker({ ...options, logger });
    const other = await startBroker(options);
    t.after(() => Promise.all([server.stop(), other.stop()]));
    await server.publish('T', { body: 'before' });
    const bug = t.mock.method(CommitLog.prototype, method, function (this: CommitLog) {
      this.dropFirst();
    });
    await server.publish('T', { body: 'during' }).catch(() => {});
    assert.equal((await server.broker.failed).code, 'INVARIANT');
    bug.mock.restore();

    await assert.rejects(server.publish('T', { body: 'refused' }), BROKEN);
    await other.publish('T', { body: 'elsewhere' });
    assert.equal(logger.texts('error').filter((text) => BROKEN.test(text)).length, 1);
    await server.restart();
    assert.equal(server.broker.internals.store.recovery.clean, false);
    await server.publish('T', { body: 'after' });
    const bodies = (await server.messages('T')).map((message) => message.text()).filter((body) => body !== 'during');
    assert.deepEqual(bodies.sort(), ['after', 'before']);
  });
}

test('a client that fails in a timer says so, refuses calls, and can be closed', async (t) => {
  const server = await startBroker({ topics: ['T'] });
  t.after(() => server.stop());
  const logger = new CollectingLogger();
  const producer = new Producer({ namesrvAddr: server.namesrvAddress, group: 'PG', logger });
  await producer.start();
  await producer.send({ topic: 'T', body: 'before' });
  const client = producer.instance;
  client.clock.soon(() => assertInvariant(false, 'two and two are five'));
  await new Promise((resolve) => client.failStop.onFailure(resolve));

  await assert.rejects(producer.send({ topic: 'T', body: 'refused' }), /broken invariant: two and two are five/);
  assert.match(logger.texts('error')[0]!, /two and two are five/);
  await producer.close();
});
