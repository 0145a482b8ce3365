// This is the program of the thread that crc-thread.ts starts.

import { parentPort, workerData } from 'node:worker_threads';
import { nodeFileSystem } from '../../io/index.ts';
import { type CrcTask, checkCrcs } from './crc-thread.ts';
import { LogFiles } from './log-files.ts';
import { ReadingDisk } from './reading-disk.ts';

const task = workerData as CrcTask;
const log = new LogFiles(new ReadingDisk(nodeFileSystem).fs, task.root, task);
log.knownEnd = task.knownEnd;
parentPort!.postMessage(checkCrcs(log));
