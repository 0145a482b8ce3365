// Makes an accepted TLS socket read into a buffer that is used again. Otherwise Node allocates a buffer for each TLS
// record, and the full garbage collections that follow cost more than the decryption.
//
// `tls.connect` has the option `onread` for this, but a TLS server doesn't pass it on. So the members that the option
// would set are set after the handshake. Node does not document them, so this is only a shortcut.

import type { Socket } from 'node:net';
import { IMITATES_NODE } from './direct-writer.ts';

interface HandleOwner {
  _handle?: { useUserBuffer?(buffer: Buffer): void } | null;
}

/**
 * Works like the option `onread`. Unlike a plain socket, this one may deliver a few more records after `callback` has
 * returned false. Returns false, and changes nothing, if the socket must be read through its `data` events.
 */
export function readTlsInto(socket: Socket, buffer: Buffer, callback: (length: number) => boolean): boolean {
  const symbols = Object.getOwnPropertySymbols(socket);
  const bufferKey = symbols.find(({ description }) => description === 'kBuffer');
  const callbackKey = symbols.find(({ description }) => description === 'kBufferCb');
  const handle = (socket as HandleOwner)._handle;
  if (IMITATES_NODE || bufferKey === undefined || callbackKey === undefined) return false;
  if (handle?.useUserBuffer === undefined || socket.readableLength > 0) return false;
  Object.assign(socket, { [bufferKey]: buffer, [callbackKey]: callback });
  handle.useUserBuffer(buffer);
  socket.resume();
  return true;
}
