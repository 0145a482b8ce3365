// Java's stores for tests of the offline tools, and the ways in which they get damaged.

import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';
import type { Random } from '../../src/common/index.ts';
import { type FileSystem, MemoryFileSystem, readWhole, writeWhole } from '../../src/io/index.ts';
import type { StoredMessage } from '../../src/message/index.ts';
import {
  applyRepair,
  checkStore,
  defaultSettings,
  MessageFinder,
  planRepair,
  type RepairPlan,
  type Selection,
  StoreDirectory,
  type StoreSettings,
} from '../../src/offline/index.ts';
import { type GoldenManifest, goldenFiles, goldenManifest, overwrite, packed, unpack } from '../compat/golden.ts';

export const ROOT = '/store';
export const WAYS = ['truncated', 'zeroed', 'bit-flipped', 'renamed', 'foreign', 'folder', 'removed'] as const;
export type Way = (typeof WAYS)[number];

export interface Golden {
  readonly manifest: GoldenManifest;
  readonly settings: Partial<StoreSettings>;
  /** Paths below the store of the files with content that the tools check. */
  readonly targets: readonly string[];
  open(fs?: FileSystem, root?: string): StoreDirectory;
}

/** A timer wheel has 38 MB, so one that was never used is left out. */
export function golden(name: string): Golden {
  const manifest = goldenManifest(name);
  const files = goldenFiles(name);
  if (!manifest.messages.some(({ topic }) => topic === 'rmq_sys_wheel_timer')) files.delete('timerwheel');
  const defaults = defaultSettings(ROOT);
  const conf = Object.entries(manifest.brokerConf).filter(
    ([key, value]) => key in defaults && key !== 'haListenPort' && /^(\d+|true|false)$/.test(value),
  );
  const settings = Object.fromEntries(conf.map(([key, value]) => [key, JSON.parse(value)]));
  const isChecked = /^(commitlog|\w*consumequeue\w*|index|timer\w+|config\/.*json$|checkpoint$)/;
  return {
    manifest,
    settings,
    targets: [...files].filter(([path, bytes]) => isChecked.test(path) && usedBytes(bytes) > 0).map(([path]) => path),
    open(fs = new MemoryFileSystem(), root = ROOT) {
      unpack(fs, root, files);
      return new StoreDirectory(fs, root, settings);
    },
  };
}

function usedBytes(bytes: Uint8Array): number {
  const zeros = Buffer.alloc(1024);
  let end = bytes.length;
  while (end >= zeros.length && zeros.equals(bytes.subarray(end - zeros.length, end))) end -= zeros.length;
  return bytes.subarray(0, end).findLastIndex((byte) => byte !== 0) + 1;
}

/** One file from each top folder of the store. */
export function oneOfEachPart({ targets }: Golden, random: Random): string[] {
  return [...new Set(targets.map((path) => path.split('/')[0]))].map((part) => {
    const paths = targets.filter((path) => path.split('/')[0] === part);
    return paths[random.int(paths.length)]!;
  });
}

export function damage(fs: FileSystem, path: string, way: Way, random: Random): void {
  const bytes = readWhole(fs, path)!;
  const at = random.int(usedBytes(bytes));
  if (way === 'truncated') {
    writeWhole(fs, path, bytes.subarray(0, at));
  } else if (way === 'zeroed') {
    overwrite(fs, path, at - (at % 512), new Uint8Array(Math.min(512, bytes.length - at + (at % 512))));
  } else if (way === 'bit-flipped') {
    flip(fs, path, at, 1 << random.int(8));
  } else if (way === 'renamed') {
    fs.rename(path, `${path}.old`);
  } else if (way === 'foreign') {
    writeWhole(
      fs,
      path,
      bytes.subarray(0, 65_536).map(() => random.int(256)),
    );
  } else {
    fs.remove(path);
  }
  if (way === 'folder') fs.makeDirectory(path);
}

export function flip(fs: FileSystem, path: string, at: number, mask = 1): void {
  overwrite(fs, path, at, Uint8Array.of(readWhole(fs, path)![at]! ^ mask));
}

export function flipInLog({ writableFs, log }: StoreDirectory, offset: number, mask = 1): void {
  flip(writableFs, log.pathOf(offset), offset % log.fileBytes, mask);
}

/** Path, length and checksum of each file. */
export function fingerprint({ writableFs, root }: Pick<StoreDirectory, 'writableFs' | 'root'>, below = ''): string[] {
  return [...packed(writableFs, root, below)].map(
    ([path, bytes]) => `${path} ${bytes.length} ${bytes.length && crc32(bytes)}`,
  );
}

export function messagesOf(store: StoreDirectory, wanted: Selection = {}): StoredMessage[] {
  return [...new MessageFinder(store.reread(), wanted, { onFault: () => {} }).all()];
}

export async function repair(given: StoreDirectory, skipDamaged = true): Promise<RepairPlan> {
  const store = given.reread();
  const plan = planRepair(store, await checkStore(store, { thorough: true }), { skipDamaged });
  await applyRepair(store, plan);
  return plan;
}

export async function assertSound(store: StoreDirectory): Promise<void> {
  const { faults, lag } = await checkStore(store.reread());
  assert.deepEqual({ faults, lag }, { faults: [], lag: 0 });
}
