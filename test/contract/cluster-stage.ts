// A stage on any running cluster. It sets up and observes through the requests that the commands use.

import type { AdminClient, AdminRequests } from '../../src/client/index.ts';
import { pause, sumBy } from '../../src/common/index.ts';
import { decodeMessages } from '../../src/message/index.ts';
import { clusterLag, diagnoseCluster, surveyCluster } from '../../src/monitoring/survey/index.ts';
import { dlqTopic } from '../../src/protocol/index.ts';
import type { Order, Stage } from './stage.ts';
import { MAX_RETRIES, RETRY_DELAY_MS } from './stage.ts';

export interface ClusterAccess extends Pick<Stage, 'clientOptions' | 'clock'> {
  readonly admin: AdminClient;
  readonly requests: AdminRequests;
  readonly nameServers: string[];
  readonly retryDelayMs?: number | undefined;
  /** The masters that get the topics. */
  readonly brokers: ReadonlyArray<{ readonly brokerName: string; readonly address: string }>;
}

/** A survey is costly, so the consumers of a stage share it for this long. */
const SURVEY_MS = 1000;

export async function clusterStage(access: ClusterAccess): Promise<Stage> {
  const { admin, brokers, clientOptions, clock, nameServers, requests, retryDelayMs = RETRY_DELAY_MS } = access;
  const doctor = async () =>
    diagnoseCluster(await surveyCluster({ requests, clock, start: { nameServers } })).flatMap(
      ({ findings }) => findings,
    );
  let survey = { atMs: clock.monotonic(), result: doctor() };
  const ofSetUp = (await survey.result).map(({ id }) => id);
  const masters = async () =>
    Object.values((await admin.clusterInfo()).brokers).flatMap(({ brokerAddrs }) => brokerAddrs[0] ?? []);
  return {
    admin,
    retryDelayMs,
    clock,
    clientOptions,
    async create(name: string, order: Order, mode, queues = 2) {
      const group = {
        groupName: name,
        retryMaxTimes: MAX_RETRIES,
        groupRetryPolicy: { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [retryDelayMs] } },
        consumeMessageOrderly: order !== 'none',
        attributes: order === 'key' ? { '+gantry.order': order } : {},
      };
      for (const address of await masters()) {
        await requests.ask(address, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { body: JSON.stringify(group) });
      }
      for (const { address } of brokers) {
        await admin.createTopic(name, {
          brokerAddr: address,
          readQueueNums: queues,
          writeQueueNums: queues,
          attributes: { 'message.type': order === 'none' ? 'NORMAL' : 'FIFO' },
        });
        const body = JSON.stringify({ topic: name, consumerGroup: name, mode, popShareQueueNum: 0 });
        if (mode !== undefined) await requests.ask(address, 'SET_MESSAGE_REQUEST_MODE', null, { body });
      }
      while ((await admin.topicRoute(name))?.queueDatas.length !== brokers.length) await pause(clock, 200);
    },
    async lag(group) {
      const groups = (await clusterLag(requests, brokers, clock.now(), group)).flatMap((broker) => broker.groups);
      return sumBy(groups, ({ lag }) => lag);
    },
    async deadLetters(group) {
      const fields = { consumerGroup: 'TOOLS_CONSUMER', topic: dlqTopic(group), queueId: 0, maxMsgNums: 32 };
      const answers = await Promise.allSettled(
        (await masters()).map((address) => requests.ask(address, 'PEEK_MESSAGE', fields)),
      );
      const letters = answers.flatMap((one) => (one.status === 'fulfilled' ? decodeMessages(one.value.body) : []));
      return letters.map(({ body }) => Buffer.from(body).toString());
    },
    async findings(group) {
      if (clock.monotonic() - survey.atMs >= SURVEY_MS) survey = { atMs: clock.monotonic(), result: doctor() };
      const own = (await survey.result).filter(({ id, text }) =>
        text.includes('cell-') ? text.includes(group) : !ofSetUp.includes(id),
      );
      return [...new Set(own.map(({ id }) => id))];
    },
  };
}
