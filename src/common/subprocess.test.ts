import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { outputOf, Subprocess } from './subprocess.test.support.ts';

const FOREVER = 'setInterval(() => {}, 1000);';
const node = (code: string): Subprocess => new Subprocess(process.execPath, ['--input-type=module', '-e', code]);

test('a wait for output ends with the match, or without one when the program ends', async () => {
  const program = node(`console.log('port 7'); console.error('late'); ${FOREVER}`);
  const never = program.printed(/never/);
  assert.equal((await program.printed(/port (\d)/))?.[1], '7');
  assert.equal((await program.printed(/late/))?.[0], 'late');
  assert.equal(await program.stop('SIGKILL'), 'SIGKILL');
  assert.equal(await never, undefined);
  assert.deepEqual(Subprocess.running(), []);
});

test('a program that fails, hangs or is missing gives an error that says so', async () => {
  assert.equal(await node("console.log('fine')").succeeded(), 'fine\n');
  await assert.rejects(node("console.error('b' + 'ad'); process.exitCode = 3").succeeded(), /ended with 3: bad$/);
  await assert.rejects(outputOf(process.execPath, ['-e', FOREVER], { timeoutMs: 1 }), /ended with SIGKILL/);
  await assert.rejects(outputOf('./no-such-program', []), { code: 'ENOENT' });
});

test('a program does not outlive the process that started it', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  // The open connection keeps the inner program alive, and closes when it is killed.
  const inner = `require('node:net').connect(${(server.address() as AddressInfo).port}, '127.0.0.1')`;
  const outer = node(`
    import { Subprocess } from '${new URL('./subprocess.test.support.js', import.meta.url)}';
    new Subprocess(process.execPath, ['-e', ${JSON.stringify(inner)}]);
    process.stdin.on('data', () => process.exit(0));`);
  const [socket] = await once(server, 'connection');
  const closed = new Promise((resolve) => socket.on('error', () => {}).on('close', resolve));
  outer.child.stdin!.write('exit');
  assert.equal(await outer.ended, 0);
  await closed;
});
