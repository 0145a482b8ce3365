// Creates a topic when a client first asks for its route. Otherwise a consumer that starts before the first message or
// retry would find the topic up to 30 s late.

import type { Broker } from '../broker/index.ts';
import type { NameServer } from '../cluster/namesrv/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, isRetryTopic } from '../protocol/index.ts';
import { RequestCode } from '../remoting/index.ts';

const READ_AND_WRITE = 6;
/** The number of queues that a topic gets when a producer's first send creates it. */
const QUEUES = 4;

/**
 * `masters` returns the brokers that can create a topic now, and `all` returns the brokers that may have the topic
 * already. Once any other broker registers with the name server, no more topics are created here. From then on, a topic
 * is created by the first send to it, so that the other broker can get the topic too.
 */
export function makeTopicsReady(
  nameServer: NameServer,
  masters: () => readonly Broker[],
  all: () => readonly Broker[] = masters,
): void {
  const own = new Set<string | undefined>(all().map(({ internals: context }) => context.config.brokerName));
  let isShared = false;
  nameServer.setGate((request, handle) => {
    if (request.code === RequestCode.REGISTER_BROKER && !own.has(request.header.get('brokerName'))) isShared = true;
    const isDemand =
      request.code === RequestCode.GET_ROUTEINFO_BY_TOPIC && !request.header.bool('gantryExisting', false);
    const topic = isDemand ? request.header.get('topic') : undefined;
    const isNew =
      topic !== undefined && !isShared && !all().some(({ internals: context }) => context.topics.has(topic));
    const creators = isNew ? masters().filter((master) => create(master, topic)) : [];
    if (creators.length === 0) {
      handle(request);
      return;
    }
    const held = request.hold();
    void Promise.allSettled(creators.map(({ registration }) => registration.registerTopics([topic!]))).then(() =>
      held.again(),
    );
  });
}

/** Creates a topic, and returns whether that was allowed. */
function create({ internals: context }: Broker, topic: string): boolean {
  const { topics } = context;
  if (isRetryTopic(topic)) topics.createInSendBack(topic, 1, READ_AND_WRITE, false, 0);
  else if (/^[\w-]+$/.test(topic)) topics.createInSend(topic, AUTO_CREATE_TOPIC_KEY_TOPIC, 'a test', QUEUES, 0);
  return topics.has(topic);
}
