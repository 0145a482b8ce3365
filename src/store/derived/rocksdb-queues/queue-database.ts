// Opens, checks and removes the RocksDB database of the ConsumeQueues. Its folder may also hold the topic folders of
// file queues.

import { type Clock, GantryError } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { type Compression, type Database, openDatabase } from '../../../io/rocksdb/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { queueLayout } from '../consume-queue/queue-layout.ts';
import { BOUND_FAMILY, queueDatabasePath, UNIT_FAMILY } from './queue-rows.ts';

const WRITE_BUFFER_BYTES = 64 * 1024 * 1024;

/** The keys are the names in RocksDB's Java binding. As in Java, any other name means no compression. */
const COMPRESSIONS = new Map<string, Compression>([
  ['z', 'zlib'],
  ...(['snappy', 'bzip2', 'lz4', 'lz4hc', 'zstd'] as const).map((name) => [name, name] as const),
]);

/** Returns whether a topic's folder would have the name of one of the database's files. */
export function clashesWithDatabase(topic: string): boolean {
  return /^(CURRENT|IDENTITY|LOCK|LOG|(MANIFEST|OPTIONS)-\d{6,})$/.test(topic);
}

export function hasQueueDatabase(fs: FileSystem, path: string): boolean {
  return fs.stat(`${path}/CURRENT`)?.isDirectory === false;
}

export function topicFolders(fs: FileSystem, path: string): string[] {
  return fs.list(path).filter((name) => fs.stat(`${path}/${name}`)?.isDirectory);
}

/** Returns the database's folder. @throws GantryError CONFIG_VALUE if the settings name one that cannot be used. */
export function checkedDatabasePath(fs: FileSystem, config: MessageStoreConfig): string {
  const { storePathRootDir: root, useSeparateStorePathForRocksdbCQ: isSeparate } = config;
  const path = queueDatabasePath(root, isSeparate);
  const other = queueDatabasePath(root, !isSeparate);
  const refuse = (why: string): never => {
    throw new GantryError('CONFIG_VALUE', `${why}: set useSeparateStorePathForRocksdbCQ=${!isSeparate}`);
  };
  if (hasQueueDatabase(fs, other)) refuse(`the database of the queues is in ${other}`);
  const clash = fs.list(path).find((name) => clashesWithDatabase(name) && fs.stat(`${path}/${name}`)?.isDirectory);
  if (clash !== undefined) refuse(`RocksDB needs the name of the topic folder ${path}/${clash}`);
  // With ext units, a queue's units hold an address in place of their tagsCode, and a row needs the tagsCode.
  if (queueLayout(config).sides.length > 1 && fs.list(`${root}/consumequeue_ext`).length > 0) {
    const advice = 'run gantry store migrate on the stopped store';
    throw new GantryError('CONFIG_VALUE', `queues with extended units cannot be written twice: ${advice}`);
  }
  return path;
}

/** @throws GantryError CONFIG_UNSUPPORTED without the library; STORE_DAMAGED, IO. */
export function openQueueDatabase(
  deps: { fs: FileSystem; clock: Clock },
  config: MessageStoreConfig,
  readOnly: boolean,
): Database {
  return openDatabase(deps, queueDatabasePath(config.storePathRootDir, config.useSeparateStorePathForRocksdbCQ), {
    readOnly,
    neededBy: config.rocksdbCQDoubleWriteEnable ? 'rocksdbCQDoubleWriteEnable=true' : 'storeType=defaultRocksDB',
    families: {
      [UNIT_FAMILY]: {
        compression: COMPRESSIONS.get(config.rocksdbCompressionType) ?? 'none',
        bottommostCompression: COMPRESSIONS.get(config.bottomMostCompressionTypeForConsumeQueueStore) ?? 'none',
        compactionStyle: 'universal',
        writeBufferBytes: WRITE_BUFFER_BYTES,
      },
      [BOUND_FAMILY]: {},
    },
  });
}

/** Removes the database durably. Topic folders are kept, whereas RocketMQ removes them with the database. */
export function removeQueueDatabase(fs: FileSystem, path: string): void {
  const names = fs.list(path).filter((name) => fs.stat(`${path}/${name}`)?.isDirectory === false);
  // The file CURRENT is removed first. Without it, the remaining files no longer count as a database.
  for (const step of [names.filter((name) => name === 'CURRENT'), names.filter((name) => name !== 'CURRENT')]) {
    for (const name of step) fs.remove(`${path}/${name}`);
    if (step.length > 0) fs.syncDirectory(path);
  }
}
