import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ExtFields, RequestCode } from '../../remoting/index.ts';
import type { BrokerConfig } from '../base/broker-config.ts';
import { Group, TOPIC } from '../cluster/replication/role/group.test.support.ts';

const READ = { consumerGroup: 'G', topic: TOPIC, queueId: 0, maxMsgNums: 1, pollTime: 0, bornTime: 0 };
const PULL = { ...READ, queueOffset: 0, sysFlag: 4, subscription: '*' };
const SEND = {
  producerGroup: 'P',
  topic: TOPIC,
  defaultTopic: 'TBW102',
  defaultTopicQueueNums: 1,
  queueId: 0,
  sysFlag: 0,
  flag: 0,
  bornTimestamp: 1,
};
const SEND_BACK = { group: 'G', offset: 0, delayLevel: 0 };
const NEW_TOPIC = { readQueueNums: 1, writeQueueNums: 1, perm: 6, topicFilterType: 'SINGLE_TAG' };

/** Each row has a setting, and a request that it refuses. The setting that must be named comes first. */
const REFUSED: ReadonlyArray<[Partial<BrokerConfig>, number, ExtFields]> = [
  [{ autoCreateSubscriptionGroup: false }, RequestCode.NOTIFICATION, READ],
  [{ autoCreateSubscriptionGroup: false }, RequestCode.PEEK_MESSAGE, READ],
  [{ autoCreateSubscriptionGroup: false }, RequestCode.CONSUMER_SEND_MSG_BACK, SEND_BACK],
  [{ autoCreateSubscriptionGroup: false }, RequestCode.SEND_MESSAGE, { ...SEND, topic: '%RETRY%G' }],
  [
    { enablePropertyFilter: false },
    RequestCode.PULL_MESSAGE,
    { ...PULL, subscription: 'a > 1', expressionType: 'SQL92' },
  ],
  [{ litePullMessageEnable: false }, RequestCode.LITE_PULL_MESSAGE, PULL],
  [{ brokerPermission: 2 }, RequestCode.NOTIFICATION, READ],
  [{ brokerPermission: 4 }, RequestCode.CONSUMER_SEND_MSG_BACK, SEND_BACK],
  [{ recallMessageEnable: false }, RequestCode.RECALL_MESSAGE, { topic: TOPIC }],
  [
    { allowRecallWhenBrokerNotWriteable: false, brokerPermission: 4, recallMessageEnable: true },
    RequestCode.RECALL_MESSAGE,
    { topic: TOPIC },
  ],
  [{ startAcceptSendRequestTimeStamp: 2 ** 42 }, RequestCode.SEND_MESSAGE, SEND],
  [{ timerMaxDelaySec: 1 }, RequestCode.SEND_MESSAGE, { ...SEND, properties: 'TIMER_DELAY_SEC\u000160\u0002' }],
  [
    { enableMixedMessageType: false },
    RequestCode.UPDATE_AND_CREATE_TOPIC,
    { ...NEW_TOPIC, topic: 'M', attributes: '+message.type=MIXED' },
  ],
  [
    { validateSystemTopicWhenUpdateTopic: true },
    RequestCode.UPDATE_AND_CREATE_TOPIC,
    { ...NEW_TOPIC, topic: 'TBW102' },
  ],
];

test('a refusal names the setting that would allow the request', async (t) => {
  const cluster = new Group(t);
  const broker = await cluster.start();
  await cluster.send(broker);
  const { config } = broker.internals;
  const before = { ...config };
  for (const [settings, code, fields] of REFUSED) {
    Object.assign(config, before, settings);
    const answer = await cluster.ask(broker, code, fields, 'body');
    assert.notEqual(answer.code, 0);
    assert.match(answer.remark ?? '', new RegExp(`\\(.*${Object.keys(settings)[0]}`));
  }
});
