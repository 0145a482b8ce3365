// The first heartbeat of a group creates its retry topic, and Java's client 4.9 asks for that route right after the answer.

import assert from 'node:assert/strict';
import { retryTopic } from '../../../src/protocol/index.ts';
import { createGroup } from './model/feature.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const ALONE = { mode: 'single', nameServers: 1 } as const;
/** Java's client waits this long for the answer to a heartbeat. */
const CLIENT_TIMEOUT_MS = 3000;

/** Cuts the broker off from its name server. `beat` sends a heartbeat, and `answered` lists the clients that have an answer. */
async function begin(s: Scenario) {
  const address = await s.operator.findMaster();
  const answered: string[] = [];
  const beat = async (clientID: string, groupName: string, messageModel = 'CLUSTERING'): Promise<void> => {
    const subscriptionDataSet = [{ topic: TOPIC, subString: '*', expressionType: 'TAG' }];
    const consumerDataSet = [{ groupName, consumeType: 'CONSUME_PASSIVELY', messageModel, subscriptionDataSet }];
    await s.operator.requests.ask(address, 'HEART_BEAT', null, { body: JSON.stringify({ clientID, consumerDataSet }) });
    answered.push(clientID);
  };
  for (const group of ['old', 'new', 'radio']) await createGroup(s, group);
  await beat('earlier', 'old');
  return { answered, beat, heal: s.network.cut(await s.master(), s.cluster.nameServers[0]!) };
}

scenario("only a new group's heartbeats wait until its retry topic has a route", ALONE, async (s) => {
  const { answered, beat, heal } = await begin(s);
  const first = Promise.all([beat('first', 'new'), beat('second', 'new')]);
  await Promise.all([beat('other', 'old'), beat('listener', 'radio', 'BROADCASTING'), s.time.sleep(200)]);
  assert.deepEqual(answered.sort(), ['earlier', 'listener', 'other']);
  heal();
  s.network.retransmit();
  await first;
  await s.operator.requests.ask(s.cluster.namesrvAddr, 'GET_ROUTEINFO_BY_TOPIC', { topic: retryTopic('new') });
});

scenario('a silent name server fails no heartbeat, and delays only the first', ALONE, async (s) => {
  const { answered, beat } = await begin(s);
  await Promise.race([beat('first', 'new'), s.time.sleep(CLIENT_TIMEOUT_MS / 2)]);
  await Promise.race([beat('again', 'new'), s.time.sleep(200)]);
  assert.deepEqual(answered, ['earlier', 'first', 'again']);
});
