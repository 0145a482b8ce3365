// What metrics cost: a scrape with 1,000 groups that are behind, and sends with metrics on and off.
// Also how long commands take from start to end.
// npm run bench -- metrics -- [--rounds 9] [--seconds 2]

import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { type ExtFields, RemotingClient, RequestCode, toJsonBytes } from '../../src/remoting/index.ts';
import { GantrySystem } from '../../test/interop/gantry-system.ts';
import type { RunningBroker } from '../../test/interop/system.ts';
import { Gantry } from '../../test/monitoring/gantry.ts';
import { Scrape } from '../../test/monitoring/scrape.ts';
import { type DrivenFigures, drive } from '../load/drive.ts';
import { createTopic } from '../load/requests.ts';
import { spread } from '../report/report.ts';
import { SEND } from '../throughput/workloads.ts';

const GROUPS = Array.from({ length: 1000 }, (_, i) => `group-${i}`);
const SHAPE = { ...SEND, mixQueues: true };

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '9' }, seconds: { type: 'string', default: '2' } },
});
const base = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
const ports = new Ports();
const system = new GantrySystem(ports, base);
const port = await ports.take();

/** Sends to a new broker. `after` gets the broker with these messages. */
async function send(
  metricsExporterType: string,
  after?: (broker: RunningBroker) => Promise<void>,
): Promise<DrivenFigures> {
  const storeDir = join(base, 'store');
  const conf = { metricsExporterType, metricsPromExporterHost: '127.0.0.1', metricsPromExporterPort: port };
  const broker = await system.startBroker({ storeDir, plain: true, conf });
  try {
    const { brokerAddr: addr, pid } = broker;
    await createTopic(addr, SHAPE.topic, SHAPE.queues);
    const figures = await drive('send', { ...SHAPE, addr, pid, seconds: Number(values.seconds), warmup: 2 }, undefined);
    await after?.(broker);
    return figures;
  } finally {
    await broker.kill();
    rmSync(storeDir, { recursive: true });
  }
}

async function scrape({ brokerAddr, pid }: RunningBroker): Promise<void> {
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  const ask = (code: number, fields: ExtFields, body?: object): Promise<unknown> =>
    client.invoke(brokerAddr, code, fields, body ? toJsonBytes(body) : null, 30_000);
  await ask(
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
    {},
    { groupConfigList: GROUPS.map((groupName) => ({ groupName })) },
  );
  for (const [round, moves] of [true, true, true, true, false, false, false].entries()) {
    for (let queueId = 0; moves && queueId < SHAPE.queues; queueId++) {
      await Promise.all(
        GROUPS.map((consumerGroup, i) =>
          ask(RequestCode.UPDATE_CONSUMER_OFFSET, {
            consumerGroup,
            topic: SHAPE.topic,
            queueId,
            commitOffset: 4 * i + round,
          }),
        ),
      );
    }
    const start = performance.now();
    const cpu = cpuMicros(pid);
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    const figures = `${(performance.now() - start).toFixed(0)} ms, ${(cpuMicros(pid) - cpu) / 1000} ms of CPU`;
    console.log(`scrape of 1,000 groups that ${moves ? 'have all moved' : 'stand still'}: ${figures}`);
    assert.ok(new Scrape(text).sum('rocketmq_consumer_lag_latency_milliseconds', { consumer_group: 'group-999' })! > 0);
  }
  await client.close();
}

async function commands({ namesrvAddr }: RunningBroker): Promise<void> {
  for (const words of ['status', 'topics', 'lag']) {
    const times: number[] = [];
    while (times.length < 5) {
      const start = performance.now();
      await new Gantry(namesrvAddr).run(words);
      times.push(performance.now() - start);
    }
    console.log(`gantry ${words}: ${spread(times)!.median.toFixed(0)} ms`);
  }
}

try {
  await send('PROM', (broker) => commands(broker).then(() => scrape(broker)));
  const runs = { DISABLE: [] as DrivenFigures[], PROM: [] as DrivenFigures[] };
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const [type, figures] of Object.entries(runs)) figures.push(await send(type));
  }
  for (const [type, figures] of Object.entries(runs)) {
    const { median, min, max } = spread(figures.map((run) => run.serverCpuMicros / run.messages))!;
    const rate = spread(figures.map((run) => run.perSecond))!.median.toFixed(0);
    console.log(
      `${type}: ${rate} sends/s, ${median.toFixed(3)} µs of CPU each (${min.toFixed(2)} to ${max.toFixed(2)})`,
    );
  }
} finally {
  rmSync(base, { recursive: true });
}
