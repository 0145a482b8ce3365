// The limit for the ordinary day on Node: a server that parses each request, writes each message to a file before it
// answers, and delivers it from memory. It forgets a message when all groups have read it, so the late group and the
// retries read from the file. It has no queue files, index, check points, rights or statistics, and is not tuned. It
// takes the path of its file, and prints its address.

import { openSync, readSync, writeSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { newList } from '../../src/common/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { LATE_GROUP, QUEUES } from './traffic.ts';

const BATCH = 32;
const RETRY_MS = 1000;
/** The positions of the fields of a record that the generator reads. */
const At = { QUEUE_ID: 12, QUEUE_OFFSET: 22, PHYSICAL_OFFSET: 30, BODY_LENGTH: 84, BODY: 88 } as const;

interface Request {
  readonly code: number;
  readonly opaque: number;
  readonly extFields: Record<string, string>;
  socket: Socket;
}

interface Stored {
  readonly bytes: Buffer;
  readonly isPaid: boolean;
}

class Queue {
  /** The position and the size in the file of each message. */
  readonly positions: number[] = [];
  readonly sizes: number[] = [];
  /** The newest messages, which some group has not read. */
  readonly unread: Stored[] = [];
  pulls: Request[] = [];
  /** The next offset of each group. */
  readonly next: { pull: number; filter: number; pop: number };

  /** A retry topic has only the group that pulls it. */
  constructor(isRetry: boolean) {
    const others = isRetry ? Number.POSITIVE_INFINITY : 0;
    this.next = { pull: 0, filter: others, pop: others };
  }

  get end(): number {
    return this.positions.length;
  }

  /** Returns undefined for a message that is forgotten. */
  stored(offset: number): Stored | undefined {
    const index = offset - (this.end - this.unread.length);
    return index < 0 ? undefined : this.unread[index];
  }

  record(offset: number): Buffer {
    return this.stored(offset)?.bytes ?? readFile(this.positions[offset]!, this.sizes[offset]!);
  }

  forget(): void {
    const { pull, filter, pop } = this.next;
    const kept = this.end - Math.min(pull, filter, pop);
    while (this.unread.length > kept) this.unread.shift();
  }
}

class Topic {
  readonly queues: Queue[];
  readonly retries: Buffer[] = [];
  pops: Request[] = [];

  constructor(name: string) {
    this.queues = Array.from({ length: QUEUES }, () => new Queue(isRetryTopic(name)));
  }
}

const file = openSync(process.argv[2]!, 'w+');
const topics = new Map<string, Topic>();
const output = new Map<Socket, Buffer[]>();
const unwritten: Buffer[] = [];
let logEnd = 0;
let isScheduled = false;

const isRetryTopic = (name: string): boolean => name.startsWith('%');
const topicOf = (name: string): Topic => topics.getOrInsertComputed(name, () => new Topic(name));

function writeFile(): void {
  if (unwritten.length > 0) writeSync(file, Buffer.concat(unwritten.splice(0)));
}

function readFile(position: number, size: number): Buffer {
  writeFile();
  const bytes = Buffer.allocUnsafe(size);
  readSync(file, bytes, 0, size, position);
  return bytes;
}

function endTurnSoon(): void {
  if (isScheduled) return;
  isScheduled = true;
  setImmediate(() => {
    isScheduled = false;
    writeFile();
    for (const [socket, parts] of output) socket.write(Buffer.concat(parts));
    output.clear();
  });
}

function answer({ opaque, socket }: Request, fields = '', bodies: readonly Buffer[] = []): void {
  const header = `{"code":0,"extFields":{${fields}},"flag":1,"language":"JAVA","opaque":${opaque},"serializeTypeCurrentRPC":"JSON","version":0}`;
  const head = Buffer.allocUnsafe(8 + header.length);
  head.writeInt32BE(bodies.reduce((sum, body) => sum + body.length, 4 + header.length));
  head.writeInt32BE(header.length, 4);
  head.write(header, 8, 'latin1');
  output.getOrInsertComputed(socket, newList).push(head, ...bodies);
  endTurnSoon();
}

function append(name: string, queueId: number, body: Buffer, properties: string): void {
  const topic = topicOf(name);
  const queue = topic.queues[queueId]!;
  const size = At.BODY + body.length + properties.length;
  const bytes = Buffer.allocUnsafe(size).fill(0, 0, At.BODY);
  bytes.writeInt32BE(size);
  bytes.writeInt32BE(queueId, At.QUEUE_ID);
  bytes.writeUIntBE(queue.end, At.QUEUE_OFFSET, 6);
  bytes.writeUIntBE(logEnd, At.PHYSICAL_OFFSET, 6);
  bytes.writeInt32BE(body.length, At.BODY_LENGTH);
  bytes.set(body, At.BODY);
  bytes.write(properties, At.BODY + body.length, 'latin1');
  queue.positions.push(logEnd);
  queue.sizes.push(size);
  logEnd += size;
  queue.unread.push({ bytes, isPaid: properties.includes('TAGS\u0001paid') });
  unwritten.push(bytes);
  endTurnSoon();
  queue.pulls = queue.pulls.filter((request) => !pull(request));
  wakePops(topic);
}

function wakePops(topic: Topic): void {
  topic.pops = topic.pops.filter((request) => !pop(request));
}

/** Returns whether the request has been answered. */
function pull(request: Request): boolean {
  const { consumerGroup = '', queueId, queueOffset, topic = '' } = request.extFields;
  const queue = topicOf(topic).queues[Number(queueId)]!;
  const isFiltered = consumerGroup.endsWith('-2') && !isRetryTopic(topic);
  const bodies: Buffer[] = [];
  let next = Number(queueOffset);
  for (; next < queue.end && bodies.length < BATCH; next++) {
    if (!isFiltered || queue.stored(next)!.isPaid) bodies.push(queue.record(next));
  }
  if (bodies.length === 0) return false;
  if (consumerGroup !== LATE_GROUP) queue.next[isFiltered ? 'filter' : 'pull'] = next;
  queue.forget();
  answer(request, `"nextBeginOffset":"${next}","minOffset":"0","maxOffset":"${queue.end}"`, bodies);
  return true;
}

/** Returns whether the request has been answered. */
function pop(request: Request): boolean {
  const { queues, retries } = topicOf(request.extFields['topic']!);
  const bodies = retries.splice(0);
  for (const queue of queues) {
    while (queue.next.pop < queue.end && bodies.length < BATCH) bodies.push(queue.record(queue.next.pop++));
    queue.forget();
  }
  if (bodies.length === 0) return false;
  answer(request, `"popTime":"${Date.now()}","reviveQid":"0","startOffsetInfo":"0 0 0;0 1 0;0 2 0;0 3 0"`, bodies);
  return true;
}

function send({ b: topic = '', e: queueId, i: properties = '' }: Request['extFields'], body: Buffer): void {
  const delayMs = properties.includes('TIMER_DELAY_MS') ? 3000 : properties.includes('DELAY') ? 1000 : 0;
  if (delayMs > 0) setTimeout(append, delayMs, topic, Number(queueId), Buffer.from(body), properties);
  else append(topic, Number(queueId), body, properties);
}

function handle(request: Request, body: Buffer): void {
  const { code, extFields } = request;
  const { group, offset, queueId, topic = '' } = extFields ?? {};
  if (code === RequestCode.PULL_MESSAGE) {
    if (!pull(request)) topicOf(topic).queues[Number(queueId)]!.pulls.push(request);
    return;
  }
  if (code === RequestCode.POP_MESSAGE) {
    if (!pop(request)) topicOf(topic).pops.push(request);
    return;
  }
  answer(request);
  if (code === RequestCode.SEND_MESSAGE_V2) send(extFields, body);
  else if (code === RequestCode.CONSUMER_SEND_MSG_BACK) {
    const bodyLength = readFile(Number(offset) + At.BODY_LENGTH, 4).readInt32BE();
    const copy = readFile(Number(offset) + At.BODY, bodyLength);
    setTimeout(append, RETRY_MS, `%RETRY%${group}`, 0, copy, '');
  } else if (code === RequestCode.CHANGE_MESSAGE_INVISIBLETIME) {
    const failed = topicOf(topic);
    setTimeout(() => {
      failed.retries.push(failed.queues[Number(queueId)]!.record(Number(offset)));
      wakePops(failed);
    }, RETRY_MS);
  }
}

function serve(socket: Socket): void {
  let rest: Buffer | undefined;
  socket.on('data', (chunk: Buffer) => {
    const bytes = rest === undefined ? chunk : Buffer.concat([rest, chunk]);
    let at = 0;
    while (at + 4 <= bytes.length && at + 4 + bytes.readInt32BE(at) <= bytes.length) {
      const end = at + 4 + bytes.readInt32BE(at);
      const bodyStart = at + 8 + bytes.readUIntBE(at + 5, 3);
      const request: Request = JSON.parse(bytes.toString('utf8', at + 8, bodyStart));
      request.socket = socket;
      handle(request, bytes.subarray(bodyStart, end));
      at = end;
    }
    rest = at < bytes.length ? bytes.subarray(at) : undefined;
  });
  // The generator resets its connections after each turn. A pop that outlived its client would take messages with it.
  socket.on('error', () => {});
  socket.on('close', () => {
    for (const topic of topics.values()) topic.pops = topic.pops.filter((request) => request.socket !== socket);
  });
}

const server = createServer({ noDelay: true }, serve).listen(0, '127.0.0.1', () => {
  process.stdout.write(`${JSON.stringify({ address: `127.0.0.1:${(server.address() as AddressInfo).port}` })}\n`);
});
