// What access control and TLS cost: sends of 128 B, 8 × 64 in flight. Requests are signed before the clock starts.
//
//   node dist/bench/security.js [--seconds 3] [--rounds 3] [--no-java]

import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { RequestCode, signedFields } from '../src/remoting/index.ts';
import { requestFrame } from '../src/remoting/raw-peer.test.support.ts';
import { Connection, cpuMicros } from '../src/tools/bench/index.ts';
import { GantrySystem } from '../test/interop/gantry-system.ts';
import { JavaSystem } from '../test/interop/java-system.ts';
import { Ports } from '../test/interop/ports.ts';
import type { RunningBroker, System } from '../test/interop/system.ts';
import { prepareJava, withJavaProxy } from '../test/interop/toolchain.ts';
import { ACL_CONF, ADMIN, createShop, createTopic, SHOP, STATEFUL, sendFields, World } from '../test/security/world.ts';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    'no-java': { type: 'boolean' },
  },
});
const CONNECTIONS = 8;
const WINDOW = 64;
/** Different requests of a connection, which it sends again and again. */
const REQUESTS = 1024;
const CODE_AT = '{"code":'.length;

interface Case {
  readonly name: string;
  readonly broker: RunningBroker;
  readonly rounds: Array<{ rate: number; cpu: number }>;
}

/** All frames have one length. The first ones are repeated at the end, so that any window is one piece. */
function requestsOf(queue: number, isSigned: boolean): Buffer {
  const frames = Array.from({ length: REQUESTS }, (_, i) => {
    const body = randomBytes(128);
    const ext = {
      ...sendFields('orders-bench'),
      e: queue,
      g: Date.now() + i,
      i: `KEYS\u0001${1e6 + i}\u0002TAGS\u0001a\u0002`,
    };
    return requestFrame(RequestCode.SEND_MESSAGE_V2, 1e6 + i, isSigned ? signedFields(SHOP, ext, body) : ext, body);
  });
  return Buffer.concat([...frames, ...frames.slice(0, WINDOW)]);
}

async function measure({ broker, name }: Case, seconds: number): Promise<{ rate: number; cpu: number }> {
  let accepted = 0;
  let failure: Error | undefined;
  const connections = Array.from({ length: CONNECTIONS }, (_, queue) => {
    const requests = requestsOf(queue, name.includes('ACL'));
    const size = requests.length / (REQUESTS + WINDOW);
    let next = 0;
    let free = WINDOW;
    const chunk = (): void => {
      connection.write(requests.subarray(next * size, (next + free) * size));
      next = (next + free) % REQUESTS;
      free = 0;
    };
    const frame = (bytes: Buffer, header: number): void => {
      free++;
      if (bytes[header + CODE_AT] === 0x30) accepted++;
    };
    const connection: Connection = new Connection(
      broker.brokerAddr,
      { chunk, frame, closed: (error) => (failure = error) },
      WINDOW / 4,
      chunk,
      name.includes('TLS') ? { clientOptions: () => ({ rejectUnauthorized: false }) } : undefined,
    );
    return connection;
  });
  await delay(500);
  const [start, cpu, before] = [performance.now(), cpuMicros(broker.pid), accepted];
  await delay(seconds * 1000);
  const count = accepted - before;
  for (const connection of connections) connection.end();
  if (failure !== undefined) throw failure;
  return { rate: (1000 * count) / (performance.now() - start), cpu: (cpuMicros(broker.pid) - cpu) / count };
}

const base = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
const world = new World();
const cases: Case[] = [];

async function add(system: System, name: string, conf: Record<string, string> = {}): Promise<void> {
  console.error(`starting and warming up: ${name}`);
  const broker = await system.startBroker({ storeDir: join(base, `store-${cases.length}`), plain: true, conf });
  world.atEnd.push(() => broker.kill());
  const admin = world.asker(broker.brokerAddr, ADMIN);
  if (name.includes('ACL')) await createShop(admin);
  await createTopic(admin, 'orders-bench', CONNECTIONS);
  cases.push({ name, broker, rounds: [] });
  await measure(cases.at(-1)!, Number(values.seconds) * (system.kind === 'java' ? 12 : 1));
}

try {
  const ports = new Ports();
  const gantry = new GantrySystem(ports, base);
  await add(gantry, 'Gantry');
  await add(gantry, 'Gantry, ACL', ACL_CONF);
  await add(gantry, 'Gantry, ACL stateful', { ...ACL_CONF, authenticationStrategy: STATEFUL });
  await add(gantry, 'Gantry, TLS');
  if (!values['no-java']) {
    // The proxy's jars bring the native TLS library that a release of RocketMQ has.
    const tools = withJavaProxy(prepareJava(console.error), console.error);
    await add(new JavaSystem({ ...tools, classPath: tools.proxyClassPath! }, ports, base, []), 'Java, TLS');
  }
  for (let round = 1; round <= Number(values.rounds); round++) {
    console.error(`round ${round}`);
    for (const one of cases) one.rounds.push(await measure(one, Number(values.seconds)));
  }
  const median = ({ rounds }: Case, key: 'rate' | 'cpu') =>
    rounds.map((round) => round[key]).sort((a, b) => a - b)[rounds.length >> 1]!;
  const rows = cases.map((one) => {
    const other = (one.name.includes('TLS') && cases[4]) || cases[0]!;
    const ratio = `${(median(one, 'rate') / median(other, 'rate')).toFixed(2)} × ${other.name}`;
    return [
      one.name,
      { 'sends/s': Math.round(median(one, 'rate')), 'CPU µs': Number(median(one, 'cpu').toFixed(2)), ratio },
    ];
  });
  console.table(Object.fromEntries(rows));
} finally {
  await world.close();
  rmSync(base, { recursive: true, force: true });
}
