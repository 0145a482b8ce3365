// Carries the trace context of OpenTelemetry from a send to its consumers, in the properties `traceparent` and
// `tracestate` (W3C Trace Context). It makes no spans of its own.
//
// Loading @opentelemetry/api takes several MB, so we load it only after the program has registered a tracer, propagator
// or the like with it.

import { createRequire } from 'node:module';
import type * as OpenTelemetry from '@opentelemetry/api';

/** Every copy of version 1 of the API keeps what a program has registered under this symbol. */
const REGISTERED = Symbol.for('opentelemetry.js.api.1');
/** The proxy stores the trace context of a gRPC client under this name. */
const GRPC_TRACE_CONTEXT = 'TRACE_CONTEXT';
const TRACEPARENT = /^(?!ff)[\da-f]{2}-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})(-|$)/;

/** The API is null if it can't be loaded, as in a bundle that has left it out. */
let loaded: typeof OpenTelemetry | null | undefined;

function api(): typeof OpenTelemetry | undefined {
  if (!(REGISTERED in globalThis)) return undefined;
  if (loaded === undefined) {
    try {
      loaded = createRequire(import.meta.url)('@opentelemetry/api') as typeof OpenTelemetry;
    } catch {
      loaded = null;
      process.emitWarning('gantry cannot load @opentelemetry/api, so messages carry no trace context');
    }
  }
  return loaded ?? undefined;
}

/**
 * Returns the properties that name the active span, as the program's propagator writes them. Returns undefined if there
 * are none.
 */
export function activeTraceContext(): Record<string, string> | undefined {
  const otel = api();
  if (otel === undefined) return undefined;
  const properties: Record<string, string> = {};
  otel.propagation.inject(otel.context.active(), properties);
  const span = otel.trace.getSpanContext(otel.context.active());
  if (span !== undefined && otel.isSpanContextValid(span) && otel.propagation.fields().length === 0) {
    properties['traceparent'] = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`;
    properties['tracestate'] = span.traceState?.serialize() ?? '';
  }
  // A property can't be empty.
  const filled = Object.entries(properties).filter(([, value]) => value !== '');
  return filled.length === 0 ? undefined : Object.fromEntries(filled);
}

/** Runs `work` in the context that these properties name. If they name none, no span is active in it. */
export function runInTraceContext<T>(properties: ReadonlyMap<string, string>, work: () => T): T {
  const otel = api();
  if (otel === undefined) return work();
  const carrier = { traceparent: properties.get(GRPC_TRACE_CONTEXT), ...Object.fromEntries(properties) };
  const without = otel.trace.deleteSpan(otel.context.active());
  let context = otel.propagation.extract(without, carrier);
  const parent = otel.propagation.fields().length === 0 ? TRACEPARENT.exec(carrier.traceparent ?? '') : null;
  if (parent !== null) {
    context = otel.trace.setSpanContext(context, {
      traceId: parent[1]!,
      spanId: parent[2]!,
      traceFlags: Number.parseInt(parent[3]!, 16),
      traceState: otel.createTraceState(properties.get('tracestate')),
      isRemote: true,
    });
  }
  return otel.context.with(context, work);
}
