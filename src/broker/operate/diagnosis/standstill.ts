// Decides whether a group stands still in a queue, at which message, and why. A cause is named only with evidence: from
// the deliveries that this broker has made, or from the consumer itself. Otherwise it is `unfinished`.

import { forEachInTurns } from '../../base/in-turns.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { hasRenewedLease, oldestHeld } from '../../consume/pending/queries.ts';
import type { ClientChannelInfo } from '../../state/client/consumer-group-info.ts';
import { MIN_REPEATS } from '../../state/progress/failing-groups.ts';
import type { QueueFlow } from '../../state/progress/queue-flow.ts';
import { isLiteQueue, liteParts } from '../../state/topic/lite-names.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import { handlerMsOf, MIN_HANDLER_MS } from './handler-time.ts';
import { isLeasedOrBackedOff } from './ordered-lag.ts';
import type { LiteStandstill, Standstill } from './types.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'consumers' | 'lite' | 'offsets' | 'peerClock' | 'pop' | 'store' | 'subscriptions' | 'watch'
>;
type Place = { readonly group: string; readonly topic: string; readonly queueId: number };
type Found = Omit<Standstill, 'msgId'>;

/** A message that is delivered again and again is reported sooner. */
const REPEATED_MS = 10_000;
/** A crash loop has ended if no consumer has taken the message for this long. */
const CRASH_LOOP_MS = 600_000;
/** Clients send a heartbeat every 30 s. */
const SILENT_MS = 50_000;
/** A consumer that has gone on for this long after a message has not merely fetched ahead. */
const GONE_ON_MS = 20_000;
/** Of a group's lite topics with messages out, this many of the oldest are examined, and this many are named. */
const MAX_EXAMINED = 1000;
const MAX_NAMED = 10;

/** Returns `paused` if the messages only wait in a consumer that is paused. */
export async function standstillOf(context: Context, place: Place): Promise<Standstill | 'paused' | undefined> {
  const { group, queueId, topic } = place;
  const { consumers, offsets, store, watch } = context;
  if (consumers.find(group)?.isBroadcasting) return undefined;
  const flow = offsets.find(group, topic)?.flows?.get(queueId);
  const found = heldByPop(context, place) ?? (flow?.isWaiting ? await heldAtHead(context, place, flow) : undefined);
  if (found === 'paused') return found;
  if (found === undefined || found.offset < store.minOffsetInQueue(topic, queueId)) return undefined;
  const read = async () => messagesOf(store, await selectLater(store, topic, queueId, found.offset, 1, 1));
  const [message] = (await watch.learn(read, { topic, queueId, offset: found.offset })) ?? [];
  return { ...found, msgId: message?.messageId };
}

export async function liteStandstills(context: Context, group: string): Promise<LiteStandstill[]> {
  const { clock, lite, offsets } = context;
  const waiting: Array<{ queue: string; sinceMs: number }> = [];
  const beforeMs = clock.monotonic() - REPEATED_MS;
  await forEachInTurns(clock, offsets.topicsOf(group), (queue) => {
    const flow = offsets.find(group, queue)?.flows?.get(0);
    if (!flow?.isWaiting || flow.sinceMs > beforeMs || !isLiteQueue(queue)) return;
    // The connection is a proxy's, and stays open when the client unsubscribes.
    if (lite.subscriptions.subscribers(group, queue).length > 0) waiting.push({ queue, sinceMs: flow.sinceMs });
  });
  const found: LiteStandstill[] = [];
  for (const { queue } of waiting.sort((a, b) => a.sinceMs - b.sinceMs).slice(0, MAX_EXAMINED)) {
    const stuck = await standstillOf(context, { group, topic: queue, queueId: 0 });
    if (typeof stuck === 'object') found.push({ liteTopic: liteParts(queue)?.lite ?? queue, stuck });
    if (found.length === MAX_NAMED) break;
  }
  return found;
}

/** Returns for how long a client has sent no heartbeat, if that is too long. */
export function silenceOf({ peerClock }: Pick<Context, 'peerClock'>, client: ClientChannelInfo): number | undefined {
  const ms = peerClock.monotonic() - client.lastUpdateMs;
  return ms >= SILENT_MS ? ms : undefined;
}

function hasMembers({ consumers }: Context, group: string): boolean {
  return (consumers.find(group)?.channels.size ?? 0) > 0;
}

