// Decrypts private keys that Java reads but OpenSSL 3 no longer does. RocketMQ's TLS guide makes its keys with
// `openssl pkcs8 -topk8 -v1 PBE-SHA1-RC4-128`, and the same command of OpenSSL 1.0 uses PBE-MD5-DES by default.
//
//   EncryptedPrivateKeyInfo (RFC 5208) = SEQUENCE { SEQUENCE { scheme, SEQUENCE { salt, iterations } }, encrypted key }

import { createDecipheriv, createPrivateKey, hash } from 'node:crypto';
import { GantryError } from '../common/index.ts';

interface Secret {
  readonly password: string;
  readonly salt: Buffer;
  readonly iterations: number;
}

/** The schemes by the bytes of their object identifiers. */
const SCHEMES = new Map<string, (secret: Secret, encrypted: Buffer) => Buffer>([
  // PBE-SHA1-RC4-128 and PBE-SHA1-RC4-40
  ['2a864886f70d010c0101', (secret, encrypted) => rc4(pkcs12Key(secret).subarray(0, 16), encrypted)],
  ['2a864886f70d010c0102', (secret, encrypted) => rc4(pkcs12Key(secret).subarray(0, 5), encrypted)],
  // PBE-MD5-DES
  ['2a864886f70d010503', md5Des],
]);
/** OpenSSL uses 2,048. The limit keeps a damaged file from stopping the process for minutes. */
const MAX_ITERATIONS = 1_000_000;
const SHA1_BLOCK = 64;

/**
 * Returns the decrypted key if it uses one of the old schemes. Any other text is returned unchanged.
 * @throws GantryError CONFIG_FILE if the password is wrong.
 */
export function readableKey(pem: string, password: string | undefined): string {
  const base64 = /-----BEGIN ENCRYPTED PRIVATE KEY-----([^-]*)-----END/.exec(pem)?.[1];
  const [algorithm, encrypted] = itemsOf(itemsOf(Buffer.from(base64 ?? '', 'base64'))[0]);
  const [scheme, parameters] = itemsOf(algorithm);
  const decrypt = SCHEMES.get(scheme?.toString('hex') ?? '');
  if (decrypt === undefined) return pem;
  try {
    const [salt, count] = itemsOf(parameters);
    const iterations = Math.min(count!.readUIntBE(0, count!.length), MAX_ITERATIONS);
    const key = decrypt({ password: password ?? '', salt: salt!, iterations }, encrypted!);
    return String(createPrivateKey({ key, format: 'der', type: 'pkcs8' }).export({ format: 'pem', type: 'pkcs8' }));
  } catch (cause) {
    throw new GantryError('CONFIG_FILE', 'the password of the key is wrong or missing', { cause });
  }
}

/**
 * Returns the contents of the DER values that follow each other in `bytes`. Each value is a tag, a length and its
 * content.
 */
function itemsOf(bytes: Buffer = Buffer.alloc(0)): Buffer[] {
  const items: Buffer[] = [];
  for (let at = 0; at + 2 <= bytes.length;) {
    // A first length byte above 127 says how many bytes the real length has.
    const first = bytes[at + 1]!;
    const start = at + 2 + (first < 0x80 ? 0 : first - 0x80);
    at = start + (first < 0x80 ? first : bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0));
    items.push(bytes.subarray(start, at));
  }
  return items;
}

function hashed(algorithm: string, bytes: Buffer, iterations: number): Buffer {
  let digest = bytes;
  for (let i = 0; i < iterations; i++) digest = hash(algorithm, digest, 'buffer');
  return digest;
}

/**
 * Returns the first 20 bytes of the key that RFC 7292, appendix B, derives. The password is UTF-16 with a zero at its
 * end.
 */
function pkcs12Key({ iterations, password, salt }: Secret): Buffer {
  const repeated = (bytes: Buffer): Buffer => Buffer.alloc(SHA1_BLOCK * Math.ceil(bytes.length / SHA1_BLOCK), bytes);
  const forKeys = Buffer.from([1]);
  const parts = [forKeys, salt, Buffer.from(`${password}\0`, 'utf16le').swap16()];
  return hashed('sha1', Buffer.concat(parts.map(repeated)), iterations);
}

/** PBES1 of RFC 8018. Node has no single DES, but triple DES with three equal keys is the same. */
function md5Des({ iterations, password, salt }: Secret, encrypted: Buffer): Buffer {
  const derived = hashed('md5', Buffer.concat([Buffer.from(password), salt]), iterations);
  const cipher = createDecipheriv('des-ede3-cbc', Buffer.alloc(24, derived.subarray(0, 8)), derived.subarray(8));
  return Buffer.concat([cipher.update(encrypted), cipher.final()]);
}

function rc4(key: Buffer, bytes: Buffer): Buffer {
  const state = Uint8Array.from({ length: 256 }, (_, i) => i);
  let j = 0;
  const swap = (i: number, step: number): void => {
    j = (j + state[i]! + step) & 0xff;
    [state[i], state[j]] = [state[j]!, state[i]!];
  };
  for (let i = 0; i < 256; i++) swap(i, key[i % key.length]!);
  j = 0;
  return Buffer.from(
    bytes.map((byte, at) => {
      const i = (at + 1) & 0xff;
      swap(i, 0);
      return byte ^ state[(state[i]! + state[j]!) & 0xff]!;
    }),
  );
}
