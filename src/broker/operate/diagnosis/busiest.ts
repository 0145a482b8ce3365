// Names the topics and clients that cause the most traffic, for `gantry top`.

import { forEachInTurns } from '../../base/in-turns.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ClientChannelInfo } from '../../state/client/consumer-group-info.ts';
import type { Busiest } from './types.ts';

const MAX_ROWS = 10;

export async function busiest(
  context: Pick<BrokerContext, 'clock' | 'consumers' | 'producers' | 'traffic' | 'watch'>,
): Promise<Busiest> {
  const { clock, consumers, producers, traffic, watch } = context;
  const topics = new Map<string, { topic: string; rateIn: number; rateOut: number }>();
  const ratesOf = (key: string) => {
    // Deliveries are counted by `topic@group`.
    const topic = key.split('@', 1)[0]!;
    return topics.getOrInsertComputed(topic, () => ({ topic, rateIn: 0, rateOut: 0 }));
  };
  await forEachInTurns(clock, traffic.puts.entries(), ([key]) => (ratesOf(key).rateIn += traffic.puts.tps(key)));
  await forEachInTurns(clock, traffic.gets.entries(), ([key]) => (ratesOf(key).rateOut += traffic.gets.tps(key)));
  const ids = new Map<string, string>();
  const noteIds = (clients: Iterable<ClientChannelInfo>): void => {
    for (const { channel, clientId } of clients) ids.set(channel.remoteAddress, clientId);
  };
  await forEachInTurns(clock, producers.groups(), ([, clients]) => noteIds(clients.values()));
  await forEachInTurns(clock, consumers.groups(), ({ channels }) => noteIds(channels.values()));
  return {
    topics: greatest([...topics.values()]),
    clients: greatest(await watch.clientRates()).map((client) => ({ ...client, clientId: ids.get(client.address) })),
  };
}

function greatest<T extends { rateIn: number; rateOut: number }>(rows: readonly T[]): T[] {
  const active = rows.filter(({ rateIn, rateOut }) => rateIn + rateOut > 0);
  return active.sort((a, b) => b.rateIn + b.rateOut - a.rateIn - a.rateOut).slice(0, MAX_ROWS);
}
