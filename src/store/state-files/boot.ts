// Checks that the machine has not been rebooted since the store's last process ran. If so, the system still has
// everything that the process wrote, and a kill has lost none of it. The file `<root>/gantry/boot` names the boot and
// the file's own identity, so that a copy of the folder is not mistaken for the original.

import { type FileSystem, readWhole, writeWhole } from '../../io/index.ts';

/** Version 0.4.0 writes no birth time. */
const CONTENT = /^(\S+) (\S+)(?: (\S+))?$/;
const NO_BOOT = '-';

function pathOf(root: string): string {
  return `${root}/gantry/boot`;
}

/** Returns undefined if the file is missing or torn. */
function readMark(fs: FileSystem, root: string): { boot: string; isOwn: boolean } | undefined {
  const [, boot, id, born] = CONTENT.exec(Buffer.from(readWhole(fs, pathOf(root)) ?? []).toString()) ?? [];
  const file = fs.stat(pathOf(root));
  if (boot === undefined || file === undefined) return undefined;
  return { boot, isOwn: id === String(file.id) && (born === undefined || born === String(file.bornMs)) };
}

/** Whether the file `boot` belongs to this boot and this folder. */
export function isSameBoot(fs: FileSystem, root: string): boolean {
  const mark = readMark(fs, root);
  return mark?.isOwn === true && mark.boot === fs.bootId();
}

/** Whether the store's files were copied here since its last start. A snapshot of the whole disk is not noticed. */
export function isCopiedStore(fs: FileSystem, root: string): boolean {
  return readMark(fs, root)?.isOwn === false;
}

/**
 * Writes the file `boot`. Call this after recovery, before the store accepts messages.
 * @throws GantryError IO, DISK_FULL.
 */
export function markBoot(fs: FileSystem, root: string): void {
  const path = pathOf(root);
  // A new file has a new identity, so an older store that is copied over this one is recognized too.
  if (fs.stat(path) !== undefined) fs.remove(path);
  writeWhole(fs, path, '');
  const { bornMs, id } = fs.stat(path) ?? {};
  const text = `${fs.bootId() ?? NO_BOOT} ${id}`;
  writeWhole(fs, path, bornMs === undefined ? text : `${text} ${bornMs}`);
  // Some systems give the time of the last change as the birth time.
  if (isCopiedStore(fs, root)) writeWhole(fs, path, text);
}
