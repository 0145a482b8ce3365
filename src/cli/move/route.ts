// Changes a topic's permissions, and waits until clients can see them.

import { ANSWER_MS, type TopicShape, topicFields } from '../../client/index.ts';
import type { JsonObject } from '../../common/index.ts';
import { parseTopicRoute } from '../../remoting/index.ts';
import { CommandFailure } from '../../server/terminal/index.ts';
import type { Cluster } from '../cluster.ts';
import { masterOf } from '../drain.ts';
import { deadlineOf, poll } from '../waiting.ts';

/** Each entry has the name of a broker, and the topic's permission there. */
export type Perms = ReadonlyArray<readonly [string, number]>;

/** A broker registers every 30 s, even if the announcement of a change was lost. */
const MAX_REGISTER_MS = 70_000;

/** Returns when the route has the new permissions, so that producers always find a writable queue. */
export async function setPerms(cluster: Cluster, topic: string, perms: Perms): Promise<void> {
  const set = async ([brokerName, perm]: Perms[number]): Promise<void> => {
    const address = await masterOf(cluster, brokerName);
    const config = await cluster.topicConfig<TopicShape>(address, topic);
    if (config === undefined) throw new CommandFailure(`${topic} was deleted on ${brokerName}`);
    if (config.perm !== perm)
      await cluster.ask(address, 'UPDATE_AND_CREATE_TOPIC', topicFields(topic, { ...config, perm }));
  };
  await Promise.all(perms.map(set));
  await expectRoute(cluster, topic, perms);
}

/** @throws CommandFailure unless all name servers that answer come to have these permissions. */
export async function expectRoute(cluster: Cluster, topic: string, perms: Perms): Promise<void> {
  const lackAt = async (nameServer: string): Promise<string[]> => {
    const json = await cluster.within(ANSWER_MS).json<JsonObject>(nameServer, 'GET_ROUTEINFO_BY_TOPIC', { topic });
    const routed = new Map(json && parseTopicRoute(json).queueDatas.map(({ brokerName, perm }) => [brokerName, perm]));
    return perms
      .filter(([name, perm]) => (routed.get(name) ?? 0) !== perm)
      .map(([name, perm]) => `the permission ${perm} of ${name} on the name server ${nameServer}`);
  };
  const look = async (): Promise<string | undefined> => {
    const answers = await Promise.all((await cluster.nameServers()).map((one) => lackAt(one).catch(() => undefined)));
    return answers.some(Boolean) ? answers.flat().find(Boolean) : 'an answer of a name server';
  };
  const lack = await poll(await look(), look, (text) => text, deadlineOf({ timeout: MAX_REGISTER_MS }));
  if (lack !== undefined)
    throw new CommandFailure(
      `the route lacks ${lack}; check the broker's namesrvAddr and that it is not drained, and run this command again`,
    );
}
