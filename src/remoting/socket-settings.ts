// Turns the settings of connections into options of a RemotingServer and a RemotingClient. A setting that the operator
// has not given yields no option, so the default of the server or client stays.

import type { Settings } from '../common/config/index.ts';
import type { ConnectionLimits } from './connection-hub.ts';
import type { RemotingClientOptions } from './remoting-client.ts';
import type { RemotingServerOptions } from './server.ts';
import { bufferSizes, type SocketTuner } from './socket-buffers.ts';
import { parseSocksProxies } from './socks.ts';

/** Returns what the settings say about accepted connections. */
export function serverOptionsOf(settings: Settings | undefined): Partial<RemotingServerOptions> {
  const answerLimit = given(settings, 'gantryMaxAnswerBytes') ?? 0;
  const limits = {
    ...(answerLimit > 0 && { answerLimit }),
    ...idleLimit(given(settings, 'serverChannelMaxIdleTimeSeconds')),
    ...waterMarks(settings),
    ...callLimit(given(settings, 'serverAsyncSemaphoreValue')),
  };
  const backlog = given(settings, 'serverSocketBacklog') ?? 0;
  return {
    limits,
    ...(backlog > 0 && { backlog }),
    ...buffers(settings, 'serverSocketSndBufSize', 'serverSocketRcvBufSize'),
  };
}

/** Returns what the settings say about connections to other servers. `limits` are the caller's own. */
export function clientOptionsOf(
  settings: Settings | undefined,
  limits: Partial<ConnectionLimits> = {},
): Partial<RemotingClientOptions> {
  const connectTimeoutMs = given(settings, 'connectTimeoutMillis') ?? 0;
  return {
    limits: {
      ...limits,
      ...idleLimit(given(settings, 'clientChannelMaxIdleTimeSeconds')),
      ...callLimit(given(settings, 'clientAsyncSemaphoreValue')),
      ...(isGivenAs(settings, 'clientCloseSocketIfTimeout', true) && { closesOnTimeout: true }),
    },
    ...(isGivenAs(settings, 'enableReconnectForGoAway', false) && { reconnectsForGoAway: false }),
    ...(settings?.isGiven('socksProxyConfig') && {
      socksProxies: parseSocksProxies(settings.text('socksProxyConfig') ?? '{}'),
    }),
    ...buffers(settings, 'clientSocketSndBufSize', 'clientSocketRcvBufSize'),
    ...(connectTimeoutMs > 0 ? { connectTimeoutMs } : {}),
  };
}

function given(settings: Settings | undefined, key: string): number | undefined {
  return settings?.isGiven(key) === true ? settings.number(key) : undefined;
}

function isGivenAs(settings: Settings | undefined, key: string, value: boolean): boolean {
  return settings?.isGiven(key) === true && settings.value(key) === value;
}

function buffers(settings: Settings | undefined, sendKey: string, receiveKey: string): { tune?: SocketTuner } {
  const send = given(settings, sendKey) ?? 0;
  const receive = given(settings, receiveKey) ?? 0;
  return send > 0 || receive > 0 ? { tune: bufferSizes(send, receive) } : {};
}

function callLimit(maxCalls = 0): Partial<ConnectionLimits> {
  return maxCalls > 0 ? { maxCalls } : {};
}

/** As in RocketMQ, 0 or less means that silence never ends a connection. */
function idleLimit(seconds: number | undefined): Partial<ConnectionLimits> {
  if (seconds === undefined) return {};
  return { idleMs: seconds > 0 ? seconds * 1000 : Number.POSITIVE_INFINITY };
}

/** As in RocketMQ, the high and the low water mark take effect only if both are set. */
function waterMarks(settings: Settings | undefined): Partial<ConnectionLimits> {
  const high = given(settings, 'writeBufferHighWaterMark') ?? 0;
  const low = given(settings, 'writeBufferLowWaterMark') ?? 0;
  return high > 0 && low > 0 ? { unsentLimit: high, drainedLimit: low } : {};
}
