// The table of troubles, with RocketMQ's own consumers. A healthy group leaves no finding and no history, a trouble gets its
// one finding, and a move outlasts the restart of the consumer. test/monitoring/troubles.test.ts has more causes.

import assert from 'node:assert/strict';
import type { Child } from '../child.ts';
import { range } from '../rows.ts';
import type { Scenario, Suite } from '../runner.ts';
import {
  BROADCAST,
  eventually,
  GRPC,
  gets,
  indexesIn,
  type Kind,
  LITE_PULL,
  PUSH,
  StockGroups,
} from '../stock-groups.ts';
import { prepareJava } from '../toolchain.ts';

const CLUSTERING = [...PUSH, ...LITE_PULL, ...GRPC];
const ALL = [...CLUSTERING, ...BROADCAST];
const ALWAYS = 1000;

function row(
  name: string,
  kinds: readonly Kind[],
  story: (groups: StockGroups, kind: Kind) => Promise<void>,
): Scenario {
  return { name, run: (env) => StockGroups.each(env, kinds, story) };
}

/** Starts a consumer, which handles and commits the messages 0 to 4. */
async function working(groups: StockGroups, kind: Kind): Promise<Child> {
  await groups.send(kind, range(0, 5));
  const consumer = groups.start(kind);
  await gets(consumer, range(0, 5));
  await groups.caughtUp(kind);
  return consumer;
}

/** Waits for a finding, which must be the only kind about the group. */
async function reported(groups: StockGroups, kind: Kind, id: string, text: RegExp): Promise<void> {
  const alarms = await eventually(id, async () => {
    const found = await groups.alarms(kind);
    return found.some((one) => one.id === id) && found;
  });
  assert.deepEqual([...new Set(alarms.map((one) => one.id))], [id]);
  assert.match(alarms[0]!.text, text);
}

const healthy = row('a group with a rare tag leaves findings and history empty', ALL, async (groups, kind) => {
  await working(groups, kind);
  // A group without a consumer waits for the same messages. Once the history has that, the broker has judged both.
  const idle = `idle-${kind}`;
  await groups.admin.createSubscriptionGroup(idle);
  await groups.admin.resetOffset(idle, kind, -1);
  await groups.send(kind, range(5, 25), 'other');
  await eventually('the idle group is reported', async () =>
    (await groups.events(idle)).some((event) => event.finding === 'consumers-behind'),
  );
  assert.deepEqual(await groups.alarms(kind), []);
  assert.deepEqual(
    (await groups.events(kind)).filter((event) => event.kind !== 'change'),
    [],
  );
  await groups.caughtUp(kind);
});

const exits = row('a consumer has ended', CLUSTERING, async (groups, kind) => {
  await (await working(groups, kind)).close();
  await groups.send(kind, [5, 6], 'other');
  await groups.send(kind, [7, 8, 9]);
  await reported(groups, kind, 'consumers-behind', /no consumer is connected/);
  // A pop that has outlived its client gives its message back through the retry topic, so both topics are summed.
  assert.equal((await groups.report(kind)).groups[0]!.lag, 3);
});

const fails = row('a listener fails every message', [...PUSH, ...GRPC], async (groups, kind) => {
  await groups.send(kind, range(0, 5));
  groups.start(kind, ALWAYS);
  const id = kind.startsWith('grpc') ? 'messages-not-acknowledged' : 'messages-failing';
  await reported(groups, kind, id, /its listener (fails|reports failures)/);
});

const hangs = row(
  'a listener hangs, and its message is moved to the dead letters',
  CLUSTERING,
  async (groups, kind) => {
    const consumer = await working(groups, kind);
    const msgId = await groups.send(kind, [5], 'hang');
    await reported(groups, kind, 'consumer-stuck', new RegExp(msgId));
    // One message does not block a group that pops.
    if (kind.startsWith('grpc')) return;
    assert.match(await groups.gantry.run(`dead-letters move ${kind} ${msgId} --yes --timeout 30s`), /Done/);
    await eventually('the move is fetched', () => !groups.isIn('gantryResets.json', kind));
    // A lite pull consumer commits its old offset when it closes. The others would wait for their listener.
    await (kind.endsWith('lite') ? consumer.close() : consumer.kill());
    await continuesAt(groups, kind, 6);
  },
);

/** A new consumer gets the next message, and none before it. */
async function continuesAt(groups: StockGroups, kind: Kind, index: number): Promise<void> {
  await groups.send(kind, [index]);
  const consumer = groups.start(kind);
  await gets(consumer, [index]);
  await groups.caughtUp(kind);
  assert.deepEqual([...new Set(indexesIn(consumer))], [index]);
}

const rewound = row('a reset to the start', CLUSTERING, async (groups, kind) => {
  const consumer = await working(groups, kind);
  await groups.admin.resetOffset(kind, kind, 0);
  await gets(consumer, range(0, 5), 2);
  await groups.caughtUp(kind);
  await consumer.close();
  await continuesAt(groups, kind, 5);
});

const skipped = row('a reset to the end', CLUSTERING, async (groups, kind) => {
  const consumer = await working(groups, kind);
  await groups.admin.createSubscriptionGroup(kind, { consumeEnable: false });
  await groups.send(kind, range(5, 10));
  await groups.admin.resetOffset(kind, kind, -1);
  await groups.admin.createSubscriptionGroup(kind, { consumeEnable: true });
  await eventually('the reset is fetched', () => !groups.isIn('gantryResets.json', kind));
  await consumer.close();
  await continuesAt(groups, kind, 10);
});

const recreated = row('a topic is deleted and created again', ALL, async (groups, kind) => {
  const consumer = await working(groups, kind);
  await groups.admin.deleteTopic(kind);
  await groups.create(kind);
  await eventually('the new topic is read', () => groups.isIn('gantryGroupTopics.json', kind));
  if (kind === 'java4-broadcast') {
    await reported(groups, kind, 'consumers-may-skip', /still has the old, higher offsets/);
    await groups.send(kind, range(10, 20));
    await gets(consumer, range(10, 20));
    await eventually('the finding ends', async () => (await groups.alarms(kind)).length === 0);
  }
  await consumer.close();
  await groups.send(kind, range(20, 30));
  await gets(groups.start(kind), range(20, 30));
});

const changes = row('a group changes its protocol while a retry waits', [...PUSH, ...GRPC], async (groups, kind) => {
  await groups.send(kind, [0]);
  const consumer = groups.start(kind, ALWAYS);
  await gets(consumer, [0], 2);
  await consumer.close();
  await gets(groups.start(kind.startsWith('grpc') ? 'go' : 'grpc-local', 0, kind), [0]);
  await groups.caughtUp(kind);
});

function suite(name: string, scenarios: readonly Scenario[]): Suite {
  return {
    name,
    needs: ['java', 'go', 'python'],
    shared: 'none',
    prepare: (log) => prepareJava(log, 'java-4'),
    scenarios,
  };
}

export const troubles: readonly Suite[] = [
  suite('troubles-healthy', [healthy, changes]),
  suite('troubles-planted', [fails, hangs, exits]),
  suite('troubles-moves', [skipped, recreated, rewound]),
];
