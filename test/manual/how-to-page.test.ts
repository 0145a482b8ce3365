// Runs the examples of docs/develop/recipes.md in their order, against a `gantry start` with the settings that the page
// names. Blocks of other languages than sh and ts are left out, because they need Java or RocketMQ's gRPC client.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { transform } from 'esbuild';

const GANTRY = 'dist/lib/gantry.js';
const FREE_PORTS = ['--port', '0', '--namesrv-port', '0', '--proxy-port', '0'];

/** This runs one command of the page, and fails unless its output holds the text behind the arrow. */
const SHELL = `
import { execSync } from 'node:child_process';
function shell(line) {
  const output = execSync('gantry() { "${process.execPath}" ${GANTRY} "$@"; }; ' + line, { encoding: 'utf8' });
  if (!output.includes(line.split('# → ')[1] ?? '')) throw new Error(line + ' has printed ' + output);
}
`;

const page = readFileSync('docs/develop/recipes.md', 'utf8');
const blocks = Array.from(page.matchAll(/```(\w+)\n([\s\S]*?)```/g), ([, language, code]) => ({
  language,
  code: code!,
}));

/** The first example has the imports and the producer. Each of the others is a block, which closes its own clients. */
function program(): string {
  const parts = blocks.map(({ language, code }) => {
    if (language === 'sh') return `${JSON.stringify(code.trim().split('\n'))}.forEach(shell);\n`;
    if (language !== 'ts') return '';
    return code.startsWith('import') ? code : `{\n${code}}\n`;
  });
  return SHELL + parts.join('');
}

test('the examples of docs/develop/recipes.md print what the page says', async (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-how-to-'));
  const settings = join(dir, 'broker.conf');
  writeFileSync(settings, blocks.find(({ language }) => language === 'properties')!.code);
  const options = ['-c', settings, '--host', '127.0.0.1', '--store', join(dir, 'store'), '--json', ...FREE_PORTS];
  const server = spawn(process.execPath, [GANTRY, 'start', ...options], { stdio: ['ignore', 'pipe', 'ignore'] });
  const ended = once(server, 'exit');
  context.after(async () => {
    server.kill();
    await ended;
    rmSync(dir, { recursive: true });
  });
  const ready = await createInterface(server.stdout)[Symbol.asyncIterator]().next();
  assert.ok(!ready.done, 'gantry start has ended before it was ready');

  const source = program();
  const { code } = await transform(source, { loader: 'ts', target: 'node26' });
  const env = { ...process.env, NAMESRV_ADDR: JSON.parse(ready.value).namesrvAddr };
  // Within the package's folder, its own name leads to the bundle.
  const args = ['--input-type=module', '-e', code];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, timeout: 120_000 });
  const printed = Array.from(source.matchAll(/\/\/ → (.*\n)/g), ([, line]) => line);
  assert.ok(printed.length > 5);
  assert.equal(stdout, printed.join(''));
});
