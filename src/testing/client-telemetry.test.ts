// The spans and metrics of clients, with providers that are registered through OpenTelemetry's own API.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import {
  type Attributes,
  type Context,
  metrics,
  SpanKind,
  type SpanOptions,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { Producer, SimpleConsumer, UnrecoverableError } from '../entry/client.ts';
import { PATIENT, withClients } from './with-clients.test.support.ts';

interface Recorded extends SpanOptions {
  readonly name: string;
  readonly id: string;
  readonly parent: string | undefined;
  readonly attributes: Attributes;
  status?: number;
}

/** Registers a tracer, and returns the list of its ended spans. */
function recordSpans(t: TestContext): Recorded[] {
  const ended: Recorded[] = [];
  let count = 0;
  const startSpan = (name: string, options: SpanOptions, context: Context) => {
    const id = String(++count).padStart(16, '0');
    const parent = trace.getSpanContext(context);
    const one: Recorded = { ...options, name, id, parent: parent?.spanId, attributes: { ...options.attributes } };
    return Object.assign(trace.wrapSpanContext({ traceId: parent?.traceId ?? id + id, spanId: id, traceFlags: 1 }), {
      setAttribute: (key: string, value: string) => Object.assign(one.attributes, { [key]: value }),
      setStatus: ({ code }: { code: number }) => Object.assign(one, { status: code }),
      end: () => ended.push(one),
    });
  };
  trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }) as unknown as Tracer });
  t.after(() => trace.disable());
  return ended;
}

class Reader extends MetricReader {
  protected async onForceFlush(): Promise<void> {}
  protected async onShutdown(): Promise<void> {}
}

test('a send, its handler, a receive and an acknowledgement are spans of one story', async (t) => {
  const { broker, consumer, options, started } = await withClients(t);
  const spans = recordSpans(t);
  const producer = await started(new Producer({ ...options, sendTimeoutMs: 30_000 }));
  const { msgId } = await producer.send({ topic: 'T', body: 'x', tags: 'paid', keys: ['a', 'b'] });
  await started(consumer({ handler: () => Promise.reject(new UnrecoverableError()) }));
  await broker.waitUntilConsumed('G', PATIENT);
  const simple = new SimpleConsumer({ ...options, group: 'S', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await simple.subscribe('T');
  await started(simple);
  await simple.ackAll(await simple.receive());

  const [send, process] = spans as [Recorded, Recorded];
  assert.deepEqual(
    spans.map(({ name, kind, parent, links, status }) => [name, kind, parent, links?.[0]?.context.spanId, status]),
    [
      ['send T', SpanKind.PRODUCER, undefined, undefined, undefined],
      ['process T', SpanKind.CONSUMER, send.id, send.id, SpanStatusCode.ERROR],
      ['receive T', SpanKind.CLIENT, undefined, send.id, undefined],
      ['ack T', SpanKind.CLIENT, undefined, send.id, undefined],
    ],
  );
  assert.deepEqual(send.attributes, {
    'messaging.system': 'rocketmq',
    'messaging.operation.name': 'send',
    'messaging.operation.type': 'send',
    'messaging.destination.name': 'T',
    'messaging.destination.partition.id': '0',
    'messaging.client.id': producer.client.clientId,
    'messaging.message.id': msgId,
    'messaging.message.body.size': 1,
    'messaging.rocketmq.message.type': 'normal',
    'messaging.rocketmq.message.tag': 'paid',
    'messaging.rocketmq.message.keys': ['a', 'b'],
    'messaging.rocketmq.namespace': '',
    'server.address': '127.0.0.1',
    'server.port': Number(producer.instance.routes.brokerAddresses(true)[0]!.split(':')[1]),
  });
  assert.equal(process.attributes['error.type'], 'UnrecoverableError');
  assert.equal(process.attributes['messaging.consumer.group.name'], 'G');
  assert.equal(process.attributes['server.address'], '127.0.0.1');

  const earliest = Date.now() + 60_000;
  await producer.send({ topic: 'shop%T', body: 'x', delaySeconds: 60 });
  const { attributes } = spans.at(-1)!;
  assert.equal(attributes['messaging.rocketmq.namespace'], 'shop');
  assert.ok(Number(attributes['messaging.rocketmq.message.delivery_timestamp']) >= earliest);
});

test("the program's own trace context stays, and telemetry can be turned off", async (t) => {
  const { broker, options, started } = await withClients(t);
  const spans = recordSpans(t);
  const traceparent = `00-${'ab'.repeat(16)}-${'cd'.repeat(8)}-01`;
  const [on, off] = [true, false].map((telemetry) => new Producer({ ...options, sendTimeoutMs: 30_000, telemetry }));
  await (await started(on!)).send({ topic: 'T', body: 'x', properties: { traceparent } });
  await (await started(off!)).send({ topic: 'T', body: 'x' });
  const parents = (await broker.messages('T')).map(({ properties }) => properties.get('traceparent'));
  assert.deepEqual([parents, spans.length], [[traceparent, undefined], 1]);
});

test('metrics count messages and failures, with a provider that is registered late', async (t) => {
  const { broker, consumer, options, started } = await withClients(t);
  const producer = await started(new Producer({ ...options, sendTimeoutMs: 30_000 }));
  await started(consumer({ handler() {} }));
  const reader = new Reader();
  metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  t.after(() => metrics.disable());
  await producer.sendBatch(['a', 'b'].map((body) => ({ topic: 'T', body })));
  await assert.rejects(producer.send({ topic: 'T', body: '' }));
  await broker.waitUntilConsumed('G', PATIENT);
  const [scope] = (await reader.collect()).resourceMetrics.scopeMetrics;
  const lines = scope!.metrics.flatMap(({ descriptor, dataPoints }) =>
    dataPoints.map(({ attributes, value }) =>
      [descriptor.name, attributes['error.type'] ?? 'ok', typeof value === 'number' ? value : value.count].join(' '),
    ),
  );
  assert.deepEqual(lines.sort(), [
    'messaging.client.consumed.messages ok 2',
    'messaging.client.operation.duration MESSAGE 1',
    'messaging.client.operation.duration ok 1',
    'messaging.client.sent.messages MESSAGE 1',
    'messaging.client.sent.messages ok 2',
    'messaging.process.duration ok 2',
  ]);
});
