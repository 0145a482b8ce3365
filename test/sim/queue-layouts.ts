// Histories whose queues lie in RocksDB or in both kinds, and how their units are read from the disk.

import type { Random } from '../../src/common/index.ts';
import { type FileSystem, readWhole } from '../../src/io/index.ts';
import { isDatabase, openDatabase } from '../../src/io/rocksdb/index.ts';
import { boundKey, queueOffsetOfKey, unitRange } from '../../src/store/derived/rocksdb-queues/index.ts';
import type { MessageStoreConfig } from '../../src/store/index.ts';
import { ROOT } from './engine.ts';
import { type ConsumeQueueUnit, readConsumeQueue } from './store-files.ts';

const QUEUES = `${ROOT}/consumequeue`;
const ROCKSDB = 'defaultRocksDB';

export const QUEUE_LAYOUTS: Record<string, Partial<MessageStoreConfig>> = {
  files: {},
  rocksdb: { storeType: ROCKSDB },
  both: { rocksdbCQDoubleWriteEnable: true, combineCQPreferCQType: ROCKSDB },
  'files-lead': { rocksdbCQDoubleWriteEnable: true },
  'rocksdb-leads': {
    rocksdbCQDoubleWriteEnable: true,
    combineAssignOffsetCQType: ROCKSDB,
    combineCQPreferCQType: ROCKSDB,
  },
};

/** `switching` draws a layout for each run. */
export function layoutOfRun(name: string, random: Random): Partial<MessageStoreConfig> {
  const all = Object.values(QUEUE_LAYOUTS);
  return name === 'switching' ? all[random.int(all.length)]! : QUEUE_LAYOUTS[name]!;
}

/** The settings that a refused switch advises. */
export function advisedLayout(refusal: string): Partial<MessageStoreConfig> | undefined {
  const side = /combineAssignOffsetCQType=(\w+)/.exec(refusal)?.[1];
  if (side === undefined) return undefined;
  return {
    storeType: 'default',
    rocksdbCQDoubleWriteEnable: true,
    combineAssignOffsetCQType: side,
    combineCQPreferCQType: side,
  };
}

/** The sides that the store calls complete. */
export function wholeSides(fs: FileSystem): string[] {
  const bytes = readWhole(fs, `${ROOT}/gantry/queue-sides.json`);
  return bytes === undefined ? ['default'] : JSON.parse(Buffer.from(bytes).toString()).whole;
}

/** The units of `topic/queueId` on one side. */
export function readSide(fs: FileSystem, side: string, key: string): ConsumeQueueUnit[] {
  if (side !== ROCKSDB) return readConsumeQueue(fs, `${QUEUES}/${key}`);
  if (!isDatabase(fs, QUEUES)) return [];
  const [topic, id] = key.split('/') as [string, string];
  const database = openDatabase({ fs }, QUEUES, { families: {}, readOnly: true, neededBy: 'this test' });
  const last = database.getSync(database.family('offset'), boundKey(topic, Number(id), 'max'))?.readBigInt64BE(8) ?? -1;
  const units: ConsumeQueueUnit[] = [];
  database.scanSync(database.family('default'), unitRange(topic, Number(id), 0, Number(last) + 1), (row, value) => {
    const position = Number(value.readBigInt64BE(0));
    const tagsCode = Number(value.readBigInt64BE(12));
    return units.push({ queueOffset: queueOffsetOfKey(row), position, size: value.readInt32BE(8), tagsCode }) > 0;
  });
  void database.close();
  return units;
}
