// Gives each broadcasting consumer of one client id its own number. The processes that a process manager starts on one
// machine have the same id, and would otherwise overwrite each other's offsets.
//
// A consumer holds a number while its empty file `worker.NUMBER.PID.START.TOKEN` exists and that process runs. START
// tells the process from a later one with the same pid. The token tells apart the consumers of one process.

import { type FileSystem, isAlive, startMark } from '../../io/index.ts';

export interface WorkerSlot {
  /** The lowest number, from 1 on, that no running consumer held. */
  readonly number: number;
  release(): void;
}

/** @throws GantryError IO, DISK_FULL */
export function takeWorkerSlot(fs: FileSystem, folder: string, token: string): WorkerSlot {
  fs.makeDirectory(folder);
  for (let number = 1; ;) {
    const own = `worker.${number}.${process.pid}.${startMark(process.pid) ?? ''}.${token}`;
    const release = (): void => fs.remove(`${folder}/${own}`);
    if (isHeld(fs, folder, number, own)) {
      number++;
      continue;
    }
    fs.open(`${folder}/${own}`, 'create').close();
    // Of two processes that take a number at the same moment, at least one sees the other here, and tries again.
    if (!isHeld(fs, folder, number, own)) return { number, release };
    release();
  }
}

/** Also removes the files of processes that have ended. */
function isHeld(fs: FileSystem, folder: string, number: number, own: string): boolean {
  for (const name of fs.list(folder)) {
    const [, pid, start] = new RegExp(`^worker\\.${number}\\.([1-9]\\d*)\\.(\\d*)\\.`).exec(name) ?? [];
    if (pid === undefined || name === own) continue;
    if (isAlive(Number(pid)) && (startMark(Number(pid)) ?? start) === start) return true;
    fs.remove(`${folder}/${name}`);
  }
  return false;
}
