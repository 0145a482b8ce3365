// Runs the example with which each page of the API reference begins, and compares what it prints with its comments.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { API_FOLDER } from '../../scripts/reference/api.ts';
import { startBroker } from '../../src/testing/index.ts';
import { matches, read } from './pages.test.support.ts';

const END = 'the example has reached its end';

for (const file of readdirSync(API_FOLDER).filter((name) => name !== 'types.md')) {
  test(`the example of ${file} prints what the page says`, { timeout: 120_000 }, async (t) => {
    const [example = ''] = matches(read(`${API_FOLDER}/${file}`), /```ts\n([\s\S]*?)```/g);
    const expected = new Set([...matches(example, /\/\/ → (.*)/g), END]);
    assert.ok(expected.size > 1, 'the example does not say what it prints');

    const broker = await startBroker({ topics: ['orders'] });
    const dir = mkdtempSync(join(tmpdir(), 'gantry-api-'));
    const program = example
      .replace('127.0.0.1:9876', broker.namesrvAddress)
      .replace("'./my-store'", JSON.stringify(dir));
    // Within the package's folder, its own name leads to the bundle.
    const child = spawn(process.execPath, ['--input-type=module', '-e', `${program}console.log('${END}');`], {
      env: { ...process.env, NAMESRV_ADDR: broker.namesrvAddress },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    // A new group begins at the end of the topic, so messages keep coming.
    let sent: Promise<unknown> = Promise.resolve();
    const sending = setInterval(() => {
      sent = sent.then(() => broker.publish('orders', { body: 'order-17', tags: 'paid' }));
    }, 100);
    t.after(async () => {
      clearInterval(sending);
      child.kill('SIGKILL');
      await Promise.all([exited, sent]);
      await broker.stop();
      rmSync(dir, { recursive: true });
    });

    // A consumer with a handler never exits, and prints its line for each message.
    const printed = new Set<string>();
    for await (const line of createInterface(child.stdout)) {
      if (printed.add(line).size === expected.size) break;
    }
    assert.deepEqual(printed, expected);
  });
}
