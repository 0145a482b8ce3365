// Checks signatures. `signedFields` in src/remoting says what they cover.

import { createHmac, hash } from 'node:crypto';
import { type Credentials, type HeaderView, PeerVersion, type Request, unescapeInto } from '../remoting/index.ts';

/** These are the sizes of a SHA-1 block and of its digest, in bytes. */
const BLOCK = 64;
const DIGEST = 20;
/** Longer requests are not copied: for them the cost of a Hmac object doesn't matter. */
const SHORT_REQUEST = 4096;

/** Compares in a time that doesn't depend on where the texts differ. */
export function sameSecret(expected: string, given: string): boolean {
  if (expected.length !== given.length) return false;
  let difference = 0;
  for (let i = 0; i < expected.length; i++) difference |= expected.charCodeAt(i) ^ given.charCodeAt(i);
  return difference === 0;
}

/** Computes HMAC-SHA1 (RFC 2104) with one password. */
export class SigningKey {
  readonly #password: string;
  readonly #inner: Uint8Array = new Uint8Array(BLOCK).fill(0x36);
  readonly #outer: Uint8Array = new Uint8Array(BLOCK + DIGEST).fill(0x5c);

  constructor(password: string) {
    this.#password = password;
    const key = Buffer.byteLength(password) > BLOCK ? hash('sha1', password, 'buffer') : Buffer.from(password);
    key.forEach((byte, i) => {
      this.#inner[i]! ^= byte;
      this.#outer[i]! ^= byte;
    });
  }

  sign(encoding: 'base64' | 'hex', ...parts: Array<string | Uint8Array>): string {
    const hmac = createHmac('sha1', this.#password);
    for (const part of parts) hmac.update(part);
    return hmac.digest(encoding);
  }

  /** Signs what follows the first block of `bytes`, which is overwritten. Two plain hashes are faster than a Hmac. */
  signInPlace(bytes: Uint8Array): string {
    bytes.set(this.#inner);
    const digest = hash('sha1', bytes, 'binary');
    for (let i = 0; i < DIGEST; i++) this.#outer[BLOCK + i] = digest.charCodeAt(i);
    return hash('sha1', this.#outer, 'base64');
  }
}

/** Returns the names of the signed fields, in order. */
export function signedNames(header: HeaderView): string[] {
  // Old clients add this field after they have signed.
  const late = header.version <= PeerVersion.V4_9_3 ? '_UNIQUE_KEY_QUERY' : undefined;
  return Object.keys(header.toObject())
    .filter((name) => name !== 'Signature' && name !== late)
    .sort();
}

export class SignatureCheck {
  readonly #content = new Uint8Array(BLOCK + SHORT_REQUEST);
  /** Views of `#content` by length. */
  readonly #views: Array<Uint8Array | undefined> = new Array(BLOCK + SHORT_REQUEST + 1).fill(undefined);

  /** `order` has the indexes of the signed fields, if they are known from an earlier header. */
  passes(request: Request, key: SigningKey, order: readonly number[] | undefined): boolean {
    const { bodyEnd, bodyStart, buffer, header } = request;
    const given = header.get('Signature') ?? '';
    if (order !== undefined && bodyEnd - header.base <= SHORT_REQUEST) {
      return sameSecret(key.signInPlace(this.#gather(request, order)), given);
    }
    const fields = header.toObject();
    const values = signedNames(header).map((name) => fields[name]);
    return sameSecret(key.sign('base64', values.join(''), buffer.subarray(bodyStart, bodyEnd)), given);
  }

  #gather({ bodyEnd, bodyStart, buffer, header }: Request, order: readonly number[]): Uint8Array {
    const content = this.#content;
    let at = BLOCK;
    for (const index of order) at = unescapeInto(buffer, header.valueStart(index), header.valueEnd(index), content, at);
    content.set(new Uint8Array(buffer.buffer, buffer.byteOffset + bodyStart, bodyEnd - bodyStart), at);
    at += bodyEnd - bodyStart;
    this.#views[at] ??= content.subarray(0, at);
    return this.#views[at]!;
  }
}

/** Checks the signatures of the few users that are known from the settings. */
export class Signers {
  readonly #keys: ReadonlyArray<readonly [name: string, key: SigningKey]>;
  readonly #check = new SignatureCheck();

  constructor(users: ReadonlyArray<Credentials | undefined>) {
    this.#keys = users.flatMap((user) =>
      user === undefined ? [] : [[user.accessKey, new SigningKey(user.secretKey)]],
    );
  }

  /** Returns whether one of them has signed the request. */
  signed(request: Request): boolean {
    const claimed = request.header.get('AccessKey');
    return this.#keys.some(([name, key]) => name === claimed && this.#check.passes(request, key, undefined));
  }
}
