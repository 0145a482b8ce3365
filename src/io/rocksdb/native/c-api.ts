// These are the functions of rocksdb/c.h that Gantry calls, without their prefix `rocksdb_`.

import type { ErrorCode, GantryError } from '../../../common/index.ts';
import { databaseError } from '../../database/index.ts';

/** A pointer is an address in the library's memory, and 0 is null. */
export type Pointer = number;

export interface CFunction {
  (...args: unknown[]): number;
  async(...args: unknown[]): void;
}

export interface SharedObject {
  func(name: string, result: unknown, parameters: string[]): CFunction;
}

export interface Koffi {
  load(path: string | null): SharedObject;
  struct(members: Record<string, string>): unknown;
  address(memory: ArrayBufferLike): bigint;
  decode: { string(address: bigint): string };
}

/** `ptr` points into the library's memory, `mem` into ours. A last `err` receives the text of a failure. */
const TYPES: Record<string, string> = {
  ptr: 'uintptr_t',
  mem: 'void *',
  err: 'void *',
  size: 'size_t',
  byte: 'uint8_t',
  strs: 'const char **',
};

/** Each signature gives the type of the result, then those of the parameters. */
const SIGNATURES = {
  block_based_options_create: 'ptr',
  block_based_options_destroy: 'void ptr',
  block_based_options_set_block_cache: 'void ptr ptr',
  block_based_options_set_block_size: 'void ptr size',
  block_based_options_set_cache_index_and_filter_blocks: 'void ptr byte',
  block_based_options_set_checksum: 'void ptr byte',
  block_based_options_set_format_version: 'void ptr int',
  cache_create_lru_opts: 'ptr ptr',
  close: 'void ptr',
  column_family_handle_destroy: 'void ptr',
  compact_range_cf: 'void ptr ptr mem size mem size',
  create_iterator_cf: 'ptr ptr ptr ptr',
  create_mem_env: 'ptr',
  disable_manual_compaction: 'void ptr',
  env_destroy: 'void ptr',
  flush_wal: 'void ptr byte err',
  flushoptions_create: 'ptr',
  free: 'void ptr',
  get_cf: 'ptr ptr ptr ptr mem size mem err',
  get_latest_sequence_number: 'uint64_t ptr',
  get_options_from_string: 'void ptr str ptr err',
  iter_destroy: 'void ptr',
  iter_get_error: 'void ptr err',
  iter_key: 'ptr ptr mem',
  iter_next: 'void ptr',
  iter_prev: 'void ptr',
  iter_seek_to_first: 'void ptr',
  iter_seek_to_last: 'void ptr',
  iter_valid: 'byte ptr',
  iter_value: 'ptr ptr mem',
  list_column_families: 'ptr ptr str mem err',
  list_column_families_destroy: 'void ptr size',
  lru_cache_options_create: 'ptr',
  lru_cache_options_destroy: 'void ptr',
  lru_cache_options_set_capacity: 'void ptr size',
  lru_cache_options_set_num_shard_bits: 'void ptr int',
  open: 'ptr ptr str err',
  open_column_families: 'ptr ptr str int strs mem mem err',
  open_for_read_only_column_families: 'ptr ptr str int strs mem mem byte err',
  options_create: 'ptr',
  options_destroy: 'void ptr',
  options_set_block_based_table_factory: 'void ptr ptr',
  options_set_env: 'void ptr ptr',
  property_int_cf: 'int ptr ptr str mem',
  readoptions_create: 'ptr',
  readoptions_destroy: 'void ptr',
  readoptions_set_background_purge_on_iterator_cleanup: 'void ptr byte',
  readoptions_set_iterate_lower_bound: 'void ptr mem size',
  readoptions_set_iterate_upper_bound: 'void ptr mem size',
  write: 'void ptr ptr ptr err',
  writebatch_create: 'ptr',
  writebatch_create_from: 'ptr mem size',
  writebatch_data: 'ptr ptr mem',
  writebatch_delete_cf: 'void ptr ptr str size',
  writebatch_destroy: 'void ptr',
  writeoptions_create: 'ptr',
  writeoptions_disable_WAL: 'void ptr int',
} as const;

export function bind(file: SharedObject, name: string, signature: string): CFunction {
  const [result, ...parameters] = signature.split(' ').map((type) => TYPES[type] ?? type);
  return file.func(name, result, parameters);
}

/** Returns room for a pointer or a size that a function hands back. */
export function newSlot(): Buffer {
  return Buffer.allocUnsafe(8).fill(0);
}

export function slotValue(slot: Buffer, index = 0): number {
  return slot.readUInt32LE(8 * index) + slot.readUInt32LE(8 * index + 4) * 2 ** 32;
}

export function pointerArray(pointers: readonly Pointer[]): BigUint64Array {
  return BigUint64Array.from(pointers, BigInt);
}

export class CApi {
  readonly c: Record<keyof typeof SIGNATURES, CFunction>;
  readonly usleep: CFunction;
  readonly #koffi: Koffi;
  readonly #memcpy: CFunction;

  /** @throws if the library lacks a function. */
  constructor(koffi: Koffi, file: SharedObject) {
    const bound = Object.entries(SIGNATURES).map(([name, types]) => [name, bind(file, `rocksdb_${name}`, types)]);
    this.c = Object.fromEntries(bound);
    this.#koffi = koffi;
    const libc = koffi.load(null);
    this.#memcpy = bind(libc, 'memcpy', 'void mem ptr size');
    this.usleep = bind(libc, 'usleep', 'int uint');
  }

  bytesAt(address: Pointer, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    if (length > 0) this.#memcpy(bytes, address, length);
    return bytes;
  }

  pointerAt(address: Pointer): Pointer {
    return slotValue(this.bytesAt(address, 8));
  }

  textAt(address: Pointer): string {
    return this.#koffi.decode.string(BigInt(address));
  }

  /** Calls a function whose last parameter is `err`. */
  call(path: string, fn: CFunction, ...args: unknown[]): number {
    const error = newSlot();
    const result = fn(...args, error);
    this.check(path, error);
    return result;
  }

  /** Throws the failure that a function left in `error`, if any. */
  check(path: string, error: Buffer): void {
    const address = slotValue(error);
    if (address === 0) return;
    const text = this.textAt(address);
    this.c.free(address);
    throw failure(path, text);
  }
}

const CODES: ReadonlyArray<[RegExp, ErrorCode]> = [
  [/No space left|quota exceeded/i, 'DISK_FULL'],
  [/^Corruption|(MANIFEST-\d+|\.sst): No such file/, 'STORE_DAMAGED'],
  [/While lock file|lock hold by current process/, 'STORE_LOCKED'],
];

export function failure(path: string, text: string): GantryError {
  return databaseError(CODES.find(([pattern]) => pattern.test(text))?.[1] ?? 'IO', path, text);
}
