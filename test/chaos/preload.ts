// Loaded into each server before Gantry. It reads the file `troubles.json` in the working directory at the start and at
// each SIGUSR2, and makes network and disk behave as that says. SIGURG resets the server's connections.
//
// The members of `gantry start` inherit this file. The files of each lie in a folder that has its name.

import { readFileSync, writeFileSync } from 'node:fs';
import { setDiskFull } from './full-disk.ts';
import { cutOff, resetConnections } from './loose-cables.ts';

export interface Troubles {
  readonly cutPorts: readonly number[];
  readonly isDiskFull: boolean;
  /** A supervisor restarts a member at once. While this is true, the new process does not begin. */
  readonly isHeld: boolean;
}

const isMember = process.send !== undefined;
const folder = isMember ? `../${process.argv[2]}` : '.';
const troubles = (): Troubles => JSON.parse(readFileSync(`${folder}/troubles.json`, 'utf8'));

function obey(): void {
  const { cutPorts, isDiskFull } = troubles();
  cutOff(cutPorts);
  setDiskFull(isDiskFull);
}

process.on('SIGUSR2', obey);
process.on('SIGURG', resetConnections);
const parent = process.ppid;
while (troubles().isHeld) {
  if (process.ppid !== parent) process.exit(1);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
}
obey();
if (isMember) writeFileSync(`${folder}/pid`, String(process.pid));
