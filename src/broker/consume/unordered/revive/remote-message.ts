// A slave that acts as master sends the check points of its pops to other brokers. The messages stay where they are, so
// a broker that has to revive such a message pulls it from that slave's broker group. RocketMQ calls this
// EscapeBridge#getMessageFromRemoteAsync.

import { GantryError } from '../../../../common/index.ts';
import type { PopCheckPoint, StoredMessage } from '../../../../message/index.ts';
import { TOOLS_GROUP } from '../../../../protocol/index.ts';
import { RequestCode, ResponseCode, servingAddress } from '../../../../remoting/index.ts';
import { OpenRecord } from '../../../base/batch-members.ts';
import { type NameServers, refused, topicRoute } from '../../../base/name-servers.ts';
import { messagesInRecord } from '../../popped/message-in-queue.ts';

const TIMEOUT_MS = 3000;
/** The bit of a pull's sysFlag which says that the request carries its own subscription. */
const WITH_SUBSCRIPTION = 4;

/**
 * Returns the messages that an offset of a check point names, or none if they no longer exist.
 * @throws GantryError if their broker can't answer at the moment.
 */
export async function remoteMessages(
  reach: NameServers,
  { brokerName = '', namesMembers = false, topic, queueId }: PopCheckPoint,
  queueOffset: number,
): Promise<StoredMessage[]> {
  const route = await topicRoute(reach, topic);
  const address = servingAddress(route?.brokerDatas.find((broker) => broker.brokerName === brokerName));
  if (address === undefined) throw new GantryError('RESPONSE', `no broker of ${brokerName} has the topic ${topic}`);
  const header = {
    consumerGroup: TOOLS_GROUP,
    topic,
    queueId,
    queueOffset,
    maxMsgNums: 1,
    sysFlag: WITH_SUBSCRIPTION,
    commitOffset: 0,
    suspendTimeoutMillis: 0,
    subscription: '*',
    subVersion: 0,
    expressionType: 'TAG',
    bname: brokerName,
  };
  const response = await reach.invoke(address, RequestCode.PULL_MESSAGE, header, null, TIMEOUT_MS);
  if (response.code === ResponseCode.PULL_OFFSET_MOVED) return [];
  if (response.code !== ResponseCode.SUCCESS) throw refused(response, `${address}: `);
  return messagesInRecord(new OpenRecord(response.body), queueOffset, namesMembers);
}
