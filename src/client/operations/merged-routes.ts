// Merges the answers of several name servers. What only one of them knows counts. Where they contradict each other about
// a broker, that broker is asked.

import { type Clock, GantryError, isSlaveRole, within } from '../../common/index.ts';
import { MASTER_ID, type TopicRoute } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { type BrokerPlace, brokersIn, clusterInfoOf, type RoutedBroker, type Routes } from './masters.ts';

interface Dependencies {
  readonly requests: AdminRequests;
  readonly clock: Clock;
}

const PROBE_MS = 1000;

export async function mergeRoutes(deps: Dependencies, answers: readonly Routes[]): Promise<Routes> {
  if (answers.length === 1) return answers[0]!;
  const gone = answers.flatMap(({ lost, stopped }) => [...lost, ...stopped]);
  const brokers = await mergeBrokers(
    deps,
    answers.flatMap((answer) => answer.brokers),
    gone,
  );
  const without = (places: readonly BrokerPlace[], known: readonly BrokerPlace[]): BrokerPlace[] =>
    byFrequency(places, placeKey).filter((place) => !known.some((other) => placeKey(other) === placeKey(place)));
  const stopped = without(
    answers.flatMap((answer) => answer.stopped),
    brokers,
  );
  const lost = without(
    answers.flatMap((answer) => answer.lost),
    [...brokers, ...stopped],
  );
  return { brokers, lost, stopped };
}

/** Where the queues of one broker differ, those that most name servers have are taken. */
export async function mergeTopicRoutes(
  deps: Dependencies,
  routes: readonly TopicRoute[],
): Promise<TopicRoute | undefined> {
  if (routes.length <= 1) return routes[0];
  const entries = routes.flatMap(({ brokerDatas }) => brokersIn({ brokers: brokerDatas }));
  const { brokers } = clusterInfoOf(await mergeBrokers(deps, entries, []));
  const queues = byFrequency(
    routes.flatMap(({ queueDatas }) => queueDatas),
    (one) => JSON.stringify(one),
  );
  const named = firstOfEach(
    routes.flatMap(({ brokerDatas }) => brokerDatas),
    ({ brokerName }) => brokerName,
  );
  const fullest = routes.toSorted((a, b) => b.queueDatas.length - a.queueDatas.length)[0]!;
  return {
    orderTopicConf: routes.find(({ orderTopicConf }) => orderTopicConf)?.orderTopicConf,
    queueDatas: firstOfEach(queues, ({ brokerName }) => brokerName),
    brokerDatas: named.map((one) => brokers[one.brokerName] ?? one),
    logicQueues: fullest.logicQueues,
  };
}

async function mergeBrokers(
  deps: Dependencies,
  all: readonly RoutedBroker[],
  gone: readonly BrokerPlace[],
): Promise<RoutedBroker[]> {
  const entries = byFrequency(all, (one) => `${idKey(one)} ${one.address}`);
  const isDisputed = (entry: RoutedBroker): boolean =>
    gone.some((place) => placeKey(place) === placeKey(entry)) ||
    entries.some((other) => other !== entry && (idKey(other) === idKey(entry) || other.address === entry.address));
  const verdicts = await Promise.all(entries.map((entry) => !isDisputed(entry) || holds(deps, entry)));
  const ranked = [true, undefined].flatMap((verdict) => entries.filter((_, at) => verdicts[at] === verdict));
  return brokersIn(clusterInfoOf(firstOfEach(firstOfEach(ranked, placeKey), idKey)));
}

/** Tells whether the broker has that name and role. It is undefined if the broker is slow, or does not tell this user. */
function holds({ clock, requests }: Dependencies, entry: RoutedBroker): Promise<boolean | undefined> {
  const verdict = requests.settings(entry.address).then(
    (settings) =>
      settings.get('brokerName') === entry.brokerName &&
      isSlaveRole(settings.get('brokerRole')) === (entry.brokerId !== MASTER_ID),
    (error: unknown) => (error instanceof GantryError && error.code === 'REMOTING_CONNECT' ? false : undefined),
  );
  return within(clock, PROBE_MS, verdict, undefined);
}

function idKey({ brokerId, brokerName }: RoutedBroker): string {
  return `${brokerId} ${brokerName}`;
}

function placeKey({ address, brokerName }: BrokerPlace): string {
  return `${address} ${brokerName}`;
}

/** Returns one item for each key, the most frequent first. */
function byFrequency<T>(items: readonly T[], keyOf: (item: T) => string): T[] {
  return [...Map.groupBy(items, keyOf).values()].sort((a, b) => b.length - a.length).map(([first]) => first!);
}

function firstOfEach<T>(items: readonly T[], keyOf: (item: T) => string): T[] {
  return Array.from(Map.groupBy(items, keyOf).values(), ([first]) => first!);
}
