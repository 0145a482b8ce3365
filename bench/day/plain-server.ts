// The limit for the ordinary day on Node: a server that parses each request, writes each message to a file before it
// answers, and delivers it from memory. It has no queue files, index, check points, rights or statistics, and is not
// tuned. It takes the path of its file, and prints its address.

import { openSync, writeSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { getOrCreate } from '../../src/common/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { QUEUES } from './traffic.ts';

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

class Topic {
  readonly queues = Array.from({ length: QUEUES }, () => ({
    records: [] as Stored[],
    pulls: [] as Request[],
    popped: 0,
  }));
  readonly retries: Buffer[] = [];
  pops: Request[] = [];
}

const file = openSync(process.argv[2]!, 'w');
const topics = new Map<string, Topic>();
const byOffset = new Map<number, Buffer>();
const output = new Map<Socket, Buffer[]>();
const unwritten: Buffer[] = [];
let logEnd = 0;
let isScheduled = false;
let slab = Buffer.alloc(0);

const topicOf = (name: string): Topic => getOrCreate(topics, name, () => new Topic());

function endTurnSoon(): void {
  if (isScheduled) return;
  isScheduled = true;
  setImmediate(() => {
    isScheduled = false;
    if (unwritten.length > 0) writeSync(file, Buffer.concat(unwritten.splice(0)));
    for (const [socket, pieces] of output) socket.write(Buffer.concat(pieces));
    output.clear();
  });
}

function answer({ opaque, socket }: Request, fields = '', bodies: readonly Buffer[] = []): void {
  const header = `{"code":0,"extFields":{${fields}},"flag":1,"language":"JAVA","opaque":${opaque},"serializeTypeCurrentRPC":"JSON","version":0}`;
  const head = Buffer.allocUnsafe(8 + header.length);
  head.writeInt32BE(bodies.reduce((sum, body) => sum + body.length, 4 + header.length));
  head.writeInt32BE(header.length, 4);
  head.write(header, 8, 'latin1');
  getOrCreate(output, socket, () => []).push(head, ...bodies);
  endTurnSoon();
}

function append(name: string, queueId: number, body: Buffer, properties: string): void {
  const topic = topicOf(name);
  const queue = topic.queues[queueId]!;
  const size = At.BODY + body.length + properties.length;
  if (slab.length < size) slab = Buffer.alloc(256 << 20);
  const bytes = slab.subarray(0, size);
  slab = slab.subarray(size);
  bytes.writeInt32BE(size);
  bytes.writeInt32BE(queueId, At.QUEUE_ID);
  bytes.writeUIntBE(queue.records.length, At.QUEUE_OFFSET, 6);
  bytes.writeUIntBE(logEnd, At.PHYSICAL_OFFSET, 6);
  bytes.writeInt32BE(body.length, At.BODY_LENGTH);
  bytes.set(body, At.BODY);
  bytes.write(properties, At.BODY + body.length, 'latin1');
  byOffset.set(logEnd, bytes);
  logEnd += size;
  queue.records.push({ bytes, isPaid: properties.includes('TAGS\u0001paid') });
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
  const { records } = topicOf(topic).queues[Number(queueId)]!;
  const isFiltered = consumerGroup.endsWith('-2') && !topic.startsWith('%');
  const bodies: Buffer[] = [];
  let next = Number(queueOffset);
  for (; next < records.length && bodies.length < BATCH; next++) {
    if (!isFiltered || records[next]!.isPaid) bodies.push(records[next]!.bytes);
  }
  if (bodies.length === 0) return false;
  answer(request, `"nextBeginOffset":"${next}","minOffset":"0","maxOffset":"${records.length}"`, bodies);
  return true;
}

/** Returns whether the request has been answered. */
function pop(request: Request): boolean {
  const { queues, retries } = topicOf(request.extFields['topic']!);
  const bodies = retries.splice(0);
  for (const queue of queues) {
    while (queue.popped < queue.records.length && bodies.length < BATCH)
      bodies.push(queue.records[queue.popped++]!.bytes);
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
    const bytes = byOffset.get(Number(offset))!;
    const copy = bytes.subarray(At.BODY, At.BODY + bytes.readInt32BE(At.BODY_LENGTH));
    setTimeout(append, RETRY_MS, `%RETRY%${group}`, 0, copy, '');
  } else if (code === RequestCode.CHANGE_MESSAGE_INVISIBLETIME) {
    const failed = topicOf(topic);
    setTimeout(() => {
      failed.retries.push(failed.queues[Number(queueId)]!.records[Number(offset)]!.bytes);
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
