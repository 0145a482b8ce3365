import { createRequire } from 'node:module';
import { attempt } from './errors.ts';

/**
 * The stack size for asynchronous C calls. A deep call into RocksDB could overrun koffi's default of 128 KiB. On most
 * systems, a thread gets at least this much.
 */
const ASYNC_STACK_BYTES = 1 << 20;

/** The part of koffi that is used for calls into the C library. */
export interface Koffi {
  config(settings: object): void;
  load(path: string | null): { func(prototype: string): unknown };
  address(memory: ArrayBufferLike | ArrayBufferView): bigint;
  view(address: number | bigint, length: number): ArrayBuffer;
}

/** Loads the optional package koffi, which calls C functions. @throws if it is not installed. */
export function loadKoffi(): Koffi {
  const koffi = createRequire(import.meta.url)('koffi') as Koffi;
  // koffi refuses to change its settings once it has loaded a library.
  attempt(() => koffi.config({ async_stack_size: ASYNC_STACK_BYTES }));
  return koffi;
}
