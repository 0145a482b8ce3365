// The checks that only pulls have. RocketMQ has them in PullMessageProcessor.

import { isSystemPullGroup } from '../../../protocol/index.ts';
import { type Channel, type HeaderView, PeerVersion, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { Forbidden, type ReadRefusal, type ReadWay } from '../delivery/read-permissions.ts';

type Context = Pick<BrokerContext, 'config' | 'consumers'>;

export const PULL: ReadWay = {
  code: RequestCode.PULL_MESSAGE,
  kind: 'pull',
  isLite: false,
  unknownGroup: 'create',
  noFields: {},
};

/** The pull of Java's DefaultLitePullConsumer. It has nothing to do with lite topics. */
export const LITE_PULL: ReadWay = {
  ...PULL,
  code: RequestCode.LITE_PULL_MESSAGE,
  checkBroker({ brokerIP1, litePullMessageEnable }) {
    if (litePullMessageEnable) return undefined;
    const remark = `the broker[${brokerIP1}] for lite pull consumer is forbidden (litePullMessageEnable is false)`;
    return { code: ResponseCode.NO_PERMISSION, remark, fields: { forbiddenType: Forbidden.BROKER } };
  },
};

/**
 * With rejectPullConsumerEnable, only a group that has registered by heartbeat may pull. If it is a group of pull
 * consumers, this very connection must have registered. The groups of tools and of the broker are exempt.
 */
export function refusalOfNonMember(context: Context, group: string, channel: Channel): ReadRefusal | undefined {
  const { config, consumers } = context;
  if (!config.rejectPullConsumerEnable || isSystemPullGroup(group)) return undefined;
  const info = consumers.find(group);
  if (info !== undefined && (info.behaviour.consumeType !== 'CONSUME_ACTIVELY' || info.channels.has(channel))) {
    return undefined;
  }
  const remark =
    "the consumer's group info not exist, or the pull consumer is rejected by server. (rejectPullConsumerEnable is true)";
  return { code: ResponseCode.SUBSCRIPTION_NOT_EXIST, remark };
}

/**
 * Whether the sender of a pull is known to unpack the batch records of a BatchCQ topic, as Java's client 5.x and Gantry's
 * do. Any other client hands such a record to its listener as one message, and then commits the whole batch. A pull that
 * a proxy or a broker passes on has the language and version of that server, and always names a broker in `bname`. Such
 * a pull must also have the field maxMsgBytes, which came with batch records.
 */
export function unpacksBatches(header: HeaderView): boolean {
  const isJava5 = header.language === 'JAVA' && header.version >= PeerVersion.V5_0_0;
  return isJava5 && (header.get('bname') === undefined || header.get('maxMsgBytes') !== undefined);
}
