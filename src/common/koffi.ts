import { createRequire } from 'node:module';
import { attempt } from './errors.ts';

/**
 * The stack size for asynchronous C calls. A deep call into RocksDB could overrun koffi's default of 128 KiB. On most
 * systems, a thread gets at least this much.
 */
const ASYNC_STACK_BYTES = 1 << 20;

/** The part of koffi that is used for calls into the C library. */
export interface Koffi {
  /** Returns the error number that the last call has left, or sets it. */
  errno(value?: number): number;
  config(settings: object): void;
  load(path: string | null): { func(prototype: string): unknown };
  address(memory: ArrayBufferLike | ArrayBufferView): bigint;
  view(address: number | bigint, length: number): ArrayBuffer;
}

/**
 * Loads koffi, which calls C functions: the loader that lies beside the bundles, or else the package itself.
 * @throws if the optional package with its binary for this system is not installed.
 */
export function loadKoffi(): Koffi {
  const load = createRequire(import.meta.url);
  const koffi = (attempt(() => load('./koffi.cjs')) ?? load('koffi')) as Koffi;
  // koffi refuses to change its settings once it has loaded a library.
  attempt(() => koffi.config({ async_stack_size: ASYNC_STACK_BYTES }));
  return koffi;
}
