// Where gantry proxy listens (the program itself, as a process).

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';

const program = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
const folder = mkdtempSync(`${tmpdir()}/gantry-proxy-`);
after(() => rmSync(folder, { recursive: true, force: true }));

/** Starts a proxy on a free port, and says which of this machine's loopback addresses it answers on. */
async function listensOn(...args: string[]): Promise<{ grpcAddr: string; reached: string[] }> {
  const child = spawn(process.execPath, [program, 'proxy', '-n', '127.0.0.1:1', '--port', '0', '--json', ...args], {
    cwd: folder,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  try {
    const line = await new Promise<string>((resolve, reject) => {
      child.stdout.once('data', (data) => resolve(String(data)));
      child.once('close', (code) => reject(new Error(`ended with ${code}`)));
    });
    const { grpcAddr } = JSON.parse(line) as { grpcAddr: string };
    const port = Number(grpcAddr.split(':')[1]);
    const reached: string[] = [];
    for (const host of ['127.0.0.1', '127.0.0.2']) if (await accepts(host, port)) reached.push(host);
    return { grpcAddr, reached };
  } finally {
    child.kill();
  }
}

function accepts(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false));
    socket.once('connect', () => socket.destroy());
  });
}

// Elsewhere 127.0.0.2 is no address of the machine.
const skip = process.platform !== 'linux';

test('without a file a proxy listens on 127.0.0.1 alone', { skip }, async () => {
  const { grpcAddr, reached } = await listensOn();
  assert.match(grpcAddr, /^127\.0\.0\.1:\d+$/);
  assert.deepEqual(reached, ['127.0.0.1']);
});

test("with --host, or with RocketMQ's file, it listens on all addresses", { skip }, async () => {
  assert.deepEqual((await listensOn('--host', '0.0.0.0')).reached, ['127.0.0.1', '127.0.0.2']);
  const file = `${folder}/rmq-proxy.json`;
  writeFileSync(file, '{"rocketMQClusterName": "DefaultCluster"}\n');
  assert.deepEqual((await listensOn('-c', file)).reached, ['127.0.0.1', '127.0.0.2']);
});
