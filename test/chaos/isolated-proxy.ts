// The fault `isolate-proxy`. The proxy of the other clients is on their own machine, so this fault brings two proxies
// and a gRPC producer of its own. The producer knows them by one name, as it would behind DNS round robin.

import { mkdtempSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Producer } from 'rocketmq-client-nodejs';
import { silentLogger } from '../../src/common/index.ts';
import { until, within } from '../interop/wait.ts';
import type { Scene } from './faults.ts';
import { ANY_MACHINE, type Machine } from './machines.ts';
import { OwnProcess } from './server.ts';

export const PROXY_TOPIC = 'through-proxies';
/** Each use takes new ports, since grpc-js shares its back-off for an address among all clients of a process. */
let nextPort = 8081;
const START_MS = 30_000;
/** The partition outlasts this limit, so only another proxy can take the send. */
const MOVE_MS = 30_000;

/** A slave's machine loses the other two, while the producer uses the proxy there. */
export async function isolateProxy({ lasts, master, servers, slave }: Scene): Promise<void> {
  const { credentials, lan, proxy: usual, proxyConf } = servers;
  const port = nextPort;
  nextPort += 2;
  const dir = mkdtempSync(join(dirname(usual.dir), 'proxies-'));
  const startOn = async (machine: Machine): Promise<OwnProcess> => {
    const proxy = new OwnProcess(dir, `proxy-${machine.name}`, 'proxy', port, () => proxyConf!(port), machine);
    proxy.hasPreload = false;
    await proxy.start();
    return proxy;
  };
  const isolated = slave.machine!;
  const first = await startOn(isolated);
  const producer = new Producer({
    endpoints: `${ANY_MACHINE}:${port}`,
    namespace: '',
    logger: silentLogger,
    topics: [PROXY_TOPIC],
    ...(credentials && {
      sessionCredentials: { accessKey: credentials.accessKey, accessSecret: credentials.secretKey },
    }),
  });
  await within('the start of a gRPC producer', producer.startup(), START_MS);
  const sends = (): Promise<boolean> =>
    producer.send({ topic: PROXY_TOPIC, body: Buffer.from('pulse') }).then(Boolean, () => false);
  await until('a send through the first proxy', sends, START_MS);
  const second = await startOn(master.machine!);
  isolated.drop(lan!.machines.filter((other) => other !== isolated).map(({ ip }) => `ip saddr ${ip}`));
  await Promise.all([until('a send through another proxy than the isolated one', sends, MOVE_MS), lasts()]);
  isolated.drop([]);
  await producer.shutdown();
  await Promise.all([first, second].map((proxy) => proxy.stop('SIGTERM')));
}
