// Says how databases are set up. Whatever the library's version, Java's RocksDB 8.4.4 must be able to open the
// resulting files.

import type { Compression, FamilyOptions } from '../../database/index.ts';
import type { CApi, Pointer } from './c-api.ts';

const MIB = 1 << 20;
/** All databases of the process share a cache of this size, which also holds the indexes of their tables. */
const CACHE_BYTES = 64 * MIB;
const FORMAT_VERSION = 5;
const CRC32C = 1;

const COMPRESSIONS: Record<Compression, string> = {
  none: 'kNoCompression',
  snappy: 'kSnappyCompression',
  zlib: 'kZlibCompression',
  bzip2: 'kBZip2Compression',
  lz4: 'kLZ4Compression',
  lz4hc: 'kLZ4HCCompression',
  zstd: 'kZSTD',
};

export type Settings = Record<string, string | number | boolean>;

/**
 * Says what opening a database does at a bad record of the WAL. The first mode drops all records from there on. The
 * second fails, unless the bad record is the last one and only incomplete. The third skips it and goes on.
 */
export type WalRecovery = 'kPointInTimeRecovery' | 'kTolerateCorruptedTailRecords' | 'kSkipAnyCorruptedRecords';

export function databaseSettings(readOnly: boolean, recovery: WalRecovery): Settings {
  return {
    create_if_missing: !readOnly,
    create_missing_column_families: !readOnly,
    atomic_flush: true,
    avoid_flush_during_shutdown: true,
    wal_recovery_mode: recovery,
    max_total_wal_size: 128 * MIB,
    max_manifest_file_size: 16 * MIB,
    // A reader holds all tables open, because a running broker may remove them.
    max_open_files: readOnly ? -1 : 128,
    table_cache_numshardbits: 2,
    max_file_opening_threads: 1,
    max_background_jobs: 2,
    allow_concurrent_memtable_write: false,
    allow_fallocate: false,
    bytes_per_sync: MIB,
    info_log_level: 'WARN_LEVEL',
    max_log_file_size: MIB,
    keep_log_file_num: 2,
    stats_dump_period_sec: 0,
    stats_persist_period_sec: 0,
  };
}

export function familySettings(family: FamilyOptions = {}): Settings {
  const { compression = 'none', bottommostCompression = compression } = family;
  return {
    compression: COMPRESSIONS[compression],
    bottommost_compression: COMPRESSIONS[bottommostCompression],
    compaction_style: family.compactionStyle === 'universal' ? 'kCompactionStyleUniversal' : 'kCompactionStyleLevel',
    write_buffer_size: family.writeBufferBytes ?? 16 * MIB,
    max_write_buffer_number: 3,
    merge_operator: 'stringappend',
  };
}

/** Returns the options that all others start from. They carry the format of tables, and the cache. */
export function createBaseOptions({ c }: CApi): Pointer {
  const cache = c.lru_cache_options_create();
  c.lru_cache_options_set_capacity(cache, CACHE_BYTES);
  // An index block must fit into one shard.
  c.lru_cache_options_set_num_shard_bits(cache, 1);
  const table = c.block_based_options_create();
  c.block_based_options_set_block_cache(table, c.cache_create_lru_opts(cache));
  c.block_based_options_set_cache_index_and_filter_blocks(table, 1);
  c.block_based_options_set_block_size(table, 32 << 10);
  c.block_based_options_set_format_version(table, FORMAT_VERSION);
  c.block_based_options_set_checksum(table, CRC32C);
  const options = c.options_create();
  c.options_set_block_based_table_factory(options, table);
  c.block_based_options_destroy(table);
  c.lru_cache_options_destroy(cache);
  return options;
}
