// Measures what a feature costs the sends, beside a broker without it. The generator runs in this process, so that it
// stays compiled, and repeats its requests, so that it spends no time on signatures.

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { BrokerOptions } from '../../test/interop/system.ts';
import {
  ACL_CONF,
  ADMIN,
  ConfiguredCluster,
  createShop,
  createTopic,
  grant,
  SHOP,
  STATEFUL,
} from '../../test/security/configured-cluster.ts';
import { loadOn, type Security, withPeakMemory } from '../load/drive.ts';
import { setQuota } from '../load/requests.ts';
import { inTurns } from '../method/rounds.ts';
import { type SharedBroker, startShared } from '../method/shared-brokers.ts';
import type { WorkloadResult } from '../report/report.ts';
import type { RowDependencies } from '../rows.ts';
import { SEND, sendFigures } from './workloads.ts';

export interface Feature {
  name: string;
  /** Each of these lengths of a body gives a result. */
  sizes: readonly number[];
  /** `bucket` is the URL of an empty directory. */
  conf?(bucket: string): BrokerOptions['conf'];
  security?: Security;
  /** Sets up the broker that has the feature. */
  prepare?(addr: string): Promise<void>;
}

/** The user SHOP may use topics whose names begin so. */
const TOPIC = 'orders-bench';
/** After this long, the code is compiled and the backup uploads at the pace of the sends. */
const WARM_SECONDS = 6;
const UNREACHED = { sendMessages: 1e8, sendBytes: 1e11 };

export const FEATURES: readonly Feature[] = [
  { name: 'acl', sizes: [1024], conf: () => ACL_CONF, security: { credentials: SHOP } },
  {
    name: 'acl-stateful',
    sizes: [128, 1024],
    conf: () => ({ ...ACL_CONF, authenticationStrategy: STATEFUL }),
    security: { credentials: SHOP },
  },
  { name: 'tls', sizes: [128, 1024], security: { usesTls: true } },
  { name: 'quota', sizes: [128], prepare: (addr) => setQuota(addr, `Topic:${TOPIC}`, UNREACHED) },
  { name: 'bucket', sizes: [1024], conf: (gantryBucket) => ({ gantryBucket }) },
  {
    // Indexing can't wait if the disk is to keep next to nothing. A short run must finish several files.
    name: 'bucket-indexing',
    sizes: [1024],
    conf: (gantryBucket) => ({
      ...{ gantryBucket, gantryLocalReservedBytes: 1 },
      ...{ mappedFileSizeCommitLog: 256 * 1024 * 1024, cleanResourceInterval: 1000 },
    }),
  },
];

export async function measureFeature(feature: Feature, deps: RowDependencies): Promise<WorkloadResult[]> {
  const { gantry, effort, say } = deps;
  const dir = join(deps.base, feature.name);
  const brokers: SharedBroker[] = [];
  const results: WorkloadResult[] = [];
  try {
    for (const conf of [{}, feature.conf?.(pathToFileURL(join(dir, 'bucket')).href)]) {
      const broker = await startShared(gantry, 'default', join(dir, `store-${brokers.length}`), conf);
      brokers.push(broker);
      await broker.run(() =>
        createForShop(broker.addr, [TOPIC], SEND.queues, conf?.['authenticationEnabled'] !== undefined),
      );
    }
    await brokers[1]!.run(async () => feature.prepare?.(brokers[1]!.addr));
    for (const size of feature.sizes) {
      const turnOf = (seconds: number) => async (broker: SharedBroker) => {
        const { addr, pid } = broker;
        const target = { addr, pid, security: broker === brokers[0] ? undefined : feature.security };
        const send = { ...SEND, topic: TOPIC, size, keys: true, tags: false, repeats: true };
        const load = async () => (await loadOn(target, { send, seconds, warmup: 0.1 })).sends.statistics();
        return sendFigures(await withPeakMemory(pid, load));
      };
      await inTurns(brokers, 1, turnOf(WARM_SECONDS));
      const [without, withIt] = await inTurns(brokers, effort.rounds, turnOf(effort.seconds));
      const title = `${feature.name}, 8 × 64 in flight, ${size} B, keys`;
      results.push({
        name: `${feature.name}-${size}`,
        title,
        java: [],
        gantry: withIt!,
        others: { without: without! },
      });
      say(`${title}: done`);
    }
  } finally {
    for (const broker of brokers) await broker.remove();
    rmSync(dir, { recursive: true, force: true });
  }
  return results;
}

/** Creates topics, and with `hasAcl` the user SHOP. */
export async function createForShop(
  addr: string,
  topics: readonly string[],
  queues: number,
  hasAcl: boolean,
): Promise<void> {
  const world = new ConfiguredCluster();
  try {
    const admin = world.asker(addr, ADMIN);
    if (hasAcl) {
      await createShop(admin);
      // Java asks for Get when a consumer looks up the end of a queue.
      await grant(admin, 'Topic:orders*', 'Pub,Sub,Get');
    }
    for (const topic of topics) await createTopic(admin, topic, queues);
  } finally {
    await world.close();
  }
}
