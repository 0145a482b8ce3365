// Keeps folders from other users, and carries modes and owners over to copies. "Others" are the users who are neither
// the owner nor in the group. On a disk without permissions, such as the one in memory, no mode is read or changed.

import { dirname } from 'node:path';
import type { FileSystem } from './file-system.ts';
import { makeDirectoryDurably } from './whole-file.ts';

const OTHERS = 0o007;
const STICKY = 0o1000;

/** Creates a folder if it is absent, and takes all access from others. A shared folder such as /tmp keeps its mode. */
export function makePrivateDirectory(fs: FileSystem, path: string): void {
  makeDirectoryDurably(fs, path);
  const now = fs.stat(path)?.permissions;
  if (now !== undefined && (now.mode & STICKY) === 0) fs.setPermissions(path, { ...now, mode: now.mode & ~OTHERS });
}

/** Tells whether others can enter a folder. For that they must be able to enter every folder above it. */
export function isOpenToOthers(fs: FileSystem, path: string): boolean {
  const mayEnter = ((fs.stat(path)?.permissions?.mode ?? 0) & 0o001) !== 0;
  return mayEnter && (dirname(path) === path || isOpenToOthers(fs, dirname(path)));
}

/**
 * Gives `to` the mode and owner of `from`. What lies in a folder gets those of its counterpart, or else of the nearest
 * folder that has one.
 */
export function copyPermissions(fs: FileSystem, from: string, to: string): void {
  const model = fs.stat(from);
  if (model?.permissions === undefined) return;
  const isFolder = fs.stat(to)?.isDirectory === true;
  if (isFolder && !model.isDirectory) return;
  const mode = model.permissions.mode & (model.isDirectory && !isFolder ? 0o666 : 0o7777);
  fs.setPermissions(to, { ...model.permissions, mode });
  for (const name of isFolder ? fs.list(to) : []) {
    copyPermissions(fs, fs.stat(`${from}/${name}`) === undefined ? from : `${from}/${name}`, `${to}/${name}`);
  }
}
