// Seals the tables that hold passwords before they leave the machine (docs/formats/bucket.md, "Sealed tables").

import { createCipheriv, createDecipheriv, createHmac, hkdfSync } from 'node:crypto';
import { errorText, GantryError } from '../../common/index.ts';
import type { FileSystem } from '../../io/index.ts';
import { requireText } from './credential-formats.ts';

const VERSION = 1;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** A line is used as a key without stretching, so it must be random and not a password. */
const MIN_KEY_LENGTH = 32;

export class SecretsKey {
  /** The first key seals, and any key may open. Each key has 32 bytes for the cipher, and 32 for making nonces. */
  readonly #keys: readonly Buffer[];

  /** @throws GantryError CONFIG_VALUE */
  constructor(fs: FileSystem, path: string) {
    try {
      const lines = requireText(fs, path).split(/\s*\n\s*/);
      if (lines.some((line) => line.length < MIN_KEY_LENGTH)) {
        throw new Error(
          `each line of ${path} must be a key of at least ${MIN_KEY_LENGTH} characters, as "openssl rand -base64 32" prints it`,
        );
      }
      this.#keys = lines.map((line) => Buffer.from(hkdfSync('sha256', line, '', 'gantry sealed table', 64)));
    } catch (error) {
      throw new GantryError('CONFIG_VALUE', `gantryBucketSecretsKeyFile can't be used: ${errorText(error)}`);
    }
  }

  /**
   * The nonce is derived from name and content, so an unchanged table gives the same bytes and is not uploaded again.
   */
  seal(name: string, bytes: Uint8Array): Uint8Array {
    const key = this.#keys[0]!;
    const nonce = createHmac('sha256', key.subarray(32))
      .update(`${name}\0`)
      .update(bytes)
      .digest()
      .subarray(0, NONCE_BYTES);
    const cipher = createCipheriv('aes-256-gcm', key.subarray(0, 32), nonce).setAAD(Buffer.from(name));
    return Buffer.concat([Buffer.of(VERSION), nonce, cipher.update(bytes), cipher.final(), cipher.getAuthTag()]);
  }

  /** Returns undefined if none of the keys has sealed these bytes under this name. */
  open(name: string, sealed: Uint8Array): Uint8Array | undefined {
    if (sealed[0] !== VERSION || sealed.length < 1 + NONCE_BYTES + TAG_BYTES) return undefined;
    for (const key of this.#keys) {
      const cipher = createDecipheriv('aes-256-gcm', key.subarray(0, 32), sealed.subarray(1, 1 + NONCE_BYTES));
      cipher.setAAD(Buffer.from(name)).setAuthTag(sealed.subarray(-TAG_BYTES));
      try {
        return Buffer.concat([cipher.update(sealed.subarray(1 + NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
      } catch {
        // The tag does not match, so the next key is tried.
      }
    }
    return undefined;
  }
}
