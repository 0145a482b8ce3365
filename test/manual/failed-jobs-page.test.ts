// Runs the incident of docs/develop/failed-jobs.md: its code as one program, with its commands in between.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';
import { matches, read } from './pages.test.support.ts';

/** `shell` fails unless a command's output holds the text behind the arrow. A reader types slower than jobs fail. */
const BEGINNING = `
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startBroker } from 'gantry/testing';
await using broker = await startBroker();
process.env['NAMESRV_ADDR'] = broker.namesrvAddress;
async function shell(line) {
  const [command, expected] = line.split('# → ');
  const words = command.match(/'[^']*'|[^ ]+/g).map((word) => word.replaceAll("'", ''));
  const { stdout } = await promisify(execFile)(process.execPath, ['dist/lib/gantry.js', ...words.slice(1)]);
  if (!stdout.includes(expected)) throw new Error(line + ' has printed ' + stdout);
}
async function untilFailed() {
  const { length } = await broker.messages('mails');
  while ((await broker.listJobs('mailer').catch(() => undefined))?.waiting !== length) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
`;
const END = `
await broker.advance('2h');
await broker.waitUntilConsumed('mailer', { timeoutMs: 30_000 });
const letters = (await broker.messages('%DLQ%mailer')).map((letter) => letter.text());
console.log(JSON.stringify({ sent, letters }));
`;

test('the incident of docs/develop/failed-jobs.md goes as the page says, and no mail goes out twice', async () => {
  const page = read('docs/develop/failed-jobs.md');
  const [first, ...others] = Array.from(page.matchAll(/```(ts|sh)\n([\s\S]*?)```/g), ([, language, code]) =>
    language === 'ts' ? code : `for (const line of ${JSON.stringify(code!.trim().split('\n'))}) await shell(line);\n`,
  );
  assert.ok(others.length > 4);
  const program = `${BEGINNING}${first}await untilFailed();\n${others.join('')}${END}`;
  const { code } = await transform(program, { loader: 'ts', target: 'node26' });
  // Within the package's folder, its own name leads to the bundle.
  const args = ['--input-type=module', '-e', code];
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 120_000 });
  const afterwards = JSON.stringify({ sent: ['ann', 'bob', 'eve'], letters: ['nobody', 'eve'] });
  assert.deepEqual(stdout.trim().split('\n'), [...matches(page, /\/\/ → (.*)/g), afterwards]);
});
