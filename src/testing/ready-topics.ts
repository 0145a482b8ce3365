// Creates a topic when a client first asks for its route. Otherwise a consumer that starts before the first message or
// retry would find the topic up to 30 s late.

import type { Broker } from '../broker/index.ts';
import type { NameServer } from '../namesrv/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, isRetryTopic } from '../protocol/index.ts';
import { RequestCode } from '../remoting/index.ts';

const READ_AND_WRITE = 6;
/** The number of queues that a topic gets when a producer's first send creates it. */
const QUEUES = 4;

/** With several brokers this does nothing: the first send then creates the topic on all of them. */
export function makeTopicsReady(nameServer: NameServer, broker: () => Broker): void {
  const brokers = new Set<string | undefined>([broker().context.config.brokerName]);
  nameServer.setGate((request, handle) => {
    if (request.code === RequestCode.REGISTER_BROKER) brokers.add(request.header.get('brokerName'));
    const topic = request.code === RequestCode.GET_ROUTEINFO_BY_TOPIC ? request.header.get('topic') : undefined;
    if (topic === undefined || brokers.size > 1 || !create(broker(), topic)) {
      handle(request);
      return;
    }
    const held = request.hold();
    void broker()
      .registration.registerTopics([topic])
      .finally(() => held.again());
  });
}

/** Creates a topic that is missing, and returns whether it did. */
function create({ context }: Broker, topic: string): boolean {
  const { topics } = context;
  if (topics.has(topic)) return false;
  if (isRetryTopic(topic)) topics.createInSendBack(topic, 1, READ_AND_WRITE, false, 0);
  else if (/^[\w-]+$/.test(topic)) topics.createInSend(topic, AUTO_CREATE_TOPIC_KEY_TOPIC, 'a test', QUEUES, 0);
  return topics.has(topic);
}
