import assert from 'node:assert/strict';
import { test } from 'node:test';
import { numbered } from '../../broker-rig.test.support.ts';
import { PopBroker, type Popped } from '../../consume/pop/pop-broker.test.support.ts';
import { groupSnapshots } from './group-snapshots.ts';

const STATES = 1000;

for (const [kind, order, enablePopBufferMerge] of [
  ['pops', false, false],
  ['buffered pops', false, true],
  ['ordered pops', true, false],
] as const) {
  test(`in 1,000 random states of ${kind}, lag is what was sent and not acknowledged`, async () => {
    const world = await PopBroker.open({ queues: 2, broker: { enablePopBufferMerge } });
    const { random, context } = world;
    const inHand: Popped[] = [];
    let lag = 0;
    await world.pop({ order });
    for (let state = 0; state < STATES; state++) {
      const step = random.int(5);
      world.clock.advance(1);
      if (step === 0) {
        await world.send(numbered(3), { queueId: random.int(2) });
        lag += 3;
      } else if (step === 1) inHand.push(...(await world.pop({ order, maxMsgNums: 1 + random.int(5) })).popped);
      else if (inHand.length > 0) {
        await world.ack(inHand.splice(random.int(inHand.length), 1)[0]!);
        lag--;
      }
      const [group] = await groupSnapshots(context, 'G');
      assert.deepEqual([group!.lag, group!.inFlight], [lag, inHand.length], `state ${state}`);
    }
  });
}

test('in 1,000 random states of pulls, lag and its age are those of the messages that a drain finds', async () => {
  const world = await PopBroker.open();
  const { random, context, clock } = world;
  const { groups, offsets, store } = context;
  groups.findOrCreate('G');
  offsets.commit('', 'G', 'T', 0, 0);
  for (let state = 0; state < STATES; state++) {
    clock.advance(random.int(50));
    const offset = random.int(store.maxOffsetInQueue('T', 0) + 3);
    const step = random.int(30);
    if (step === 0) await world.send(['m']);
    else if (step === 1) offsets.assignReset('G', 'T', 0, offset);
    else if (step < 15) offsets.commit('', 'G', 'T', 0, offset);
    else if (offsets.takeReset('G', 'T', 0) < 0) offsets.commitPull('G', 'T', 0, offset);
    const left = (await world.drain()).slice(offsets.query('G', 'T', 0));
    const { lag, lagMs, inFlight, ready } = (await groupSnapshots(context, 'G'))[0]!;
    assert.deepEqual([lag, lagMs], [left.length, clock.now() - (left[0]?.storeTimestamp ?? clock.now())]);
    assert.ok(inFlight >= 0 && ready >= 0);
  }
});

test('many unfinished messages are counted for one queue in each turn of the event loop', async (t) => {
  const world = await PopBroker.open({ queues: 2 });
  const { clock, context } = world;
  let popped = 0;
  for (const queueId of [0, 1]) {
    await world.send(numbered(2500), { queueId });
    for (let i = 0; i < 70; i++) popped += (await world.pop({ queueId, maxMsgNums: 32 })).popped.length;
  }
  const { queries } = context.pop.pending;
  const outstanding = queries.outstanding.bind(queries);
  const listed = new Set<number>();
  let mostInOneTurn = 0;
  t.mock.method(queries, 'outstanding', (...[queue, unreadFrom]: Parameters<typeof outstanding>) => {
    mostInOneTurn = Math.max(mostInOneTurn, listed.add(queue.queueId).size);
    clock.soon(() => listed.clear());
    return outstanding(queue, unreadFrom);
  });
  const [group] = await groupSnapshots(context, 'G');
  assert.deepEqual([group!.lag, group!.inFlight, mostInOneTurn], [5000, popped, 1]);
});

test("the snapshot of one group looks at no other group's offsets or jobs", async (t) => {
  const world = await PopBroker.open();
  await world.send(numbered(3));
  for (const consumerGroup of ['G', 'Other']) await world.pop({ consumerGroup });
  const { offsets, pop } = world.context;
  const jobs = t.mock.getter(pop.queues.of('T', 'Other', 0).jobs, 'isEmpty');
  const other = offsets.find('Other', 'T')!;
  const { committed } = other;
  let looks = 0;
  Object.defineProperty(other, 'committed', {
    get() {
      looks++;
      return committed;
    },
  });
  assert.equal((await groupSnapshots(world.context, 'G'))[0]!.lag, 3);
  assert.deepEqual([looks, jobs.mock.callCount()], [0, 0]);
});
