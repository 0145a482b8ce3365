// Takes a load balancer's PROXY header (versions 1 and 2) off the first bytes of an accepted connection.

import { GantryError } from '../common/index.ts';
import { ipBytes, plainIp } from './address.ts';

const V2_SIGNATURE = Buffer.from([0x0d, 0x0a, 0x0d, 0x0a, 0x00, 0x0d, 0x0a, 0x51, 0x55, 0x49, 0x54, 0x0a]);
const V1_SIGNATURE = Buffer.from('PROXY ');
/** The maximum length of a version 1 header, including its CRLF. */
const V1_LIMIT = 107;
const V2_HEAD = 16;
/** This is more than any load balancer needs for its addresses and extensions. */
const V2_LIMIT = 4096;
const V2_PROXY = 0x21;
const V2_LOCAL = 0x20;
const TCP4 = 0x11;
const TCP6 = 0x21;

/** The real peer, as a PROXY header names it. */
export interface ProxiedPeer {
  ip: string;
  port: number;
}

/** Inspects a connection's first bytes until it finds where the frames start. */
export class Preamble {
  #bytes: Buffer = Buffer.alloc(0);
  /** The real peer, once a PROXY header has named it. */
  peer: ProxiedPeer | undefined;
  readonly #isTrusted: boolean;

  /** The header of an untrusted peer is skipped and ignored. */
  constructor(isTrusted = true) {
    this.#isTrusted = isTrusted;
  }

  /** The number of bytes of an incomplete header that have arrived so far. */
  get carried(): number {
    return this.#bytes.length;
  }

  /**
   * Takes the next bytes. Returns the bytes after the PROXY header, or all of them if there is no such header. Returns
   * undefined while the header is incomplete.
   * @throws GantryError FRAME for a PROXY header that cannot be read.
   */
  take(chunk: Buffer): Buffer | undefined {
    const bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk]);
    const first = bytes[0];
    let length: number;
    if (first === V1_SIGNATURE[0] && beginsAlike(bytes, V1_SIGNATURE)) {
      length = this.#version1(bytes);
    } else if (first === V2_SIGNATURE[0] && beginsAlike(bytes, V2_SIGNATURE)) {
      length = this.#version2(bytes);
    } else {
      return bytes;
    }
    if (length < 0) {
      this.#bytes = Buffer.from(bytes);
      return undefined;
    }
    this.#bytes = Buffer.alloc(0);
    if (!this.#isTrusted) this.peer = undefined;
    return bytes.subarray(length);
  }

  /** Returns the length of the header, or -1 if more bytes are needed. */
  #version1(bytes: Buffer): number {
    const end = bytes.subarray(0, V1_LIMIT).indexOf('\r\n');
    if (end < 0) {
      if (bytes.length >= V1_LIMIT) throw new GantryError('FRAME', 'its PROXY line does not end');
      return -1;
    }
    const line = bytes.toString('latin1', 0, end);
    const words = line.split(' ');
    if (words[1] === 'UNKNOWN') return end + 2;
    if ((words[1] !== 'TCP4' && words[1] !== 'TCP6') || words.length !== 6 || !/^[0-9]{1,5}$/.test(words[4]!)) {
      throw new GantryError('FRAME', 'its PROXY line cannot be read');
    }
    if (Number(words[4]) > 65_535) throw new GantryError('FRAME', 'its PROXY line cannot be read');
    ipBytes(words[2]!);
    this.peer = { ip: plainIp(words[2]!), port: Number(words[4]) };
    return end + 2;
  }

  #version2(bytes: Buffer): number {
    if (bytes.length < V2_HEAD) return -1;
    const command = bytes[12]!;
    const length = V2_HEAD + bytes.readUInt16BE(14);
    if ((command !== V2_PROXY && command !== V2_LOCAL) || length > V2_LIMIT) {
      throw new GantryError('FRAME', 'its PROXY header cannot be read');
    }
    if (bytes.length < length) return -1;
    if (command === V2_PROXY) this.#addresses(bytes, bytes[13]!, length);
    return length;
  }

  #addresses(bytes: Buffer, family: number, end: number): void {
    if (family === TCP4 && end >= V2_HEAD + 12) {
      this.peer = { ip: [...bytes.subarray(V2_HEAD, V2_HEAD + 4)].join('.'), port: bytes.readUInt16BE(V2_HEAD + 8) };
    } else if (family === TCP6 && end >= V2_HEAD + 36) {
      const groups: string[] = [];
      for (let i = 0; i < 16; i += 2) groups.push(bytes.readUInt16BE(V2_HEAD + i).toString(16));
      this.peer = { ip: groups.join(':'), port: bytes.readUInt16BE(V2_HEAD + 32) };
    }
  }
}

function beginsAlike(bytes: Buffer, signature: Buffer): boolean {
  const length = Math.min(bytes.length, signature.length);
  return bytes.subarray(0, length).equals(signature.subarray(0, length));
}
