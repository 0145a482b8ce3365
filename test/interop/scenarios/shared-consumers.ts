// RocketMQ's proxy and ours side by side, as behind one load balancer: each learns of the other's consumers.

import assert from 'node:assert/strict';
import { AdminClient } from '../../../src/client/index.ts';
import { portOf } from '../../../src/common/free-ports.test.support.ts';
import { heartbeatBody } from '../../../src/proxy/brokers/heartbeat.ts';
import { RawClient } from '../../../src/proxy/grpc-client.test.support.ts';
import { ClientType, Code, FilterType } from '../../../src/proxy/protocol/codes.ts';
import type { ReceiveMessageResponse } from '../../../src/proxy/protocol/responses.test.support.ts';
import { RequestCode } from '../../../src/remoting/index.ts';
import { membersOf, RawConnection } from '../probe.ts';
import type { Suite } from '../runner.ts';
import { until } from '../wait.ts';

const topic = 'Shared';
const group = 'G-shared';

/** Joins the group as a client of the remoting protocol. As real ones do, it asks for the route first. */
async function heartbeat(connection: RawConnection, clientId: string): Promise<void> {
  const consumer = { group, isPush: true, isLite: false, subscriptions: [{ topic, expression: '*', isSql: false }] };
  await connection.request(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic });
  await connection.request(
    RequestCode.HEART_BEAT,
    {},
    Buffer.from(heartbeatBody(clientId, { producers: [], consumer })),
  );
}

async function members(address: string): Promise<string> {
  return (await membersOf(address, group)).sort().join();
}

/** A gRPC consumer sends its settings to one proxy, and then receives through the other. */
async function receiveElsewhere(settingsAt: string, receiveAt: string, brokerName: string): Promise<void> {
  const first = new RawClient(settingsAt, 'roaming');
  const second = new RawClient(receiveAt, 'roaming');
  const filterExpression = { type: FilterType.TAG, expression: '*' };
  const name = { name: 'G-roaming' };
  try {
    const subscriptions = [{ topic: { name: topic }, expression: filterExpression }];
    await first.tell({ clientType: ClientType.SIMPLE_CONSUMER, subscription: { group: name, subscriptions } });
    await until('the other proxy serves the receive', async () => {
      const { messages } = await second.call<ReceiveMessageResponse>(
        'ReceiveMessage',
        {
          group: name,
          messageQueue: { topic: { name: topic }, id: -1, broker: { name: brokerName } },
          filterExpression,
          batchSize: 1,
          invisibleDuration: { seconds: 60 },
          longPollingTimeout: { seconds: 5 },
        },
        { 'grpc-timeout': '30S' },
      );
      return messages[0]?.status?.code === Code.MESSAGE_NOT_FOUND;
    });
  } finally {
    await Promise.all([first.shutdown(), second.shutdown()]);
  }
}

export const sharedConsumers: Suite = {
  name: 'shared-consumers',
  needs: ['java'],
  shared: 'small files',
  hasJavaProxy: true,
  scenarios: [
    {
      name: "RocketMQ's proxy and ours list the members behind both",
      async run(env) {
        const { broker } = env;
        await using admin = new AdminClient({ namesrvAddr: broker.namesrvAddr });
        await admin.start();
        await admin.createTopic(topic, { attributes: { 'message.type': 'NORMAL' } });
        const javaGrpc = (await env.startProxy('java', broker)).grpcAddr!;
        const java = `127.0.0.1:${portOf(javaGrpc) + 1}`;
        const ours = (await env.startProxy('gantry', broker)).grpcAddr!;
        const atJava = new RawConnection(java);
        const atOurs = new RawConnection(ours);
        try {
          // Java's proxy misses what was written before it began to read, so the heartbeats are repeated.
          await until('both proxies list both members', async () => {
            await Promise.all([heartbeat(atJava, 'at-java'), heartbeat(atOurs, 'at-ours')]);
            return (await members(java)) === 'at-java,at-ours' && (await members(ours)) === 'at-java,at-ours';
          });
          const leave = { clientID: 'at-java', consumerGroup: group };
          assert.equal((await atJava.request(RequestCode.UNREGISTER_CLIENT, leave)).code, 0);
          await until('our proxy has heard that a member left', async () => (await members(ours)) === 'at-ours');
          await heartbeat(atJava, 'at-java');
          atOurs.close();
          await until("Java's proxy has heard that a member left", async () => (await members(java)) === 'at-java');
        } finally {
          for (const connection of [atJava, atOurs]) connection.close();
        }
        await receiveElsewhere(ours, javaGrpc, broker.brokerName);
      },
    },
  ],
};
