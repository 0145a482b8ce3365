// A connection for loads that mix several kinds of request. It costs less than a client, since it parses only the
// fields that are asked for, and sends all requests that follow from one read in one write.

import { Connection, OPAQUE_BASE, ResponseScanner } from '../../src/cli/bench/index.ts';
import { MQ_VERSION } from '../../src/remoting/index.ts';

/** It is valid only during its callback. */
export class Answer {
  code = 0;
  header = '';
  bytes: Buffer = Buffer.alloc(0);
  bodyStart = 0;
  end = 0;

  field(name: string): string {
    const at = this.header.indexOf(`"${name}":"`);
    if (at < 0) throw new Error(`an answer lacks ${name}: ${this.header}`);
    const start = at + name.length + 4;
    return this.header.slice(start, this.header.indexOf('"', start));
  }

  /** @throws unless the request has succeeded. */
  check(): void {
    if (this.code !== 0) throw new Error(`a request has failed: ${this.header}`);
  }
}

export type Answered = (answer: Answer) => void;

const OUTPUT_BYTES = 20 * 1024;
const NO_BODY = Buffer.alloc(0);
const answer = new Answer();

export class Caller {
  readonly #connection: Connection;
  readonly #scanner = new ResponseScanner();
  readonly #waiting = new Map<number, Answered>();
  #requests = 0;
  #output = Buffer.allocUnsafeSlow(OUTPUT_BYTES);
  #length = 0;

  /** `failed` gets the error of the connection, or one that a callback has thrown. */
  constructor(addr: string, failed: (error: Error) => void) {
    const handler = { frame: this.#frame.bind(this), chunk: () => this.flush(), closed: failed };
    this.#connection = new Connection(addr, handler, 0, () => {});
  }

  /** `fields` is the ASCII text between the braces of extFields. Outside of a callback, `flush` must follow. */
  ask(code: number, fields: string, answered: Answered, body: Uint8Array = NO_BODY): void {
    const slot = this.#requests++;
    const header = `{"code":${code},"extFields":{${fields}},"flag":0,"language":"JAVA",\
"opaque":${OPAQUE_BASE + slot},"serializeTypeCurrentRPC":"JSON","version":${MQ_VERSION}}`;
    const at = this.#length;
    this.#length += 8 + header.length + body.length;
    if (this.#length > this.#output.length) this.#output = Buffer.concat([this.#output], 2 * this.#length);
    this.#output.writeInt32BE(this.#length - at - 4, at);
    this.#output.writeInt32BE(header.length, at + 4);
    this.#output.write(header, at + 8, 'latin1');
    this.#output.set(body, at + 8 + header.length);
    this.#waiting.set(slot, answered);
  }

  flush(): void {
    if (this.#length === 0) return;
    this.#connection.write(this.#output.subarray(0, this.#length));
    this.#length = 0;
    if (!this.#connection.isFlushed) this.#output = Buffer.allocUnsafeSlow(OUTPUT_BYTES);
  }

  close(): void {
    this.#connection.end();
  }

  #frame(bytes: Buffer, start: number, bodyStart: number, end: number): void {
    this.#scanner.scan(bytes, start, bodyStart);
    const { slot, code } = this.#scanner;
    const answered = this.#waiting.get(slot);
    // The broker sends requests too, such as the notice of a new member.
    if (answered === undefined) return;
    this.#waiting.delete(slot);
    answer.code = code;
    answer.header = bytes.toString('latin1', start, bodyStart);
    answer.bytes = bytes;
    answer.bodyStart = bodyStart;
    answer.end = end;
    answered(answer);
  }
}
