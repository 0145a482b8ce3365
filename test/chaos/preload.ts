// Loaded into each server before Gantry. It reads the file `troubles.json` in the working directory at the start and at
// each SIGUSR2, and makes network, disk and event loop behave as that says. SIGURG resets the server's connections.
//
// The members of `gantry start` inherit this file. The files of each lie in a folder that has its name.

import { readFileSync, writeFileSync } from 'node:fs';
import { resolveAt } from './dns.ts';
import { setDiskFull } from './full-disk.ts';
import { cutOff, resetConnections } from './loose-cables.ts';

export interface Troubles {
  readonly cutPorts: readonly number[];
  readonly dnsPorts: readonly number[];
  readonly isDiskFull: boolean;
  /** While this is true, the event loop is blocked. */
  readonly isHung: boolean;
  /** A supervisor restarts a member at once. While this is true, the new process does not begin. */
  readonly isHeld: boolean;
}

const isMember = process.send !== undefined;
const folder = isMember ? `../${process.argv[2]}` : '.';
const troubles = (): Troubles => JSON.parse(readFileSync(`${folder}/troubles.json`, 'utf8'));

const nap = (): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);

function hangWhileTold(): void {
  while (troubles().isHung) nap();
}

function obey(): void {
  hangWhileTold();
  const { cutPorts, dnsPorts, isDiskFull } = troubles();
  resolveAt(dnsPorts);
  cutOff(cutPorts);
  setDiskFull(isDiskFull);
}

process.on('SIGUSR2', obey);
process.on('SIGURG', resetConnections);
const parent = process.ppid;
while (troubles().isHeld) {
  if (process.ppid !== parent) process.exit(1);
  nap();
}
obey();
if (isMember) writeFileSync(`${folder}/pid`, String(process.pid));
