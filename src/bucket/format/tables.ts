// Reads the tables of a manifest. Most tables are files of the store, and are named by their path. The exceptions are
// `QUEUE_ENDS` and the tables below `ROWS` and `SEALED`.

import { promisify } from 'node:util';
import { inflateRaw, inflateRawSync } from 'node:zlib';
import { crc32, GantryError, viewOf } from '../../common/index.ts';
import type { Bucket, SecretsKey } from '../target/index.ts';
import { BucketDamage, getNeeded } from './damage.ts';
import { type TableRef, tablesStart } from './manifest.ts';

export { QUEUE_ENDS } from '../../store/tables/index.ts';

/** In a backup of an earlier release, the table `rows/DATABASE/FAMILY` has rows of a RocksDB database. */
export const ROWS = 'rows/';
/** The tables in this folder hold passwords. */
export const USERS = 'config/users/';
/** A table `sealed/NAME` is the table NAME, encrypted with a `SecretsKey`. */
export const SEALED = 'sealed/';
/** A table of up to this length is deflated and inflated on the event loop, since a thread would cost more. */
export const SMALL_TABLE_BYTES: number = 64 * 1024;

/** Returns the checked content of a table. @throws BucketDamage, BucketError */
export async function readTable(bucket: Bucket, table: TableRef): Promise<Uint8Array> {
  const { key, name, length, size } = table;
  const packed = await getNeeded(bucket, key, { start: (await tablesStart(bucket, key)) + table.at, length });
  const limit = { maxOutputLength: size + 1 };
  try {
    const bytes =
      size <= SMALL_TABLE_BYTES ? inflateRawSync(packed, limit) : await promisify(inflateRaw)(packed, limit);
    if (bytes.length === size && crc32(bytes) === table.crc) return bytes;
  } catch {
    // Bytes that can't be inflated are reported as damage below, just like a wrong checksum.
  }
  throw new BucketDamage(
    bucket.url,
    key,
    `is ${packed.length < length ? 'truncated' : 'corrupt'} in the table ${name}`,
  );
}

/** Returns the tables with the sealed ones decrypted. @throws GantryError CONFIG_VALUE if `key` does not open them. */
export function openSealed(
  tables: Iterable<[string, Uint8Array]>,
  key: SecretsKey | undefined,
): Map<string, Uint8Array> {
  const opened = new Map<string, Uint8Array>();
  for (const [name, bytes] of tables) {
    const plainName = name.startsWith(SEALED) ? name.slice(SEALED.length) : name;
    const plain = plainName === name ? bytes : key?.open(plainName, bytes);
    if (plain === undefined) {
      const why = key === undefined ? 'and no key is given' : 'with another key than the given one';
      const advice =
        'Name the key with gantryBucketSecretsKeyFile or --secrets-key. If it is lost, restore with --without-users';
      throw new GantryError('CONFIG_VALUE', `the users in the backup are sealed, ${why}. ${advice}`);
    }
    opened.set(plainName, plain);
  }
  return opened;
}

/** A row is encoded as the key's length and the value's length, each an i32, followed by the key and the value. */
export function* decodeRows(table: Uint8Array): Generator<[key: Uint8Array, value: Uint8Array]> {
  const view = viewOf(table);
  for (let at = 0; at + 8 <= table.length;) {
    const valueAt = at + 8 + view.getUint32(at);
    const end = valueAt + view.getUint32(at + 4);
    yield [table.subarray(at + 8, valueAt), table.subarray(valueAt, end)];
    at = end;
  }
}
