// Loaded into each server before Gantry. It reads the file `troubles.json` in the working directory at the start and at
// each SIGUSR2, and makes network and disk behave as that says. SIGURG resets the server's connections.

import { readFileSync } from 'node:fs';
import { setDiskFull } from './full-disk.ts';
import { cutOff, resetConnections } from './loose-cables.ts';

export interface Troubles {
  readonly cutPorts: readonly number[];
  readonly isDiskFull: boolean;
}

function obey(): void {
  const { cutPorts, isDiskFull } = JSON.parse(readFileSync('troubles.json', 'utf8')) as Troubles;
  cutOff(cutPorts);
  setDiskFull(isDiskFull);
}

obey();
process.on('SIGUSR2', obey);
process.on('SIGURG', resetConnections);
