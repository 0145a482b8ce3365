// Turns btrfs's copy-on-write off for the new files of a folder, as `chattr +C` does. That is two ioctls, called by FFI
// (koffi, optional).

import { closeSync, openSync, statfsSync } from 'node:fs';
import { attempt, lazy, loadKoffi } from '../common/index.ts';

const BTRFS_MAGIC = 0x9123_683e;
/** The numbers of the two requests differ on other processors. */
const PROCESSORS = ['x64', 'arm64', 'riscv64', 'loong64'];
const FS_IOC_GETFLAGS = 0x8008_6601;
const FS_IOC_SETFLAGS = 0x4008_6602;
const FS_NOCOW_FL = 0x0080_0000;

type Ioctl = (fd: number, request: number, flags: Uint32Array) => number;

const systemCall = lazy(() => {
  if (!PROCESSORS.includes(process.arch)) return undefined;
  return attempt(() => loadKoffi().load(null).func('int ioctl(int fd, unsigned long request, void *flags)') as Ioctl);
});

/** Implements `FileSystem.writeInPlace`. */
export function writeInPlace(folder: string): boolean {
  if (process.platform !== 'linux' || attempt(() => statfsSync(folder))?.type !== BTRFS_MAGIC) return true;
  const ioctl = systemCall();
  const fd = ioctl && attempt(() => openSync(folder, 'r'));
  if (ioctl === undefined || fd === undefined) return false;
  try {
    const flags = new Uint32Array(2);
    if (ioctl(fd, FS_IOC_GETFLAGS, flags) !== 0) return false;
    flags[0] = flags[0]! | FS_NOCOW_FL;
    return ioctl(fd, FS_IOC_SETFLAGS, flags) === 0;
  } finally {
    closeSync(fd);
  }
}
