// A picture of what a program shares with its libraries: the globals, Node's modules, the process, and the packages
// that it may use as well as Gantry. Two pictures are compared value by value.

import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);

const MODULES = [
  ...['buffer', 'child_process', 'crypto', 'dns', 'events', 'fs', 'http', 'http2', 'https', 'net', 'os', 'path'],
  ...['stream', 'timers', 'tls', 'url', 'util', 'worker_threads', 'zlib'],
  ...['protobufjs', '@grpc/grpc-js', '@opentelemetry/api'],
];
/** Deep enough for `protobufjs.util.Long.prototype.toString`. */
const MAX_DEPTH = 5;
/** What changes in any program that runs. */
const RESTLESS = /^(globalThis\.process\.(moduleLoadList|_eventsCount|_events|mainModule)|globalThis\.global(This)?)$/;
/** Settings that lie behind getters. Other getters are not called, since many of them load something. */
const SETTINGS: Readonly<Record<string, () => unknown>> = {
  'events.defaultMaxListeners': () => require('node:events').defaultMaxListeners,
  'dns.getDefaultResultOrder()': () => require('node:dns').getDefaultResultOrder(),
  'net.getDefaultAutoSelectFamily()': () => require('node:net').getDefaultAutoSelectFamily(),
  'process.cwd()': () => process.cwd(),
  'process.exitCode': () => process.exitCode,
  'process.title': () => process.title,
  'process.getMaxListeners()': () => process.getMaxListeners(),
  'process.hasUncaughtExceptionCaptureCallback()': () => process.hasUncaughtExceptionCaptureCallback(),
};

export type Picture = Map<string, unknown>;

export function takePicture(): Picture {
  const picture: Picture = new Map();
  const seen = new Set<unknown>();
  // Breadth first, so that an object is found by its shortest path.
  const queue: Array<[path: string, value: unknown, depth: number]> = [
    ['globalThis', globalThis, 0],
    ['globalThis.process', process, 1],
    ...MODULES.map((name): [string, unknown, number] => [name, require(name), 0]),
  ];
  for (const [path, value, depth] of queue) {
    if (RESTLESS.test(path)) continue;
    picture.set(path, value);
    if (Object(value) !== value || depth === MAX_DEPTH || seen.has(value)) continue;
    seen.add(value);
    for (const key of Reflect.ownKeys(value as object)) {
      const property = Reflect.getOwnPropertyDescriptor(value as object, key)!;
      queue.push([`${path}.${String(key)}`, property.get ?? property.value, property.get ? MAX_DEPTH : depth + 1]);
    }
  }
  for (const name of process.eventNames()) picture.set(`listeners of ${String(name)}`, process.listenerCount(name));
  for (const [name, read] of Object.entries(SETTINGS)) picture.set(name, read());
  return picture;
}

/** Replaces the getters by which Node loads parts at their first use, so that such a use does not count as a change. */
export async function loadLazyParts(): Promise<void> {
  for (const name of MODULES) await import(name);
  for (const name of Object.getOwnPropertyNames(globalThis)) Reflect.get(globalThis, name);
  takePicture();
}

/** The paths that were added, removed or changed. What lies below such a path is left out. */
export function changesBetween(before: Picture, after: Picture): string[] {
  const paths = [...new Set([...before.keys(), ...after.keys()])];
  const changed = paths.filter(
    (path) => before.has(path) !== after.has(path) || !Object.is(before.get(path), after.get(path)),
  );
  return changed.filter((path) => !changed.some((other) => path.startsWith(`${other}.`)));
}
