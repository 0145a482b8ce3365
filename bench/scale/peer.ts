// A connection of the remoting protocol that is light enough to open ten thousand times.

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { type ExtFields, FrameWriter, RequestCode, type RequestName, ResponseCode } from '../../src/remoting/index.ts';
import { isOwnRequest, PROTOCOL_FIELDS } from '../../src/remoting/peer-protocol.ts';

export interface Answer {
  readonly code: number;
  readonly remark?: string;
  readonly extFields?: Record<string, string>;
  readonly body: Buffer;
}

const FLAG_RESPONSE = 1;
const CLOSED: Answer = { code: -1, remark: 'the connection has closed', body: Buffer.alloc(0) };

export class Peer {
  /** The number of requests that the broker has sent. */
  told = 0;
  readonly #socket: Socket;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #parts: Buffer[] = [];
  #bytes = 0;
  #needed = 4;
  #opaque = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true).on('error', () => {});
    socket.on('data', (part: Buffer) => this.#take(part));
    socket.on('close', () => {
      for (const done of this.#waiting.values()) done(CLOSED);
    });
  }

  static async open(port: number): Promise<Peer> {
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    return new Peer(socket);
  }

  close(): void {
    this.#socket.destroy();
  }

  ask(name: RequestName, ext: ExtFields = {}, body: object | string = ''): Promise<Answer> {
    const socket = this.#socket;
    if (socket.destroyed) return Promise.resolve(CLOSED);
    const writer = new FrameWriter();
    writer.begin(RequestCode[name], ++this.#opaque, 0);
    writer.fields(isOwnRequest(RequestCode[name]) ? { ...ext, ...PROTOCOL_FIELDS } : ext);
    writer.endHeader();
    writer.body(
      body instanceof Uint8Array ? body : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body)),
    );
    writer.endFrame();
    if (socket.writableCorked === 0) {
      socket.cork();
      setImmediate(() => socket.uncork());
    }
    socket.write(writer.take().bytes);
    return new Promise((resolve) => this.#waiting.set(this.#opaque, resolve));
  }

  /** Repeats a request while the broker is busy. @throws on any other failure. */
  async must(name: RequestName, ext?: ExtFields, body?: object | string): Promise<Answer> {
    for (let round = 0; ; round++) {
      const answer = await this.ask(name, ext, body);
      if (answer.code === ResponseCode.SUCCESS) return answer;
      if (answer.code !== ResponseCode.SYSTEM_BUSY || round === 100) throw new Error(`${name}: ${answer.remark}`);
      await pause(200);
    }
  }

  send(topic: string, queueId: number, properties = '', body: Buffer | string = 'x', sysFlag = 0): Promise<Answer> {
    const fields = { a: 'producers', b: topic, c: 'TBW102', d: 4, e: queueId, f: sysFlag, g: Date.now(), h: 0 };
    return this.must('SEND_MESSAGE_V2', { ...fields, i: properties }, body);
  }

  async end(topic: string, queueId = 0): Promise<number> {
    return Number((await this.must('GET_MAX_OFFSET', { topic, queueId })).extFields?.['offset']);
  }

  #take(part: Buffer): void {
    this.#parts.push(part);
    this.#bytes += part.length;
    if (this.#bytes < this.#needed) return;
    let rest = this.#parts.length === 1 ? part : Buffer.concat(this.#parts);
    for (; ; rest = rest.subarray(this.#needed)) {
      this.#needed = rest.length < 4 ? 4 : 4 + rest.readInt32BE(0);
      if (rest.length < this.#needed) break;
      const bodyStart = 8 + rest.readInt32BE(4);
      const header = JSON.parse(rest.toString('utf8', 8, bodyStart));
      if ((header.flag & FLAG_RESPONSE) === 0) this.told++;
      else {
        this.#waiting.get(header.opaque)?.({ ...header, body: rest.subarray(bodyStart, this.#needed) });
        this.#waiting.delete(header.opaque);
      }
    }
    [this.#parts, this.#bytes] = [[rest], rest.length];
  }
}

/** Calls `work` for each number below `count`, `width` at a time. */
export async function each(count: number, width: number, work: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: Math.min(width, count) }, lane));
}

/** Waits until `isMet` resolves to true. A rejection counts as false. */
export async function until(what: string, isMet: () => Promise<boolean>, limitMs = 600_000): Promise<void> {
  for (const endMs = Date.now() + limitMs; !(await isMet().catch(() => false)); await pause(250)) {
    if (Date.now() > endMs) throw new Error(`no end of waiting for ${what}`);
  }
}
