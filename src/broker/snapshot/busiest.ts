// Names the topics and clients that cause the most traffic, for `gantry top`.

import { getOrCreate } from '../../common/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import type { Busiest } from './types.ts';

const MAX_ROWS = 10;

export function busiest(context: Pick<BrokerContext, 'consumers' | 'producers' | 'traffic' | 'watch'>): Busiest {
  const { consumers, producers, traffic, watch } = context;
  const topics = new Map<string, { topic: string; rateIn: number; rateOut: number }>();
  const ratesOf = (key: string) => {
    // Deliveries are counted by `topic@group`.
    const topic = key.split('@', 1)[0]!;
    return getOrCreate(topics, topic, () => ({ topic, rateIn: 0, rateOut: 0 }));
  };
  for (const [key] of traffic.puts.entries()) ratesOf(key).rateIn += traffic.puts.tps(key);
  for (const [key] of traffic.gets.entries()) ratesOf(key).rateOut += traffic.gets.tps(key);
  const groups = [
    ...[...producers.groups()].map(([, all]) => all),
    ...[...consumers.groups()].map((one) => one.channels),
  ];
  const ids = new Map(
    groups.flatMap((all) => [...all.values()].map((one) => [one.channel.remoteAddress, one.clientId])),
  );
  return {
    topics: greatest([...topics.values()]),
    clients: greatest(watch.clientRates()).map((client) => ({ ...client, clientId: ids.get(client.address) })),
  };
}

function greatest<T extends { rateIn: number; rateOut: number }>(rows: readonly T[]): T[] {
  const active = rows.filter(({ rateIn, rateOut }) => rateIn + rateOut > 0);
  return active.sort((a, b) => b.rateIn + b.rateOut - a.rateIn - a.rateOut).slice(0, MAX_ROWS);
}
