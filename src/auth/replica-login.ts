// Adds a login to haListenPort, whose own protocol has no notion of users (docs/formats/replication.md).
//
//   master ─► slave   MARK (12 bytes), random bytes (20)
//   slave ─► master   MARK (12 bytes), HMAC-SHA256 (32)
//
// A slave can't know beforehand whether its master asks for a login, and Java masters would not understand one. So it
// begins the usual protocol immediately, and answers only if the master's first bytes are a challenge. The master holds
// back what arrives before the answer, and passes it on afterwards.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Credentials } from '../remoting/index.ts';

/**
 * These bytes begin a challenge and its answer. No ordinary frame of a master begins with 0xff. A slave that doesn't
 * support the login reads them as the header of a frame with a negative offset and a body of 64 KiB. That body never
 * arrives, so the slave stores nothing.
 */
const MARK = Buffer.from('\xffgantry1\x00\x01\x00\x00', 'latin1');
const CHALLENGE_BYTES = MARK.length + 20;
const PROOF_BYTES = 32;
/** The master holds back at most this many bytes. A real slave sends far less before it has heard from its master. */
const MAX_HELD_BYTES = 4096;

/**
 * Challenges the peer, and tells `done` whether its answer is right. At that point the socket is paused. After a right
 * answer, all other received bytes are put back into it. `done` is not called if the peer stays silent.
 */
export function askLogin(socket: Socket, logins: readonly Credentials[], done: (isRight: boolean) => void): void {
  const challenge = Buffer.concat([MARK, randomBytes(CHALLENGE_BYTES - MARK.length)]);
  const expected = logins.map((credentials) => proofOf(credentials, challenge, socket));
  let held = Buffer.alloc(0);
  const read = (chunk: Buffer): void => {
    held = Buffer.concat([held, chunk]);
    const at = held.indexOf(MARK);
    const end = at + MARK.length + PROOF_BYTES;
    const isWhole = at >= 0 && held.length >= end;
    if (!isWhole && held.length <= MAX_HELD_BYTES) return;
    socket.off('data', read).pause();
    const isRight = isWhole && expected.some((proof) => timingSafeEqual(held.subarray(end - PROOF_BYTES, end), proof));
    if (isRight) socket.unshift(Buffer.concat([held.subarray(0, at), held.subarray(end)]));
    done(isRight);
  };
  socket.on('data', read).write(challenge);
}

/** The slave's side of one connection. It sees all bytes from the master first. */
export class ReplicaLogin {
  readonly #credentials: Credentials | undefined;
  /** The bytes of a challenge that have arrived. It is undefined once the usual protocol has begun. */
  #challenge: Buffer | undefined = Buffer.alloc(0);
  /**
   * The reason to report if the connection closes. It is set from the challenge until the master's first ordinary
   * bytes, because a master that refuses a login just closes the connection.
   */
  failure: string | undefined;

  constructor(credentials: Credentials | undefined) {
    this.#credentials = credentials;
  }

  /** Answers a challenge, and returns the bytes that are not part of one. */
  take(bytes: Uint8Array, socket: Socket): Uint8Array {
    if (this.#challenge === undefined || (this.#challenge.length === 0 && bytes[0] !== MARK[0])) {
      this.#challenge = undefined;
      this.failure = undefined;
      return bytes;
    }
    const all = Buffer.concat([this.#challenge, bytes]);
    this.#challenge = all.length < CHALLENGE_BYTES ? all : undefined;
    if (this.#challenge === undefined) this.#answer(all.subarray(0, CHALLENGE_BYTES), socket);
    return all.subarray(CHALLENGE_BYTES);
  }

  #answer(challenge: Buffer, socket: Socket): void {
    this.failure = 'the master asks for a login: give both brokers the same innerClientAuthenticationCredentials';
    if (this.#credentials === undefined) socket.destroy();
    else socket.write(Buffer.concat([MARK, proofOf(this.#credentials, challenge, socket)]));
  }
}

/** Over TLS the proof also covers a secret of this very connection, so that it is of no use on another one. */
function proofOf({ accessKey, secretKey }: Credentials, challenge: Buffer, socket: Socket): Buffer {
  const hmac = createHmac('sha256', secretKey).update(challenge).update(accessKey);
  if (!('encrypted' in socket)) return hmac.digest();
  return hmac.update((socket as TLSSocket).exportKeyingMaterial(32, 'EXPORTER-gantry-replica', MARK)).digest();
}