function memberAt({ consumers }: Context, group: string, address: string | undefined): ClientChannelInfo | undefined {
  for (const client of consumers.find(group)?.channels.values() ?? []) {
    if (client.channel.remoteAddress === address) return client;
  }
  return undefined;
}

/** An unordered pop blocks nothing. Its message counts if the consumer has finished later ones, or none for long. */
function heldByPop(context: Context, place: Place): Found | undefined {
  const { group, topic } = place;
  const { clock, pop } = context;
  const open = pop.pending.queries.of(place);
  const now = clock.now();
  const oldest = open?.order === 'none' ? oldestHeld(open, now) : undefined;
  if (open === undefined || oldest === undefined || now - oldest.sinceMs < handlerMsOf(context, place)) {
    return undefined;
  }
  if (!hasMembers(context, group)) return undefined;
  // A lease shows that its handler is within the limit that its client keeps. An operator's time comes first.
  if (hasRenewedLease(open, now) && context.subscriptions.find(group, ALL_TOPICS)?.handlerMs === undefined) {
    return undefined;
  }
  const isOvertaken = open.newestDoneSinceMs - oldest.sinceMs >= GONE_ON_MS;
  if (!isOvertaken && pop.pending.queries.hasAcknowledged(topic, group, now - MIN_HANDLER_MS)) return undefined;
  const client = memberAt(context, group, oldest.holder?.remoteAddress);
  return {
    offset: oldest.offset,
    ms: now - oldest.sinceMs,
    cause: client !== undefined && silenceOf(context, client) !== undefined ? 'unresponsive' : 'unacknowledged',
    blocks: false,
    client: client?.clientId ?? oldest.holder?.remoteAddress,
  };
}

async function heldAtHead(context: Context, place: Place, flow: QueueFlow): Promise<Found | 'paused' | undefined> {
  const now = context.clock.monotonic();
  const client = memberAt(context, place.group, flow.holder?.remoteAddress);
  const isHeld = flow.holder?.isOpen === true && (isLiteQueue(place.topic) || hasMembers(context, place.group));
  const later = flow.held > 1 && { later: flow.held - 1 };
  const found = {
    ...later,
    offset: flow.head,
    ms: Math.round(now - flow.sinceMs),
    blocks: true,
    client: client?.clientId,
  };
  if (found.ms < REPEATED_MS) return undefined;
  const heldMs = now - flow.heldSinceMs;
  if (flow.holders >= MIN_REPEATS && heldMs < (isHeld ? MIN_HANDLER_MS : CRASH_LOOP_MS)) {
    return { ...found, cause: 'crash-loop', times: flow.holders };
  }
  // Without its consumer, the queue is a matter of lag.
  if (!isHeld) return undefined;
  if (flow.deliveries - flow.holders + 1 >= MIN_REPEATS) {
    return { ...found, cause: 'redelivered', times: flow.deliveries };
  }
  if (heldMs < handlerMsOf(context, place) || isLeasedOrBackedOff(context, place, flow.head)) return undefined;
  const cause = client === undefined ? 'unfinished' : await causeAt(context, place, flow, client);
  return cause === 'paused' ? cause : { ...found, cause };
}

async function causeAt(
  context: Context,
  { group, queueId, topic }: Place,
  flow: QueueFlow,
  client: ClientChannelInfo,
): Promise<Standstill['cause'] | 'paused'> {
  const { config, consumers, watch } = context;
  const isSilent = silenceOf(context, client) !== undefined;
  // A proxy would turn the question into a dump of the client's threads, which says nothing about a queue.
  if (flow.pulledTo < 0) return isSilent ? 'unresponsive' : 'unfinished';
  const report = await watch.probes.ask(client, group, { topic, queueId, brokerName: config.brokerName });
  if (report === 'silent' || report === undefined) return report && isSilent ? 'unresponsive' : 'unfinished';
  if (consumers.find(group)?.behaviour.consumeType === 'CONSUME_ACTIVELY') {
    if (report.held > 0) return 'not-polled';
    return flow.lastDeliveryMs - flow.heldSinceMs >= GONE_ON_MS ? 'not-committed' : 'unfinished';
  }
  if (report.isPaused) return 'paused';
  if (report.held === 0) return 'not-committed';
  if (!report.isOrderly || !report.isCalling) return 'hangs';
  return report.hasFailed ? 'fails' : 'unfinished';
}
