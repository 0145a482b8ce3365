// Runs the examples of the manual's first pages, on free ports.

import assert from 'node:assert/strict';
import { exec, execFile, spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { base, program, Run } from '../../src/cli/run.test.support.ts';
import { startBroker } from '../../src/testing/index.ts';
import { codeLinesOf, matches, read } from './pages.test.support.ts';

const IN_UNIX_SHELL = { skip: process.platform === 'win32' && 'needs a POSIX shell' };
const FREE_PORTS = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0', '--no-dashboard'];
/** One server lives through most of a tour, which takes over a minute on a busy machine. */
const TOUR_LIMIT_MS = 300_000;

/** Returns the commands of a page before the one that begins with `words`, and the commands from that one on. */
function commandsAround(page: string, words: string): { before: string[]; from: string[] } {
  const lines = codeLinesOf(page, 'sh');
  const at = lines.findIndex((line) => line.startsWith(words));
  assert.ok(at > 0, `${page} has no ${words}`);
  return { before: lines.slice(0, at), from: lines.slice(at) };
}

const firstSteps = commandsAround('docs/start/first-message.md', 'gantry start --replicas');
const SERVERS = {
  // The commands before the first start install Gantry.
  'one broker': firstSteps.before.slice(firstSteps.before.indexOf('gantry start')),
  'three replicas': firstSteps.from,
};

for (const [name, [start, ...lines]] of Object.entries(SERVERS)) {
  test(`the commands of docs/start/first-message.md for ${name} print what the page says`, IN_UNIX_SHELL, async () => {
    const server = new Run([...start!.split(' ').slice(1), ...FREE_PORTS]);
    const [banner, namesrv] = await server.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/);
    const env = { PATH: process.env['PATH'], HOME: base, NAMESRV_ADDR: namesrv };
    assert.ok(lines.length > 3);
    for (const line of lines) {
      const command = line.replace('MASTER_PID', () => /kill -9 (\d+)/.exec(banner)![1]!);
      const script = `gantry() { "${process.execPath}" "${program}" "$@"; }; ${command}`;
      const { stdout } = await promisify(exec)(script, { cwd: base, env, timeout: 60_000 });
      assert.ok(stdout.includes(line.split('# → ')[1] ?? ''), `${line} has printed ${stdout}`);
    }
    assert.equal(await server.stop(), 0);
  });
}

/** Runs commands that start and kill servers. Returns what each command has printed. */
async function followTour(lines: string[]): Promise<Map<string, string>> {
  const env = { PATH: process.env['PATH'], HOME: base, NAMESRV_ADDR: '' };
  const outputs = new Map<string, string>();
  let server!: Run;
  let store = '';
  for (const line of lines) {
    const [command = '', expected = ''] = line.split(/ +# → /);
    let output: string;
    if (command.startsWith('gantry start')) {
      store = /--store (\S+)/.exec(command)![1]!;
      server = new Run([...command.split(' ').slice(1), ...FREE_PORTS], {}, program, [], TOUR_LIMIT_MS);
      env.NAMESRV_ADDR = (await server.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/))[1]!;
      output = (await server.until(new RegExp(expected)))[0];
    } else {
      const typed = command
        .replace('PID', `$(cat ${store}/abort)`)
        .replace('node CLONE', `"${process.execPath}" "${process.cwd()}"`);
      const script = `gantry() { "${process.execPath}" "${program}" "$@"; }; ${typed}`;
      const { stdout, stderr } = await promisify(exec)(script, { cwd: base, env, timeout: 60_000 });
      output = stdout + stderr;
      if (command.startsWith('kill')) await server.end();
    }
    assert.ok(output.replaceAll(/ +/g, ' ').includes(expected), `${line} has printed ${output}`);
    outputs.set(command, output);
  }
  assert.equal(await server.stop(), 0);
  return outputs;
}

const design = commandsAround('docs/start/storage-design.md', 'gantry start -c design.conf');

test('the tour of docs/start/storage-design.md prints what the page says', IN_UNIX_SHELL, async () => {
  await followTour(design.before);
});

test('the commands of docs/start/storage-design.md show the effects that the page says', IN_UNIX_SHELL, async () => {
  const page = 'docs/start/storage-design.md';
  for (const [, name, text] of read(page).matchAll(/settings as `(\S+)`.*\n\n```properties\n([\s\S]*?)```/g)) {
    writeFileSync(`${base}/${name}`, text!);
  }
  const outputs = await followTour(design.from);

  // These numbers vary, so no arrow on the page can show them.
  const statistic = (name: string): number =>
    Number(new RegExp(`${name} +(\\d+) `).exec(outputs.get(`gantry stats | grep ${name}`)!)?.[1]);
  const flushes = statistic('Time_flush');
  assert.ok(flushes > 1 && flushes <= 500, `2,000 messages have needed ${flushes} flushes`);
  const bytesInPool = statistic('remainHowManyDataToCommit');
  assert.ok(bytesInPool > 100, `${bytesInPool} bytes wait in the pool`);
});

test('the first test of docs/develop/testing.md passes', async () => {
  const [code = ''] = matches(read('docs/develop/testing.md'), /```js\n([\s\S]*?)```/g);
  // Within the package's folder, its own name leads to the bundle. The runner's variables would change the output.
  const args = ['--test-reporter=tap', '--input-type=module', '-e', code];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: {} });
  assert.match(stdout, /^# pass 1$/m);
});

test("the README's programs print the message that they send, and the number of those that are due", async (t) => {
  const broker = await startBroker();
  t.after(() => broker.stop());
  const printed: string[] = [];
  for (const code of matches(read('README.md'), /```ts\n([\s\S]*?)```/g)) {
    const args = [
      '--input-type=module',
      '-e',
      code.replace('127.0.0.1:9876', broker.namesrvAddress).replace("'./my-store'", JSON.stringify(`${base}/my-store`)),
    ];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], timeout: 60_000 });
    // The consumer runs until it is stopped.
    printed.push((await createInterface(child.stdout)[Symbol.asyncIterator]().next()).value!);
    child.kill();
  }
  assert.deepEqual(printed, ['hello', '1', 'durable']);
});
