// Checks that the machine has not been rebooted since the store's last process ran. If so, the system still has
// everything that the process wrote, and a kill has lost none of it. The file `<root>/gantry/boot` names the boot and
// the file's own id, so that a copy of the folder, made while the broker wrote, is not mistaken for the original.

import { type FileSystem, readWhole, writeWhole } from '../../io/index.ts';

function pathOf(root: string): string {
  return `${root}/gantry/boot`;
}

function mark(fs: FileSystem, root: string): string | undefined {
  const boot = fs.bootId();
  const file = fs.stat(pathOf(root));
  return boot === undefined || file === undefined ? undefined : `${boot} ${file.id}`;
}

/** Whether the file `boot` belongs to this boot and this folder. */
export function isSameBoot(fs: FileSystem, root: string): boolean {
  const expected = mark(fs, root);
  const bytes = expected === undefined ? undefined : readWhole(fs, pathOf(root));
  return bytes !== undefined && Buffer.from(bytes).toString('utf8') === expected;
}

/**
 * Writes the file `boot`. Call this after recovery, before the store accepts messages.
 * @throws GantryError IO, DISK_FULL.
 */
export function markBoot(fs: FileSystem, root: string): void {
  writeWhole(fs, pathOf(root), '');
  const text = mark(fs, root);
  if (text !== undefined) writeWhole(fs, pathOf(root), text);
}
