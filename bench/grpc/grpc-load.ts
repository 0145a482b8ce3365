// Sends over gRPC, and receives with their acknowledgements, with so many calls open at a time.

import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicros } from '../../src/cli/bench/index.ts';
import { writeDigits } from '../../src/common/index.ts';
import type { WireReader } from '../../src/proxy/protocol/wire-reader.ts';
import type { Figures } from '../throughput/workloads.ts';
import { encoded, GrpcWire, type Request } from './grpc-wire.ts';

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
export const BATCH = 32;
/** Open on each connection. */
const RECEIVES = 4;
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
    const ownCpu = cpuMicros(process.pid);
    const began = performance.now();
    this.isOn = true;
    await wait(seconds, 0.9);
    this.isOn = false;
    this.isOver = true;
    const took = (performance.now() - began) / 1000;
    const generator = (cpuMicros(process.pid) - ownCpu) / this.count;
    const sorted = Float64Array.from(this.latencies).sort();
    return {
      [`${unit}/s`]: this.count / took,
      'CPU µs': (cpuMicros(pid) - cpu) / this.count,
      'p50 ms': sorted[sorted.length >> 1] ?? 0,
      'p99 ms': sorted[Math.floor(sorted.length * 0.99)] ?? 0,
      'generator µs': generator,
    };
  }
}

/** Moves to a field, if the message has it. Both servers write fields in the order of their numbers. */
function seek(reader: WireReader | undefined, field: number): WireReader | undefined {
  while (reader?.next()) if (reader.field === field) return reader;
  return undefined;
}

function check(response: WireReader | undefined, what: string): void {
  const code = seek(seek(response, 1)?.message(), -1)?.int32;
  if (code !== OK) throw new Error(`${what} was answered ${code}`);
}

export async function measureGrpcSends(target: GrpcTarget, effort: GrpcEffort): Promise<Figures> {
  const meter = new Meter();
  const request = sendRequest();
  const wires = await openWires(target, 'sender');
  for (const wire of wires) {
    const next = (): void => {
      const began = performance.now();
      wire.call('SendMessage', request, (answers) => {
        check(answers[0], 'a send');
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

/** Of what earlier sends have left. RocketMQ's clients acknowledge one message in a call; the protocol allows more. */
export async function measureGrpcReceives(
  target: GrpcTarget,
  effort: GrpcEffort,
  acksInCall: number,
): Promise<Figures> {
  const meter = new Meter();
  const wires = await openWires(target, 'reader');
  await Promise.all(wires.map((wire) => wire.introduce(GROUP, TOPIC)));
  for (const wire of wires) for (let n = 0; n < RECEIVES; n++) receiveOn(wire, meter, acksInCall);
  const figures = await meter.run(effort, target, 'messages', target.backlog);
  target.backlog -= meter.total + CONNECTIONS * RECEIVES * BATCH;
  for (const wire of wires) wire.close();
  return figures;
}

/** Receives and acknowledges, again and again. */
function receiveOn(wire: GrpcWire, meter: Meter, acksInCall: number): void {
  if (meter.isOver) return;
  const began = performance.now();
  wire.call('ReceiveMessage', receiveRequest, (responses) => {
    const messages = responses.map((response) => seek(response, 2)?.message()).filter((one) => one !== undefined);
    let open = Math.ceil(messages.length / acksInCall);
    if (open === 0) receiveOn(wire, meter, acksInCall);
    for (let at = 0; at < messages.length; at += acksInCall) {
      wire.call('AckMessage', ackRequest(messages.slice(at, at + acksInCall)), (answers) => {
        check(answers[0], 'an acknowledgement');
        if (--open > 0) return;
        meter.done(messages.length, began);
        receiveOn(wire, meter, acksInCall);
      });
    }
  });
}

function openWires({ grpcAddr }: GrpcTarget, role: string): Promise<GrpcWire[]> {
  return Promise.all(Array.from({ length: CONNECTIONS }, (_, i) => GrpcWire.open(grpcAddr, `${role}-${i}`)));
}

const RECEIVE = encoded('ReceiveMessageRequest', {
  group: GROUP,
  messageQueue: { topic: TOPIC, id: -1 },
  filterExpression: { type: 1, expression: '*' },
  batchSize: BATCH,
  invisibleDuration: { seconds: 600 },
  longPollingTimeout: { seconds: 5 },
});
const receiveRequest: Request = (out) => out.putText(RECEIVE);
const ACK_NAMES = encoded('AckMessageRequest', { group: GROUP, topic: TOPIC });

function ackRequest(messages: readonly WireReader[]): Request {
  return (out) => {
    out.putText(ACK_NAMES);
    for (const message of messages) {
      const system = seek(message, 3)!.message();
      const entry = out.begin(3);
      // The message's id and its receipt handle.
      out.text(1, seek(system, 3)!.text());
      out.text(2, seek(system, 12)!.text());
      out.end(entry);
    }
  };
}

const FIRST_SERIAL = 100_000_000;
let serial = FIRST_SERIAL;

/** Each message has an id and a key of its own. */
function sendRequest(): Request {
  const systemProperties = {
    messageId: `0102FC0000000175600B3A73F${FIRST_SERIAL}`,
    messageType: 1,
    bodyEncoding: 1,
    bornHost: 'bench',
    bornTimestamp: { seconds: Math.floor(Date.now() / 1000), nanos: 123_000_000 },
    tag: 'a',
    keys: [`k${FIRST_SERIAL}`],
  };
  const message = { topic: TOPIC, userProperties: { a: 'b' }, systemProperties, body: Buffer.alloc(BODY_BYTES, 65) };
  const request = encoded('SendMessageRequest', { messages: [message] });
  const places = [request.bytes.indexOf(`${FIRST_SERIAL}`), request.bytes.lastIndexOf(`${FIRST_SERIAL}`)];
  return (out) => {
    serial++;
    for (const at of places) writeDigits(serial, request.bytes, at);
    out.putText(request);
  };
}
