// The page for Prometheus, beside that of a Java broker under the same load.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { everyday } from '../../monitoring/everyday.ts';
import { Gantry } from '../../monitoring/gantry.ts';
import { runLoad, settled } from '../../monitoring/load.ts';
import { Scrape } from '../../monitoring/scrape.ts';
import type { Env, Suite } from '../runner.ts';
import type { SystemKind } from '../system.ts';

/** Gantry has no thread pools, and scans the merge buffer of pops only while it is in use. */
const JAVA_ONLY = /^rocketmq_(processor_watermark|pop_buffer_scan_time)/;
/** RocketMQ counts its light queues only since 5.5.1, and has no metrics of its process. */
const GANTRY_ONLY = /^(gantry_|process_|nodejs_|rocketmq_lmq_number)/;

async function scrapeUnderLoad(env: Env, kind: SystemKind, store: string): Promise<Scrape> {
  const port = await env.freePort();
  const conf = {
    metricsExporterType: 'PROM',
    metricsPromExporterHost: '127.0.0.1',
    metricsPromExporterPort: port,
    metricsLabel: 'zone:a',
  };
  const broker = await env.startBroker(kind, { storeDir: join(env.dir, store), conf });
  const close = await runLoad(broker.namesrvAddr);
  try {
    return await settled(() => Scrape.of(`http://127.0.0.1:${port}`));
  } finally {
    await close();
  }
}

/** Each name with its type, the names of its labels and its buckets. The unit is part of the name. */
function shapeOf({ samples, types }: Scrape): Set<string> {
  const lines = [
    ...[...types].map(([name, type]) => `${name} is a ${type}`),
    ...samples.flatMap(({ name, labels }) =>
      Object.entries(labels).map(([key, value]) => `${name} ${key === 'le' ? Number(value) : key}`),
    ),
  ];
  return new Set(lines.filter((line) => !GANTRY_ONLY.test(line) && !JAVA_ONLY.test(line)));
}

export const metrics: Suite = {
  name: 'metrics',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    {
      name: 'a scrape has the names, types, labels, buckets and counts of a Java broker',
      async run(env) {
        const ours = shapeOf(await scrapeUnderLoad(env, env.sutKind, 'store-1'));
        const java = shapeOf(await scrapeUnderLoad(env, 'java', 'store-2'));
        const missing = [...java].filter((line) => !ours.has(line));
        const extra = [...ours].filter((line) => !java.has(line));
        assert.deepEqual({ missing, extra }, { missing: [], extra: [] });
      },
    },
    {
      name: "gantry's everyday commands work with a Java broker",
      async run(env) {
        await everyday(new Gantry((await env.startBroker('java', {})).namesrvAddr));
      },
    },
  ],
};
