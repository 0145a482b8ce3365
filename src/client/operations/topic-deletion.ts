// Deletes a topic from brokers, and those brokers from its route. Name servers keep a route until they are told.
//
// `AdminClient.deleteTopic` with `brokerAddr` takes only that broker out of the route. RocketMQ's name server can only
// delete a whole route, so on such a name server the topic's other brokers are missing for a moment, until the client
// has put them back.

import { errorText, GantryError } from '../../common/index.ts';
import { MASTER_ID, NOT_REPLICATED, ResponseCode, type TopicRoute } from '../../remoting/index.ts';
import { type AdminRequests, ANSWER_MS } from './admin-requests.ts';
import { onEvery } from './cluster-access.ts';
import { type ClusterView, topicRouteAt } from './cluster-view.ts';
import { keyRisks, writableIn } from './key-moves.ts';
import type { BrokerPlace, Scope } from './masters.ts';
import { forgetMove } from './move-record.ts';
import type { Plan } from './stored.ts';
import { saveTopic } from './topic.ts';

export interface TopicDeletion extends Plan<BrokerPlace> {
  readonly topic: string;
  readonly nameServers: readonly string[];
  /** The caller has not named these name servers, and may have no right there. Their failures are only warnings. */
  readonly discovered: readonly string[];
  /**
   * Unless a broker is named, each name server deletes the route for these clusters, and so also for their groups that
   * have no master now. An undefined cluster means all.
   */
  readonly clusters?: ReadonlyMap<string, ReadonlyArray<string | undefined>>;
}

export interface DeletionEvents {
  deleted?(address: string): void;
  warn(text: string): void;
}

export async function planTopicDeletion(
  { isNamed, masters, requests }: Scope,
  view: ClusterView,
  topic: string,
  cluster?: string,
): Promise<TopicDeletion> {
  const nameServers = await view.allNameServers();
  const discovered = nameServers.filter((address) => view.clustersAt(address) !== undefined);
  if (!isNamed) {
    const clustersAt = (address: string) => (cluster === undefined && view.clustersAt(address)) || [cluster];
    const clusters = new Map(nameServers.map((address) => [address, clustersAt(address)]));
    return { topic, nameServers, discovered, changes: masters, risks: [], clusters };
  }
  const route = await view.topicRoute(topic);
  const changes = await Promise.all(masters.map((master) => withRoutedName(requests, master, route)));
  const places = (route?.queueDatas ?? []).flatMap((queues) => {
    const address = masterIn(route!, queues.brokerName);
    const before = writableIn(queues);
    const goes = changes.some(({ brokerName }) => brokerName === queues.brokerName);
    return address === undefined ? [] : { address, before, after: goes ? 0 : before };
  });
  const risks = await keyRisks(requests.within(ANSWER_MS), topic, places);
  return { topic, nameServers, discovered, changes, risks };
}

/** A master may have been named by another address than the one that it advertises. */
async function withRoutedName(requests: AdminRequests, place: BrokerPlace, route?: TopicRoute): Promise<BrokerPlace> {
  if (place.cluster !== '' || route === undefined) return place;
  const routed = route.brokerDatas.find(({ brokerAddrs }) => brokerAddrs[MASTER_ID] === place.address);
  if (routed !== undefined) return { ...place, brokerName: routed.brokerName };
  const settings = await requests.settings(place.address).catch(() => undefined);
  if (settings?.get('brokerId') !== String(MASTER_ID)) return place;
  return { ...place, brokerName: settings.get('brokerName') ?? place.brokerName };
}

