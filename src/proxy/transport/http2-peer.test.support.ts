// A client for tests that writes HTTP/2 frame by frame to a GrpcServer, without a network.

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { GrpcServer } from './grpc-server.ts';
import { Flag, FRAME_HEAD, FrameType, MAX_FRAME_BYTES, PREFACE } from './http2-protocol.ts';

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

export function frame(type: number, flags: number, id: number, ...parts: Uint8Array[]): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(FRAME_HEAD), ...parts]);
  bytes.writeUIntBE(bytes.length - FRAME_HEAD, 0, 3);
  bytes.set([type, flags], 3);
  bytes.writeUInt32BE(id, 5);
  return bytes;
}

export function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

export const GREETING: Buffer = Buffer.concat([PREFACE, frame(FrameType.SETTINGS, 0, 0)]);

const text = (value: string): Buffer => Buffer.from([value.length, ...Buffer.from(value)]);

/** A header that joins the table. Name and value must be shorter than 127 bytes. */
export function header(name: string, value: string): Buffer {
  return Buffer.concat([Buffer.from([0x40]), text(name), text(value)]);
}

/** The four headers that a call needs. */
export function callHeaders(path = '/echo'): Buffer {
  const headers = { ':method': 'POST', ':scheme': 'http', ':path': path, 'content-type': 'application/grpc+proto' };
  return Buffer.concat(Object.entries(headers).map(([name, value]) => header(name, value)));
}

export function openCall(id: number, path?: string): Buffer {
  return frame(FrameType.HEADERS, Flag.END_HEADERS, id, callHeaders(path));
}

/** The bytes in as many DATA frames as they need. */
export function dataFrames(id: number, bytes: Buffer): Buffer {
  const frames: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += MAX_FRAME_BYTES) {
    frames.push(frame(FrameType.DATA, 0, id, bytes.subarray(at, at + MAX_FRAME_BYTES)));
  }
  return Buffer.concat(frames);
}

export class Http2Peer {
  readonly socket: Duplex;
  /** Whether the server has asked the kernel to watch for a dead peer. */
  isKeptAlive = false;
  readonly #written: Buffer[] = [];

  constructor(server: GrpcServer, greeting: Buffer = GREETING) {
    this.socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _encoding, done) => {
        this.#written.push(Buffer.from(chunk));
        done();
      },
    });
    const setKeepAlive = (isOn: boolean): void => {
      this.isKeptAlive = isOn;
    };
    server.accept(Object.assign(this.socket, { setKeepAlive }) as unknown as Socket, { ip: '127.0.0.1', port: 1 });
    this.send(greeting);
  }

  send(...parts: Buffer[]): void {
    this.socket.push(Buffer.concat(parts));
  }

  /** All bytes that the server has sent, once it has handled what it was given. */
  async bytes(): Promise<Buffer> {
    await setImmediate();
    await setImmediate();
    return Buffer.concat(this.#written);
  }

  /** The same as frames: all, or those of one type. @throws if the bytes end in the middle of a frame */
  async frames(type?: number): Promise<Frame[]> {
    const bytes = await this.bytes();
    const frames: Frame[] = [];
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = at + FRAME_HEAD + bytes.readUIntBE(at, 3);
      if (end > bytes.length) throw new Error('the server has sent half a frame');
      const payload = bytes.subarray(at + FRAME_HEAD, end);
      frames.push({ type: bytes[at + 3]!, flags: bytes[at + 4]!, id: bytes.readUInt32BE(at + 5), payload });
    }
    return frames.filter((one) => type === undefined || one.type === type);
  }

  /** The codes of the server's GOAWAY frames. */
  async faults(): Promise<number[]> {
    return (await this.frames(FrameType.GOAWAY)).map(({ payload }) => payload.readUInt32BE(4));
  }

  /** The streams that the server has reset, each with its code. */
  async resets(): Promise<Array<[id: number, code: number]>> {
    return (await this.frames(FrameType.RST_STREAM)).map(({ id, payload }) => [id, payload.readUInt32BE(0)]);
  }

  /** The gRPC status of a stream, or undefined while it has none. */
  async status(id: number): Promise<number | undefined> {
    const last = (await this.frames(FrameType.HEADERS)).findLast((one) => one.id === id);
    const status = /grpc-status.(\d+)/s.exec(last?.payload.toString('latin1') ?? '')?.[1];
    return status === undefined ? undefined : Number(status);
  }

  /** By how much the server has widened a stream's window. */
  async widened(id: number): Promise<number> {
    const updates = (await this.frames(FrameType.WINDOW_UPDATE)).filter((one) => one.id === id);
    return updates.reduce((sum, { payload }) => sum + payload.readUInt32BE(0), 0);
  }
}
