// A tier that RocketMQ 5.5.0 has written. Every machine mounts its files, but only the first broker's store has their
// list, and the ends of the queues. Whichever member leads must serve all of its messages.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { tierFolder, tierListPath } from '../../../../src/bucket/java-tier/tier-list.ts';
import { makeDirectoryDurably, saveDurably, writeWhole } from '../../../../src/io/index.ts';
import { seedStore, segmentName } from '../../../../src/store/index.ts';
import { readTar } from '../../../compat/golden.ts';
import type { ProcessDependencies } from '../machine.ts';
import { BROKER_NAME, CLUSTER_NAME, LOG_FILE_BYTES, STORE, TIER } from '../set-up.ts';
import { createTopic, type Feature, type FeatureContext, readQueue } from './feature.ts';

const TOPIC = 'Tiered';
/** The number of messages that the tier has of each queue. */
const COUNTS = [99, 101];
const FILES = readTar(
  gunzipSync(readFileSync(new URL('../../../../../test/fixtures/550-tier.tar.gz', import.meta.url))),
);
const FOLDER = `${tierFolder({ ...TIER, brokerClusterName: CLUSTER_NAME } as never)}/${BROKER_NAME}`;

/** Puts the tier's files on a disk that lacks them. */
export function mountTier({ fs }: ProcessDependencies): void {
  if (fs.stat(`${FOLDER}.mounted`) !== undefined) return;
  for (const [name, bytes] of FILES) {
    const [, folder, file] = /^tier\/[^/]+\/tiered\/(.+)\/([^/]+)$/.exec(name) ?? [];
    if (file === undefined) continue;
    makeDirectoryDurably(fs, `${FOLDER}/${folder}`);
    writeWhole(fs, `${FOLDER}/${folder}/${file}`, bytes, true);
    fs.syncDirectory(`${FOLDER}/${folder}`);
  }
  saveDurably(fs, `${FOLDER}.mounted`, '');
}

/** Makes a store whose only file of the log has gone to the tier. */
export function leaveJavaStore(deps: ProcessDependencies): void {
  const { fs } = deps;
  const list = Buffer.from(FILES.get('store/config/tieredStoreMetadata.json')!).toString();
  for (const folder of ['commitlog', 'config', 'gantry']) makeDirectoryDurably(fs, `${STORE}/${folder}`);
  saveDurably(fs, tierListPath(STORE), list.replaceAll('"tiered/', `"${BROKER_NAME}/`));
  saveDurably(fs, `${STORE}/commitlog/${segmentName(LOG_FILE_BYTES)}`, new Uint8Array(LOG_FILE_BYTES));
  const beginnings = COUNTS.map((minOffset, queueId) => ({ topic: TOPIC, queueId, minOffset }));
  seedStore(deps, STORE, LOG_FILE_BYTES, beginnings);
}

export class JavaTier implements Feature {
  state: object = {};
  readonly #world: FeatureContext;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  create(): Promise<void> {
    return createTopic(this.#world, TOPIC, COUNTS.length);
  }

  async step(): Promise<void> {}

  async audit(): Promise<void> {
    const queueId = this.#world.random.int(COUNTS.length);
    const { names } = await readQueue(this.#world, TOPIC, queueId);
    assert.equal(names.size, COUNTS[queueId], `${names.size} messages of the Java tier's queue ${queueId} are read`);
    this.#world.count('reads of a Java tier');
  }
}
