// Keeps the real process out of a history, so that a seed gives the same history on every machine.

import { readdirSync, readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';

const SOURCES = new URL('../../../src/', import.meta.url);
const FOLDERS = ['auth', 'broker', 'bucket', 'client', 'cluster', 'proxy', 'store'];

let loaded: Promise<unknown> | undefined;

/** Loads all modules that the servers load on demand. Reading one needs the real event loop, which a history blocks. */
function loadLazyModules(): Promise<unknown> {
  const files = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.js') && !name.includes('.test.') && FOLDERS.includes(name.split(/[\\/]/)[0]!))
    .map((name) => new URL(name, SOURCES));
  const lazy = files.flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(/\bimport\(['"](\.[^'"]+)['"]\)/g)].map(
      ([, path]) => new URL(path!, file).href,
    ),
  );
  return Promise.all([...lazy, 'protobufjs'].map((url) => import(url)));
}

/** @throws what `run` throws, or the first rejection that nobody has handled meanwhile. */
export async function isolated<T>(run: () => Promise<T>): Promise<T> {
  loaded ??= loadLazyModules();
  await loaded;
  const { pid } = process;
  const zone = process.env['TZ'];
  const rejections: unknown[] = [];
  const note = (error: unknown): void => void rejections.push(error);
  // The ids of messages contain the process id, and some services run at an hour of the local time.
  Object.defineProperty(process, 'pid', { value: 1 });
  process.env['TZ'] = 'UTC';
  // A client that runs keeps the process alive, and a history that fails closes none.
  const { ref } = MessagePort.prototype;
  MessagePort.prototype.ref = () => {};
  process.on('unhandledRejection', note);
  try {
    const result = await run().finally(() => setImmediate());
    if (rejections.length > 0) throw rejections[0];
    return result;
  } finally {
    process.off('unhandledRejection', note);
    MessagePort.prototype.ref = ref;
    Object.defineProperty(process, 'pid', { value: pid });
    if (zone === undefined) delete process.env['TZ'];
    else process.env['TZ'] = zone;
  }
}
