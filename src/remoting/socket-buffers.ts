// Sets the sizes of the system's buffers for a TCP socket. Node has no call for that, so we use the C library through
// the optional package koffi.

import type { Socket } from 'node:net';
import { errorText, type Logger, loadKoffi } from '../common/index.ts';

/** Changes a socket that has just been connected. */
export type SocketTuner = (socket: Socket, logger: Logger) => void;

/** The numbers of SOL_SOCKET, SO_SNDBUF and SO_RCVBUF. */
const OPTIONS: Readonly<Record<string, readonly [level: number, send: number, receive: number]>> = {
  linux: [1, 7, 8],
  darwin: [0xffff, 0x1001, 0x1002],
};

interface Koffi {
  load(path: null): { func(prototype: string): (...args: unknown[]) => number };
  errno(): number;
}

/** A size of 0 keeps the system's default. The first failure is logged, and no later socket is changed. */
export function bufferSizes(sendBytes: number, receiveBytes: number): SocketTuner {
  let set: ((fd: number) => void) | undefined;
  let hasFailed = false;
  return (socket, logger) => {
    const fd = (socket as unknown as { _handle?: { fd?: number } })._handle?.fd;
    if (hasFailed || socket.destroyed) return;
    try {
      set ??= loadSetter(sendBytes, receiveBytes);
      set(fd ?? -1);
    } catch (error) {
      hasFailed = true;
      logger.warn(`the system chooses the sizes of socket buffers, because they cannot be set: ${errorText(error)}`);
    }
  };
}

function loadSetter(sendBytes: number, receiveBytes: number): (fd: number) => void {
  const numbers = OPTIONS[process.platform];
  if (numbers === undefined) throw new Error('that needs Linux or macOS');
  const [level, send, receive] = numbers;
  const koffi = loadKoffi() as unknown as Koffi;
  const setsockopt = koffi.load(null).func('int setsockopt(int fd, int level, int name, void *value, uint32_t bytes)');
  const set = (fd: number, name: number, bytes: number): void => {
    if (bytes > 0 && setsockopt(fd, level, name, Int32Array.of(bytes), Int32Array.BYTES_PER_ELEMENT) !== 0) {
      throw new Error(`setsockopt failed with error ${koffi.errno()}`);
    }
  };
  return (fd) => {
    set(fd, send, sendBytes);
    set(fd, receive, receiveBytes);
  };
}
