// Changes a topic's permissions, and waits until clients can see them.

import { Perm } from '../../../protocol/index.ts';
import {
  ANSWER_MS,
  deadlineOf,
  masterOf,
  poll,
  refusal,
  saveTopic,
  type TopicShape,
  topicRouteAt,
} from '../../index.ts';
import type { MoveAccess } from './access.ts';

/** Each entry has the name of a broker, and the topic's permission there. */
export type Perms = ReadonlyArray<readonly [string, number]>;

/** A broker registers every 30 s, even if the announcement of a change was lost. */
const MAX_REGISTER_MS = 70_000;

/** Returns when the route has the new permissions, so that producers always find a writable queue. */
export async function setPerms(cluster: MoveAccess, topic: string, perms: Perms): Promise<void> {
  const set = async ([brokerName, perm]: Perms[number]): Promise<void> => {
    const address = await masterOf(cluster, brokerName);
    const config = await cluster.topicConfig<TopicShape>(address, topic);
    if (config === undefined) throw refusal(`${topic} was deleted on ${brokerName}`);
    if (config.perm !== perm) await saveTopic(cluster, address, topic, { ...config, perm });
  };
  await Promise.all(perms.map(set));
  await expectRoute(cluster, topic, perms);
}

/** @throws GantryError unless the name servers that have a route of the topic come to have these permissions. */
export async function expectRoute(cluster: MoveAccess, topic: string, perms: Perms): Promise<void> {
  const lackAt = async (nameServer: string): Promise<string[] | undefined> => {
    const route = await topicRouteAt(cluster.within(ANSWER_MS), nameServer, topic);
    // A name server that has just started misleads nobody, and learns the new permissions with the first registrations.
    if (route === undefined) return undefined;
    const routed = new Map(route.queueDatas.map(({ brokerName, perm }) => [brokerName, perm]));
    return perms
      .filter(([name, perm]) => (routed.has(name) ? routed.get(name) !== perm : perm & Perm.WRITE))
      .map(([name, perm]) => `the permission ${perm} of ${name} on the name server ${nameServer}`);
  };
  const look = async (): Promise<string | undefined> => {
    const nameServers = await cluster.view.allNameServers();
    const answers = await Promise.all(nameServers.map((one) => lackAt(one).catch(() => undefined)));
    return answers.some(Boolean) ? answers.flat().find(Boolean) : `a name server that answers and knows ${topic}`;
  };
  const lack = await poll(
    cluster,
    await look(),
    look,
    (text) => text,
    deadlineOf(cluster.clock, { timeout: MAX_REGISTER_MS }),
  );
  if (lack !== undefined) {
    throw refusal(
      `the route lacks ${lack}; check the broker's namesrvAddr and that it is not drained, and run this command again`,
    );
  }
}
