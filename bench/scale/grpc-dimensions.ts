// The dimensions of the scale benchmark whose clients speak gRPC.

import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Text } from '../../src/proxy/protocol/text.ts';
import { encoded, type GrpcWire } from '../grpc/grpc-wire.ts';
import {
  createReaders,
  createTopics,
  type Dimension,
  deleteGroup,
  deleteTopic,
  GROUP,
  groupName,
  LONG_BYTES,
  leaveAll,
  range,
  TOPIC,
  uniqueKey,
} from './dimension.ts';
import { each, until } from './peer.ts';

const GROUP_SIZE = 10;
/** One connection has this many calls under way. */
const CALLS_AT_ONCE = 10_000;
const LONG_MESSAGES = 3;
const SLOW_MS = 3000;

/** Resolves to the number of responses in the answer. */
function call(wire: GrpcWire, method: string, request: Text): Promise<number> {
  return new Promise((resolve) =>
    wire.call(
      method,
      (out) => out.putText(request),
      ({ length }) => resolve(length),
    ),
  );
}

/** Resolves to the number of messages that one call gets. */
async function receive(wire: GrpcWire, name: string, batchSize: number, invisibleSeconds = 3600): Promise<number> {
  const request = encoded('ReceiveMessageRequest', {
    group: { name },
    messageQueue: { topic: { name: TOPIC }, id: -1 },
    filterExpression: { type: 1, expression: '*' },
    batchSize,
    invisibleDuration: { seconds: invisibleSeconds },
    longPollingTimeout: { seconds: batchSize === 1 ? 20 : 5 },
  });
  // An answer has its status and its time, and a response for each message.
  return (await call(wire, 'ReceiveMessage', request)) - 2;
}

/** Clients join groups and wait. The members share the messages, so messages are sent until each has had one. */
const manyClients: Dimension = {
  name: 'grpc-clients',
  count: 10_000,
  proxy: 'in the broker',
  create: (target) => createTopics(target, [TOPIC]),
  async use({ admin, connectGrpc, count }, round) {
    let waiting = count;
    await each(count, 200, async (i) => {
      const wire = await connectGrpc(`client-${i}`);
      const name = groupName(Math.floor(i / GROUP_SIZE));
      await wire.introduce({ name }, { name: TOPIC });
      void until('a message', async () => (await receive(wire, name, 1)) > 0).then(() => waiting--);
    });
    let sent = round * count;
    await until('a message for each', async () => {
      if (waiting > 0) await admin.send(TOPIC, 0, uniqueKey(sent++), Buffer.alloc(1000));
      return waiting === 0;
    });
  },
  remove: (target) => leaveAll(target, groupName(target.count / GROUP_SIZE - 1)),
};

/** One connection floods the broker with sends. The messages are then received, and all come back together. */
const manyCalls: Dimension = {
  name: 'grpc-calls',
  count: 100_000,
  proxy: 'in the broker',
  async create(target) {
    await createTopics(target, [TOPIC]);
    const wire = await target.connectGrpc('producer');
    await target.admin.must('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: GROUP });
    await each(8, 8, (queueId) =>
      target.admin.must('UPDATE_CONSUMER_OFFSET', { consumerGroup: GROUP, topic: TOPIC, queueId, commitOffset: 0 }),
    );
    await each(target.count, CALLS_AT_ONCE, (i) => {
      const systemProperties = { messageId: `id-${i}`, messageType: 1 };
      const messages = [{ topic: { name: TOPIC }, systemProperties, body: Buffer.from('x') }];
      return call(wire, 'SendMessage', encoded('SendMessageRequest', { messages }));
    });
    const ends = await Promise.all(range(8).map((queueId) => target.admin.end(TOPIC, queueId)));
    assert.equal(
      ends.reduce((sum, end) => sum + end),
      target.count,
    );
  },
  async use({ admin, connectGrpc, count }, round) {
    const wire = await connectGrpc('consumer');
    let received = round === 0 ? 0 : count;
    await each(8, 8, async () => {
      while (received < count) {
        const messages = await receive(wire, GROUP, 32, 15);
        received += messages;
      }
    });
    await until('the retries', async () => (await admin.end(`%RETRY%${GROUP}_${TOPIC}`)) >= count);
  },
  remove: (target) => deleteGroup(target, GROUP),
};

/**
 * Consumers wait for messages of 4 MB, each in a group of its own. They read nothing for a while, so they then catch up
 * on more messages than one answer takes.
 */
function manyLongMessages(name: string, proxy: NonNullable<Dimension['proxy']>): Dimension {
  return {
    name,
    count: 200,
    proxy,
    create: createReaders,
    async use({ admin, connectGrpc, count }, round) {
      if (round > 0) return assert.equal(await admin.end(TOPIC, LONG_MESSAGES - 1), 1);
      const wires = await Promise.all(range(count).map((i) => connectGrpc(`client-${i}`)));
      const receives = wires.map((wire, i) => {
        let received = 0;
        return until('the messages', async () => {
          received += await receive(wire, groupName(i), 32);
          return received === LONG_MESSAGES;
        });
      });
      await pause(SLOW_MS);
      for (const wire of wires) wire.pause(SLOW_MS);
      for (const i of range(LONG_MESSAGES)) await admin.send(TOPIC, i, uniqueKey(i), Buffer.alloc(LONG_BYTES, 'x'));
      await Promise.all(receives);
    },
    remove: (target) => deleteTopic(target),
  };
}

export const GRPC_DIMENSIONS: readonly Dimension[] = [
  manyClients,
  manyCalls,
  manyLongMessages('grpc-long-messages', 'in the broker'),
  manyLongMessages('proxy-long-messages', 'separate'),
];
