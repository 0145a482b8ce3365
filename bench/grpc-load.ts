// Sends over gRPC, and receives with their acknowledgements, with so many calls open at a time.

import { setTimeout as delay } from 'node:timers/promises';
import { codecOf } from '../src/proxy/protocol/codec.ts';
import { SERVICE_NAME } from '../src/proxy/protocol/definition.ts';
import type { AckMessageResponse, ReceiveMessageResponse, SendMessageResponse } from '../src/proxy/protocol/types.ts';
import { GrpcWire, headersOf } from './grpc-wire.ts';
import { cpuMicros } from './process-figures.ts';
import type { Figures } from './workloads.ts';

export interface GrpcTarget {
  readonly grpcAddr: string;
  readonly pid: number;
  /** Messages that were sent and not yet received. */
  backlog: number;
}

export interface GrpcEffort {
  readonly seconds: number;
  readonly warmup: number;
}

export const GRPC_TOPIC = 'BenchGrpc';
const TOPIC = { name: GRPC_TOPIC };
export const GRPC_GROUP = 'bench';
const GROUP = { name: GRPC_GROUP };
const CONNECTIONS = 4;
const WINDOW = 16;
const BODY_BYTES = 256;
const BATCH = 32;
const OK = 20_000;

/** Counts what is done between warm-up and end. */
class Meter {
  count = 0;
  /** With the warm-up. */
  total = 0;
  isOn = false;
  isOver = false;
  readonly latencies: number[] = [];

  done(count: number, since: number): void {
    this.total += count;
    if (!this.isOn) return;
    this.count += count;
    this.latencies.push(performance.now() - since);
  }

  /** Ends early when `supply` runs low: time spent waiting for messages says nothing about speed. */
  async run({ seconds, warmup }: GrpcEffort, { pid }: GrpcTarget, unit: string, supply = Infinity): Promise<Figures> {
    const wait = async (s: number, share: number): Promise<void> => {
      const end = performance.now() + s * 1000;
      while (performance.now() < end && this.total < supply * share) await delay(10);
    };
    await wait(warmup, 0.2);
    const cpu = cpuMicros(pid);
    const began = performance.now();
    this.isOn = true;
    await wait(seconds, 0.9);
    this.isOn = false;
    this.isOver = true;
    const took = (performance.now() - began) / 1000;
    const sorted = Float64Array.from(this.latencies).sort();
    return {
      [`${unit}/s`]: this.count / took,
      'CPU µs': (cpuMicros(pid) - cpu) / this.count,
      'p50 ms': sorted[sorted.length >> 1] ?? 0,
      'p99 ms': sorted[Math.floor(sorted.length * 0.99)] ?? 0,
    };
  }
}

const pathOf = (method: string): string => `/${SERVICE_NAME}/${method}`;

function check(code: number | undefined, what: string): void {
  if (code !== OK) throw new Error(`${what} was answered ${code}`);
}

export async function measureGrpcSends(target: GrpcTarget, effort: GrpcEffort): Promise<Figures> {
  const meter = new Meter();
  const message = sendOf();
  const answers = codecOf<SendMessageResponse>('SendMessageResponse');
  const wires = await openWires(target);
  for (const [i, wire] of wires.entries()) {
    const headers = headersOf(pathOf('SendMessage'), `sender-${i}`);
    const next = (): void => {
      const began = performance.now();
      wire.call(headers, message, ([answer]) => {
        // One in a hundred is looked at: the generator has to be cheap.
        if (answer === undefined || meter.count % 100 === 0)
          check(answer && answers.decode(answer).status.code, 'a send');
        meter.done(1, began);
        if (!meter.isOver) next();
      });
    };
    for (let n = 0; n < WINDOW; n++) next();
  }
  const figures = await meter.run(effort, target, 'sends');
  target.backlog += meter.total;
  for (const wire of wires) wire.close();
  return figures;
}

/** Of what earlier sends have left. */
export async function measureGrpcReceives(target: GrpcTarget, effort: GrpcEffort): Promise<Figures> {
  const meter = new Meter();
  const wires = await openWires(target);
  for (const [i, wire] of wires.entries()) await receiveOn(wire, `reader-${i}`, meter);
  const figures = await meter.run(effort, target, 'messages', target.backlog);
  target.backlog -= meter.total;
  for (const wire of wires) wire.close();
  return figures;
}

async function receiveOn(wire: GrpcWire, clientId: string, meter: Meter): Promise<void> {
  const receives = codecOf<ReceiveMessageResponse>('ReceiveMessageResponse');
  const acks = codecOf<AckMessageResponse>('AckMessageResponse');
  await wire.introduce(clientId, GROUP, TOPIC);
  const request = codecOf('ReceiveMessageRequest').encode({
    group: GROUP,
    messageQueue: { topic: TOPIC, id: -1 },
    filterExpression: { type: 1, expression: '*' },
    batchSize: BATCH,
    invisibleDuration: { seconds: 600 },
    longPollingTimeout: { seconds: 5 },
  });
  const receiveHeaders = headersOf(pathOf('ReceiveMessage'), clientId);
  const ackHeaders = headersOf(pathOf('AckMessage'), clientId);
  const next = (): void => {
    const began = performance.now();
    wire.call(receiveHeaders, request, (frames) => {
      const entries = frames.flatMap((frame) => {
        const { message } = receives.decode(frame);
        if (!message) return [];
        const { messageId, receiptHandle } = message.systemProperties!;
        return [{ messageId, receiptHandle }];
      });
      if (entries.length === 0) {
        if (!meter.isOver) next();
        return;
      }
      const ack = codecOf('AckMessageRequest').encode({ group: GROUP, topic: TOPIC, entries });
      wire.call(ackHeaders, ack, ([answer]) => {
        check(answer && acks.decode(answer).status.code, 'an acknowledgement');
        meter.done(entries.length, began);
        if (!meter.isOver) next();
      });
    });
  };
  for (let n = 0; n < 4; n++) next();
}

function openWires({ grpcAddr }: GrpcTarget): Promise<GrpcWire[]> {
  return Promise.all(Array.from({ length: CONNECTIONS }, () => GrpcWire.open(grpcAddr)));
}

function sendOf(): Uint8Array {
  const systemProperties = {
    messageId: '0102FC0000000175600B3A73F200000000',
    messageType: 1,
    bodyEncoding: 1,
    bornHost: 'bench',
    bornTimestamp: { seconds: Math.floor(Date.now() / 1000) },
    tag: 'a',
    keys: ['key'],
  };
  const message = { topic: TOPIC, userProperties: { a: 'b' }, systemProperties, body: Buffer.alloc(BODY_BYTES, 65) };
  return codecOf('SendMessageRequest').encode({ messages: [message] });
}
