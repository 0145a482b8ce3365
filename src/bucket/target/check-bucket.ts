// Tries everything that a broker needs of a bucket, on a few objects of its own, for `gantry backup check`.

import { errorText, type Random } from '../../common/index.ts';
import { PROBES } from './adapted-bucket.ts';
import { type Bucket, exists, listAll, NOT_ENCRYPTED, uniqueName } from './bucket.ts';

export interface BucketCheck {
  readonly name: string;
  /** A check is skipped if it needs one that has failed. */
  readonly result: 'passed' | 'failed' | 'skipped';
  /** Says what was tried, or what went wrong. */
  readonly text: string;
}

/** An object of this size reaches a server's disks. Some servers keep smaller objects together with their metadata. */
const OBJECT_BYTES = 1024 ** 2;
const RANGE = { start: 1001, length: 40_000 };

/** Yields the result of each check as it ends. It touches nothing outside `probes/`, so a broker may be running. */
export async function* checkBucket(bucket: Bucket, random: Random): AsyncGenerator<BucketCheck> {
  const folder = `${PROBES}${uniqueName(random)}-`;
  const keys = [`${folder}1`, `${folder}2`, `${folder}3`] as const;
  const body = Buffer.from(Uint8Array.from({ length: OBJECT_BYTES }, () => random.int(256)));
  const passed = new Set<string>();
  const check = async (
    name: string,
    needs: string[],
    text: string,
    run: () => Promise<unknown>,
  ): Promise<BucketCheck> => {
    const lacking = needs.filter((other) => !passed.has(other));
    if (lacking.length > 0) return { name, result: 'skipped', text: `it needs ${lacking.join(' and ')}` };
    const problem = await run().then((isRight) => (isRight === false ? `it is not true that ${text}` : ''), errorText);
    if (problem === '') passed.add(name);
    return { name, result: problem === '' ? 'passed' : 'failed', text: problem || text };
  };

  yield await check('list', [], 'objects can be listed', () => bucket.list(folder));
  yield await check('get', [], 'an absent object is reported as missing', async () => !(await exists(bucket, keys[0])));
  yield await check('put', [], 'objects can be stored', async () => {
    for (const key of keys) await bucket.put(key, key === keys[0] ? body : Buffer.from(key));
  });
  yield await check('round trip', ['put'], 'an object comes back as it was stored, whole and in part', async () => {
    const part = body.subarray(RANGE.start, RANGE.start + RANGE.length);
    return body.equals(await bucket.get(keys[0])) && part.equals(await bucket.get(keys[0], RANGE));
  });
  yield await check('paging', ['put', 'list'], 'pages list each object once, in order and from any key', async () => {
    const inPages = {
      list: (prefix, options) => bucket.list(prefix, { ...options, limit: 1 }),
    } satisfies Partial<Bucket>;
    const listed: string[] = [];
    for (const after of [undefined, keys[0]]) {
      for await (const { key } of listAll(inPages, folder, after)) if (listed.push(key) > 2 * keys.length) break;
    }
    return listed.join() === [...keys, ...keys.slice(1)].join();
  });
  const contested = `${folder}4`;
  yield await check('conditions', ['round trip'], 'of two writers of one object, only the first wins', async () => {
    const put = (text: string): Promise<boolean> => bucket.put(contested, Buffer.from(text), { ifAbsent: true });
    await put('first');
    return !(await put('second')) && Buffer.from('first').equals(await bucket.get(contested));
  });
  yield await check('delete', [], 'objects can be removed', async () => {
    for (const key of [...keys, contested]) await bucket.delete(key);
    return !passed.has('get') || !(await exists(bucket, keys[0]));
  });
  const encryption = bucket.describe?.()['encryption'];
  if (encryption === undefined) return;
  yield { name: 'encryption', result: encryption === NOT_ENCRYPTED ? 'failed' : 'passed', text: encryption };
}
