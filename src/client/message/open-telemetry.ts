// Finds what the program has registered with OpenTelemetry, without loading @opentelemetry/api.
//
// All copies of version 1 of the API in a process work together through one global registry and the keys of the active
// span and baggage. We use those directly. Loading the package would cost several MB, a bundler can't follow a lazy
// load, and a copy of our own would refuse to work with an older copy of the program's.

import type {
  Context,
  ContextManager,
  MeterProvider,
  Span,
  SpanContext,
  TextMapPropagator,
  TracerProvider,
  TraceState,
} from '@opentelemetry/api';

const REGISTRY = Symbol.for('opentelemetry.js.api.1');
const SPAN_KEY = Symbol.for('OpenTelemetry Context Key SPAN');
const BAGGAGE_KEY = Symbol.for('OpenTelemetry Baggage Key');

export interface Registry {
  readonly context?: ContextManager;
  readonly propagation?: TextMapPropagator;
  readonly trace?: TracerProvider;
  readonly metrics?: MeterProvider;
}

/** Returns undefined if the program doesn't use OpenTelemetry. */
export function registry(): Registry | undefined {
  return (globalThis as { [REGISTRY]?: Registry })[REGISTRY];
}

export function activeContext(otel: Registry): Context {
  return otel.context?.active() ?? contextOf(new Map());
}

export function runIn<T>(otel: Registry, context: Context, work: () => T): T {
  return otel.context === undefined ? work() : otel.context.with(context, work);
}

/** Returns the ids of the context's span, if it has a valid one. */
export function spanIn(context: Context): SpanContext | undefined {
  const ids = (context.getValue(SPAN_KEY) as Span | undefined)?.spanContext();
  return ids !== undefined && /[^0]/.test(ids.traceId) && /[^0]/.test(ids.spanId) ? ids : undefined;
}

export function withSpan(context: Context, span: Span | undefined): Context {
  return span === undefined ? context.deleteValue(SPAN_KEY) : context.setValue(SPAN_KEY, span);
}

export function withoutBaggage(context: Context): Context {
  return context.deleteValue(BAGGAGE_KEY);
}

/** Returns a span that stands for one of another process, and records nothing. */
export function remoteSpan(ids: Omit<SpanContext, 'traceState'>, tracestate = ''): Span {
  const spanContext = { ...ids, traceState: traceStateOf(tracestate.split(',')), isRemote: true };
  const ignore = (): Span => span;
  const span: Span = {
    spanContext: () => spanContext,
    isRecording: () => false,
    setAttribute: ignore,
    setAttributes: ignore,
    addEvent: ignore,
    addLink: ignore,
    addLinks: ignore,
    setStatus: ignore,
    updateName: ignore,
    recordException() {},
    end() {},
  };
  return span;
}

function traceStateOf(given: readonly string[]): TraceState {
  const members = given.map((member) => member.trim()).filter((member) => member.includes('='));
  const without = (key: string): string[] => members.filter((member) => !member.startsWith(`${key}=`));
  return {
    get: (key) => members.find((member) => member.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key, value) => traceStateOf([`${key}=${value}`, ...without(key)]),
    unset: (key) => traceStateOf(without(key)),
    serialize: () => members.join(','),
  };
}

function contextOf(values: ReadonlyMap<symbol, unknown>): Context {
  return {
    getValue: (key) => values.get(key),
    setValue: (key, value) => contextOf(new Map(values).set(key, value)),
    deleteValue: (key) => contextOf(new Map([...values].filter(([other]) => other !== key))),
  };
}
