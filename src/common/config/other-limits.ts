// A message passes several limits of size, delay and age, and the lowest counts. So raising one may have no effect.

import { Settings } from './settings.ts';
import { BROKER_TABLES, PROXY_TABLES } from './tables.ts';

/** No setting changes the longest request of the remoting protocol. */
const MAX_FRAME_BYTES = 16_777_216;

/** The limits that a broker and a proxy both have. `scale` converts the broker's unit to the proxy's. */
const PAIRS = [
  { broker: 'maxMessageSize', proxy: 'maxMessageSize', scale: 1 },
  { broker: 'timerMaxDelaySec', proxy: 'maxDelayTimeMills', scale: 1000 },
] as const;

/**
 * Says where the raised limits of these servers have no effect. The settings of a broker or proxy that is not among
 * them are unknown, so the text names its default. With `changed`, only those settings are examined.
 */
export function otherLimits(servers: readonly Settings[], changed?: readonly string[]): string[] {
  const broker = servers.find((one) => one.knows('timerMaxDelaySec')) ?? new Settings({ tables: BROKER_TABLES });
  const proxy = servers.find((one) => one.knows('maxDelayTimeMills')) ?? new Settings({ tables: PROXY_TABLES });
  const isRaised = (server: Settings, key: string): boolean =>
    (changed?.includes(key) ?? true) && server.number(key) > Number(server.setting(key).default);
  const own = (server: Settings, key: string): string => `${key}=${server.number(key)} has no effect`;
  const other = (server: Settings, key: string): string =>
    `${key}, which is ${server.number(key)}${servers.includes(server) ? '' : ' unless it was raised too'}`;
  const texts: string[] = [];
  for (const pair of PAIRS) {
    const ofBroker = broker.number(pair.broker) * pair.scale;
    const ofProxy = proxy.number(pair.proxy) || Number.POSITIVE_INFINITY;
    if (isRaised(broker, pair.broker) && ofBroker > ofProxy) {
      texts.push(`${own(broker, pair.broker)} for gRPC clients beyond the proxy's ${other(proxy, pair.proxy)}`);
    }
    if (isRaised(proxy, pair.proxy) && ofProxy > ofBroker) {
      texts.push(`${own(proxy, pair.proxy)} beyond the broker's ${other(broker, pair.broker)}`);
    }
  }
  const [consumed, all] = ['gantryKeepConsumedHours', 'fileReservedTime'];
  const isCutShort = broker.isGiven(all) && broker.number(consumed) > broker.number(all);
  if (isCutShort && (changed?.some((key) => key === consumed || key === all) ?? true)) {
    texts.push(`${own(broker, consumed)} beyond ${all}, which is set to ${broker.number(all)}`);
  }
  const size = 'maxMessageSize';
  const largest = [broker, proxy].find((one) => isRaised(one, size) && one.number(size) >= MAX_FRAME_BYTES);
  if (largest !== undefined) {
    const frame = `a frame of ${MAX_FRAME_BYTES} bytes, which includes the header`;
    texts.push(`${own(largest, size)} for remoting clients and separate proxies beyond ${frame}`);
  }
  return texts;
}
