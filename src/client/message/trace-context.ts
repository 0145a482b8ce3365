// Carries the trace context of OpenTelemetry from a send to its consumers, in the properties `traceparent` and
// `tracestate` (W3C Trace Context), or as the program's propagator writes it.

import type { Context, TextMapGetter, TextMapSetter } from '@opentelemetry/api';
import {
  activeContext,
  type Registry,
  registry,
  remoteSpan,
  runIn,
  spanIn,
  withoutBaggage,
  withSpan,
} from './open-telemetry.ts';

type Carrier = Record<string, string | undefined>;

/** The proxy stores the trace context of a gRPC client under this name. */
const GRPC_TRACE_CONTEXT = 'TRACE_CONTEXT';
const TRACEPARENT = /^(?!ff)[\da-f]{2}-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-|$)/;
const GETTER: TextMapGetter<Carrier> = { get: (carrier, key) => carrier[key], keys: Object.keys };
const SETTER: TextMapSetter<Carrier> = { set: (carrier, key, value) => void Reflect.set(carrier, key, value) };

/** Returns the properties that name the active span, or undefined if there are none. */
export function activeTraceContext(): Record<string, string> | undefined {
  const otel = registry();
  return otel && propertiesOf(otel, activeContext(otel));
}

/** Runs `work` in the context that these properties name. If they name none, no span is active in it. */
export function runInTraceContext<T>(properties: ReadonlyMap<string, string>, work: () => T): T {
  const otel = registry();
  return otel === undefined ? work() : runIn(otel, contextIn(otel, properties), work);
}

/** Runs the handler of a message in its context. */
export function runAsHandler<T>(message: { readonly properties: ReadonlyMap<string, string> }, work: () => T): T {
  const otel = registry();
  return otel === undefined ? work() : runIn(otel, contextOfHandler(otel, message.properties), work);
}

/** Returns the context for a handler. The active baggage is that of whoever started the consumer, and is left out. */
export function contextOfHandler(otel: Registry, properties: ReadonlyMap<string, string>): Context {
  return contextIn(otel, properties, withoutBaggage(activeContext(otel)));
}

export function propertiesOf({ propagation }: Registry, context: Context): Record<string, string> | undefined {
  const properties: Record<string, string> = {};
  propagation?.inject(context, properties, SETTER);
  const span = spanIn(context);
  if (span !== undefined && !propagation?.fields().length) {
    properties['traceparent'] = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`;
    properties['tracestate'] = span.traceState?.serialize() ?? '';
  }
  // A property can't be empty.
  const filled = Object.entries(properties).filter(([, value]) => value !== '');
  return filled.length === 0 ? undefined : Object.fromEntries(filled);
}

/** Returns `around`, with the span that the properties name in place of its own. */
export function contextIn(
  otel: Registry,
  properties: ReadonlyMap<string, string>,
  around: Context = activeContext(otel),
): Context {
  const carrier = { traceparent: properties.get(GRPC_TRACE_CONTEXT), ...Object.fromEntries(properties) };
  const without = withSpan(around, undefined);
  const context = otel.propagation?.extract(without, carrier, GETTER) ?? without;
  const parent = otel.propagation?.fields().length ? null : TRACEPARENT.exec(carrier.traceparent ?? '');
  if (parent === null) return context;
  const ids = { traceId: parent[1]!, spanId: parent[2]!, traceFlags: Number.parseInt(parent[3]!, 16) };
  return withSpan(context, remoteSpan(ids, properties.get('tracestate')));
}
