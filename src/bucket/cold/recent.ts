// Tells a restore how much of the log it can leave in the bucket.

import { ROCKSDB_TRANS_HALF_TOPIC } from '../../protocol/index.ts';
import { ByteCache } from '../../store/index.ts';
import { type BucketLog, unlessDamaged } from '../format/index.ts';
import { Catalog } from './catalog.ts';
import { forkIn } from './forks.ts';
import { Section, type SectionDependencies } from './section.ts';

const CACHE_BYTES = 4 * 1024 * 1024;

export interface IndexedLog {
  /** Below this start of a file, a broker can read everything from the bucket. With 0, all must be fetched. */
  readonly readableTo: number;
  /** No half message of a transaction that is open in RocksDB lies below this physical offset. */
  readonly openFrom: number;
}

/** `firstOpen` is the queue offset of the first half message that may be open. @throws BucketError, BucketDamage */
export async function indexedLog(log: BucketLog, firstOpen: number): Promise<IndexedLog> {
  const { bucket, manifest } = log;
  const catalog = await Catalog.load(bucket);
  if (catalog?.storeId !== manifest.storeId || forkIn(catalog, manifest) !== undefined) {
    return { readableTo: 0, openFrom: Infinity };
  }
  const readableTo = catalog.log.to === catalog.log.from ? 0 : catalog.log.to;
  const halves = catalog.find(ROCKSDB_TRANS_HALF_TOPIC, 0);
  if (halves === undefined || firstOpen >= halves.end) return { readableTo, openFrom: Infinity };
  const deps: SectionDependencies = {
    bucket,
    cache: new ByteCache(() => CACHE_BYTES),
    readLog: (from, to) => log.read(from, to),
    scanLog: (from, to, take) => log.scan(from, to, take),
  };
  const passes = async (section: Section) => (await section.directory()).runOf(halves).end > firstOpen;
  const section = await unlessDamaged(Section.first(deps, catalog.log, catalog.log.end - 1, passes));
  return { readableTo, openFrom: section?.head.from ?? 0 };
}