/** A broker that fails keeps its place in the route, and does not hold up the others. @throws the first failure */
export async function applyTopicDeletion(
  requests: AdminRequests,
  plan: TopicDeletion,
  events: DeletionEvents,
): Promise<void> {
  const { changes, clusters, discovered, nameServers, topic } = plan;
  const failures: unknown[] = [];
  const gone: string[] = [];
  for (const { address, brokerName } of changes) {
    try {
      await deleteTopicAt(requests, address, topic);
      events.deleted?.(address);
    } catch (error) {
      failures.push(error);
      // A broker whose replicas have not confirmed the deletion has still made it, so its route must go too.
      if (!errorText(error).includes(NOT_REPLICATED)) continue;
    }
    gone.push(brokerName);
  }
  if (gone.length > 0) {
    const unroute = async (address: string): Promise<void> => {
      if (clusters === undefined || gone.length < changes.length) {
        return removeFromRoute(requests, address, topic, gone);
      }
      for (const cluster of clusters.get(address)!) await deleteRouteAt(requests, address, topic, cluster);
    };
    await onEvery(nameServers, (address) =>
      unroute(address).catch((error: unknown) => {
        if (!discovered.includes(address)) failures.push(error);
        else events.warn(`the name server ${address} may still have the route of ${topic}: ${errorText(error)}`);
      }),
    );
    await forgetMove(requests, nameServers, topic).catch((error: unknown) => events.warn(errorText(error)));
  }
  if (failures.length > 0) throw failures[0];
}

export async function deleteTopicAt(requests: AdminRequests, broker: string, topic: string): Promise<void> {
  await requests.ask(broker, 'DELETE_TOPIC_IN_BROKER', { topic }, { what: `deleting ${topic}` });
}

export async function deleteRouteAt(
  requests: AdminRequests,
  nameServer: string,
  topic: string,
  clusterName?: string,
): Promise<void> {
  try {
    await requests.ask(nameServer, 'DELETE_TOPIC_IN_NAMESRV', { topic, clusterName }, { what: `deleting ${topic}` });
  } catch (error) {
    // For a user whom the name server does not know, the broker has removed the route already.
    const isRefused = error instanceof GantryError && error.responseCode === ResponseCode.NO_PERMISSION;
    if (!isRefused || (await topicRouteAt(requests, nameServer, topic)) !== undefined) throw error;
  }
}

/** RocketMQ's name server can only delete the whole route, so there the rest is put back. */
async function removeFromRoute(
  requests: AdminRequests,
  nameServer: string,
  topic: string,
  names: readonly string[],
): Promise<void> {
  const route = await topicRouteAt(requests, nameServer, topic);
  const queueDatas = route?.queueDatas.filter(({ brokerName }) => !names.includes(brokerName)) ?? [];
  if (route === undefined || queueDatas.length === route.queueDatas.length) return;
  const fields = { topic, gantryBrokerNames: names.join(';') };
  await requests.ask(nameServer, 'DELETE_TOPIC_IN_NAMESRV', fields, { what: `deleting ${topic}` });
  const left = (await topicRouteAt(requests, nameServer, topic))?.queueDatas ?? [];
  if (left.length >= queueDatas.length) return;
  const more = {
    body: JSON.stringify({ queueDatas }),
    allowed: [ResponseCode.REQUEST_CODE_NOT_SUPPORTED],
    what: `restoring the route of ${topic}`,
  };
  if (await knowsTopicRegistration(requests, nameServer)) {
    const { code } = await requests.ask(nameServer, 'REGISTER_TOPIC_IN_NAMESRV', { topic }, more);
    if (code === ResponseCode.SUCCESS) return;
  }
  // A broker of RocketMQ 4 registers a topic whenever that is saved.
  await onEvery(
    queueDatas.flatMap(({ brokerName }) => masterIn(route, brokerName) ?? []),
    async (address) => {
      const stored = await requests.topicConfig(address, topic);
      if (stored !== undefined) await saveTopic(requests, address, topic, stored);
    },
  );
}

/** The name server of RocketMQ 4 lacks that request, and this setting. It may leave an unknown request unanswered. */
async function knowsTopicRegistration(requests: AdminRequests, nameServer: string): Promise<boolean> {
  const settings = await requests.settings(nameServer, 'GET_NAMESRV_CONFIG').catch(() => undefined);
  return settings?.has('supportActingMaster') ?? true;
}

function masterIn({ brokerDatas }: TopicRoute, name: string): string | undefined {
  return brokerDatas.find(({ brokerName }) => brokerName === name)?.brokerAddrs[MASTER_ID];
}
