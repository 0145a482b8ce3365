// The bundle that ships, run by Bun instead of Node. Bun imitates Node's sockets, so each kind of port is tried.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Producer } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/common/index.ts';
import { RawClient } from '../../../src/proxy/grpc-client.test.support.ts';
import { Code } from '../../../src/proxy/protocol/codes.ts';
import type { SendMessageResponse } from '../../../src/proxy/protocol/responses.test.support.ts';
import { Child } from '../child.ts';
import { GANTRY_ENTRY } from '../gantry-system.ts';
import type { Env, Suite } from '../runner.ts';
import { prepareBun } from '../toolchain.ts';

const VERSION = '1.5.0';
const BODIES = [Buffer.from('short'), randomBytes(3_000_000)];

async function sendByRemoting(namesrvAddr: string, hasTls: boolean): Promise<void> {
  const tls = hasTls && { rejectUnauthorized: false };
  const producer = new Producer({ namesrvAddr, group: 'P', logger: silentLogger, tls, sendTimeoutMs: 30_000 });
  await producer.start();
  try {
    for (const body of BODIES) await producer.send({ topic: 'orders', body });
  } finally {
    await producer.close();
  }
}

async function sendByGrpc(address: string, tls: boolean): Promise<void> {
  const client = new RawClient(address, 'raw', { tls });
  try {
    for (const body of BODIES) {
      const message = { topic: { name: 'orders' }, systemProperties: { messageId: 'id', messageType: 1 }, body };
      const { messages } = await client.call<SendMessageResponse>('SendMessage', { messages: [message] });
      assert.equal(messages[0]?.status.code, Code.OK);
    }
  } finally {
    await client.shutdown();
  }
}

async function serve(env: Env): Promise<void> {
  const ports = ['--port', '--namesrv-port', '--proxy-port', '--dashboard-port'].flatMap((option) => [option, '0']);
  const words = [GANTRY_ENTRY, 'start', '--json', '--store', 'store', ...ports];
  const logFile = join(env.dir, 'bun.log');
  const server = Child.server('bun', prepareBun(VERSION), words, { cwd: env.dir, env: { HOME: env.dir }, logFile });
  try {
    const ready = await server.until(
      'the ready line',
      () => /^\{.*\}$/m.exec(readFileSync(logFile, 'utf8'))?.[0],
      60_000,
    );
    const { dashboardUrl, grpcAddr, namesrvAddr } = JSON.parse(ready);
    for (const tls of [false, true]) {
      await sendByRemoting(namesrvAddr, tls);
      await sendByGrpc(grpcAddr, tls);
    }
    const { rows } = (await (await fetch(`${dashboardUrl}/api/topics`)).json()) as {
      rows: Array<{ messages: number }>;
    };
    assert.deepEqual(
      rows.map(({ messages }) => messages),
      [4 * BODIES.length],
    );
  } finally {
    await server.kill();
  }
}

export const bun: Suite = {
  name: 'bun',
  needs: [],
  prepare: () => prepareBun(VERSION),
  shared: 'none',
  scenarios: [{ name: 'serves remoting, gRPC and the dashboard, with TLS and without', run: serve }],
};
