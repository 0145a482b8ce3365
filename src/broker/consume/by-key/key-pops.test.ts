import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { JsonObject } from '../../../common/index.ts';
import { PropertyName, parseNumberInfo } from '../../../message/index.ts';
import { parseJson, ROOM_BYTES } from '../../../remoting/index.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { type Fields, type PopAnswer, PopBroker } from '../pop/pop-broker.test.support.ts';

const BY_KEY = { order: true, gantryOrder: 'key', gantryLease: true, invisibleTime: 30_000 };
const RENEWAL = { gantryLease: true, gantryFailed: false };
const bodiesOf = ({ popped }: PopAnswer): string[] => popped.map(({ body }) => body);

function attemptsOf({ ext, popped }: PopAnswer): number[] {
  const counts = parseNumberInfo(ext['orderCountInfo'])!;
  return popped.map(({ message }) => counts.get(`0@qo0%${message.queueOffset}`) ?? counts.get('0@0')!);
}

/** The first letter of a body is its key, and the rest its tag. */
async function worldWith(bodies: readonly string[], group: Fields = {}): Promise<PopBroker> {
  const world = await PopBroker.open({ queues: 4 });
  const { groups } = world.context;
  groups.update([{ ...groups.findOrCreate('G')!, ...group }]);
  await send(world, 0, bodies);
  return world;
}

async function send(
  world: PopBroker,
  queueId: number,
  bodies: readonly string[],
  name: string = PropertyName.SHARDING_KEY,
): Promise<void> {
  for (const body of bodies) {
    const properties = new Map([
      [name, body[0]!],
      [PropertyName.TAGS, body.slice(1)],
    ]);
    await world.broker.put(messageWith({ topic: 'T', queueId, body: Buffer.from(body), properties }));
  }
  await world.broker.dispatched();
}

function save({ context: { groups, offsets, orders } }: PopBroker): void {
  for (const table of [groups, orders, orders.byKey, offsets]) table.persist();
}

async function crash(world: PopBroker): Promise<void> {
  await world.kill();
  for (const table of [world.context.orders, world.context.orders.byKey]) table.load();
}

test('at most one message of a key is out, and a failing key stops no other', async () => {
  const world = await worldWith(['a1', 'b1', 'a2', 'b2', 'c1']);
  const first = await world.pop(BY_KEY);
  assert.deepEqual([first.ext['gantryOrder'], bodiesOf(first)], ['key', ['a1', 'b1', 'c1']]);
  const empty = await world.pop(BY_KEY);
  assert.deepEqual([empty.ext['gantryOrder'], bodiesOf(empty)], ['key', []]);
  await world.change(first.popped[0]!, 10_000, { gantryFailed: true });
  const waiting = world.pop({ ...BY_KEY, pollTime: 20_000 });
  await world.ackTogether(first.popped.slice(1));
  const second = await world.settle(waiting);
  assert.deepEqual(bodiesOf(second), ['b2']);
  await world.ack(second.popped[0]!);
  assert.equal(world.savedOffset(), 0);
  world.clock.advance(10_000);
  await world.ack((await world.pop(BY_KEY)).popped[0]!);
  assert.equal(world.savedOffset(), 2);
  await world.ack((await world.pop(BY_KEY)).popped[0]!);
  assert.equal(world.savedOffset(), 5);
});

test('a key keeps its order whichever queue its messages are in, and whichever client has set it', async () => {
  const world = await worldWith([]);
  await send(world, 3, ['a1']);
  await send(world, 1, ['a2', 'b1'], 'SHARDING_KEY');
  await send(world, 0, ['b2', 'a3']);
  for (const expected of [['a1', 'b1'], ['a2', 'b2'], ['a3']]) {
    const answer = await world.pop({ ...BY_KEY, queueId: -1 });
    assert.deepEqual(bodiesOf(answer).sort(), expected);
    save(world);
    await crash(world);
    world.clock.advance(6000);
    assert.deepEqual(bodiesOf(await world.pop({ ...BY_KEY, queueId: -1 })), []);
    await world.ackTogether(answer.popped);
  }
});

test('a pop that names a queue gets its share, and is woken when another queue lets its key go', async () => {
  const world = await worldWith(['a1']);
  await send(world, 1, ['a2', 'b1']);
  assert.deepEqual(bodiesOf(await world.pop({ ...BY_KEY, queueId: 1 })), ['b1']);
  const waiting = world.pop({ ...BY_KEY, queueId: 1, pollTime: 20_000 });
  await world.ackTogether((await world.pop({ ...BY_KEY, queueId: 0 })).popped);
  assert.deepEqual(bodiesOf(await world.settle(waiting)), ['a2']);
});

test('among the acknowledgements of one pop, a repeated or outdated one finishes no message', async () => {
  const world = await worldWith(['a1', 'b1', 'a2', 'b2']);
  const [a, b] = (await world.pop(BY_KEY)).popped;
  await world.change(b!, 1000, { gantryFailed: true });
  world.clock.advance(1000);
  assert.deepEqual(bodiesOf(await world.pop(BY_KEY)), ['b1']);
  await world.ackTogether([a!, a!, b!]);
  assert.deepEqual([world.savedOffset(), bodiesOf(await world.pop(BY_KEY))], [1, ['a2']]);
});

test('other keys pass a hot key, whose messages then all come in order', async () => {
  const hot = Array.from({ length: 1200 }, (_, i) => `a${i}`);
  const world = await worldWith([...hot, 'b1']);
  const got: string[] = [];
  for (let answer = await world.pop(BY_KEY); answer.popped.length > 0; answer = await world.pop(BY_KEY)) {
    got.push(...bodiesOf(answer));
    await world.ackTogether(answer.popped);
  }
  assert.deepEqual(got, ['a0', 'b1', ...hot.slice(1)]);
});

test('a message that the filter rejects blocks no key, also if it was scanned under another filter', async () => {
  const world = await worldWith(['a1', 'a2', 'a3', 'a4', 'b1']);
  for (const [exp, expected] of [
    ['2 || 3 || 4', 'a2'],
    ['4', 'a4'],
  ] as const) {
    const answer = await world.pop({ ...BY_KEY, exp });
    assert.deepEqual(bodiesOf(answer), [expected]);
    await world.ackTogether(answer.popped);
  }
  assert.equal(world.savedOffset(), 5);
});

test('a message that is given back unseen costs no turn at a quota, and neither does a lack of room', async () => {
  const world = await worldWith(['a1']);
  world.context.quotas.table.adoptEntry('Group:G', { deliverMessages: 1 });
  world.context.quotas.deliveries.refresh();
  for (let i = 0; i < 5; i++) {
    assert.deepEqual(bodiesOf(await world.pop({ ...BY_KEY, [ROOM_BYTES]: 1 })), []);
    const answer = await world.pop(BY_KEY);
    assert.deepEqual(attemptsOf(answer), [0]);
    await world.change(answer.popped[0]!, 0, { suspend: true });
  }
  assert.ok(world.context.quotas.deliveries.meters.groups.of('G')!.waitMs(world.clock.monotonic()) <= 0);
});

test('a pop does not weaken the order of a group that is ordered by queue', async () => {
  const world = await worldWith(['a1', 'b1'], { consumeMessageOrderly: true });
  const answer = await world.pop(BY_KEY);
  assert.deepEqual([answer.ext['gantryOrder'], bodiesOf(answer)], ['queue', ['a1']]);
});

test('a change of the order waits for the messages that are out', async () => {
  const world = await worldWith(['a1', 'a2', 'b1']);
  const { popped } = await world.pop({ order: true, maxMsgNums: 1 });
  assert.deepEqual(bodiesOf(await world.pop(BY_KEY)), []);
  await world.ack(popped[0]!);
  const byKey = await world.pop(BY_KEY);
  assert.deepEqual(bodiesOf(byKey), ['a2', 'b1']);
  const { groups } = world.context;
  groups.update([{ ...groups.find('G')!, attributes: new Map([['-gantry.order', '']]) }]);
  assert.deepEqual(bodiesOf(await world.pop({ order: true })), []);
  await world.ackTogether(byKey.popped);
  assert.equal(world.savedOffset(), 3);
});

test('a reset delivers finished keys again, also if it goes to the present offset', async () => {
  const world = await worldWith(['a1', 'b1']);
  const { popped } = await world.pop(BY_KEY);
  await world.ack(popped[1]!);
  world.context.offsets.assignReset('G', 'T', 0, 0);
  assert.equal((await world.change(popped[0]!, 30_000, RENEWAL)).ext['gantryLeaseLost'], 'true');
  assert.deepEqual(bodiesOf(await world.pop(BY_KEY)), ['a1', 'b1']);
});

test('an offset that another member commits between two pops counts, forwards and backwards', async () => {
  const world = await worldWith(['a1', 'a2', 'a3', 'a4', 'a5']);
  const next = async (): Promise<string[]> => {
    const answer = await world.pop(BY_KEY);
    await world.ackTogether(answer.popped);
    return bodiesOf(answer);
  };
  assert.deepEqual([await next(), await next()], [['a1'], ['a2']]);
  world.context.offsets.commit('puller', 'G', 'T', 0, 3);
  assert.deepEqual([await next(), await next()], [['a4'], ['a5']]);
  world.context.offsets.commit('puller', 'G', 'T', 0, 1);
  assert.deepEqual(await next(), ['a2']);
});

test('a pop checks the offsets of its queues only after a change from outside', async (t) => {
  const world = await worldWith(['a1', 'a2', 'a3']);
  for (let i = 0; i < 2; i++) await world.ackTogether((await world.pop(BY_KEY)).popped);
  const { mock } = t.mock.method(world.context.offsets.of('G', 'T').committed, 'get');
  assert.deepEqual(bodiesOf(await world.pop(BY_KEY)), ['a3']);
  assert.deepEqual(new Set(mock.calls.map((call) => call.arguments[0])), new Set([0]));
});

test('saved keys that describe other messages skip nothing', async () => {
  const world = await worldWith(['a1', 'b1']);
  await world.ack((await world.pop(BY_KEY)).popped[1]!);
  const { byKey } = world.context.orders;
  byKey.adoptEntry('T@G@0', { ...JSON.parse(JSON.stringify(byKey.entry('T@G@0'))), markStoreMs: 1 });
  assert.deepEqual(bodiesOf(await world.pop(BY_KEY)), ['a1', 'b1']);
});

test('our own field in consumerOrderInfo.json is strict JSON, or Java could not skip it', async () => {
  const world = await worldWith(['a1']);
  const { popped } = await world.pop({ ...BY_KEY, gantryOrder: 'queue' });
  await world.change(popped[0]!, 1000, { gantryFailed: true, gantryLastError: 'no stock' });
  const { errors, resting } = JSON.parse(/"gantry":(.*),\s*"i":/s.exec(world.context.orders.text())![1]!);
  assert.deepEqual([errors, resting], [['0 no stock'], ['0 1']]);
});

for (const gantryOrder of ['key', 'queue']) {
  const wants = { ...BY_KEY, gantryOrder };

  test(`attempts, due time and last error survive a restart, in order by ${gantryOrder}`, async () => {
    const world = await worldWith(['a1', 'a2']);
    const [unseen] = (await world.pop(wants)).popped;
    for (let i = 0; i < 2; i++) await world.change(unseen!, 0, { suspend: true });
    world.clock.advance(1);
    const first = await world.pop(wants);
    assert.deepEqual(attemptsOf(first), [0]);
    await world.change(first.popped[0]!, 20_000, { gantryFailed: true, gantryLastError: 'no "stock"' });
    save(world);
    await crash(world);
    world.clock.advance(10_000);
    assert.deepEqual(bodiesOf(await world.pop(wants)), []);
    world.clock.advance(10_000);
    const second = await world.pop(wants);
    assert.deepEqual(attemptsOf(second), [1]);
    assert.equal(second.popped[0]!.message.properties.get(PropertyName.LAST_ERROR), 'no "stock"');
    assert.equal((await world.change(first.popped[0]!, 1, RENEWAL)).ext['gantryLeaseLost'], 'true');
    await world.ack(second.popped[0]!);
    const next = await world.pop(wants);
    assert.deepEqual([bodiesOf(next), attemptsOf(next)], [['a2'], [0]]);
    assert.equal(next.popped[0]!.message.properties.get(PropertyName.LAST_ERROR), undefined);
  });

  test(`a pop that was not saved is adopted at its renewal, in order by ${gantryOrder}`, async () => {
    const world = await worldWith(['a1', 'a2', 'a3']);
    const first = await world.pop({ ...wants, invisibleTime: 1 });
    save(world);
    await world.ack(first.popped[0]!);
    world.clock.advance(10);
    const [running] = (await world.pop(wants)).popped;
    await crash(world);
    assert.deepEqual(bodiesOf(await world.pop(wants)), []);
    assert.equal((await world.change(running!, 30_000, RENEWAL)).ext['gantryLeaseLost'], 'false');
    world.clock.advance(10_000);
    assert.deepEqual(bodiesOf(await world.pop(wants)), []);
    await world.ack(running!);
    assert.deepEqual(bodiesOf(await world.pop(wants)), ['a3']);
  });

  test(`a last attempt is handed out alone, in order by ${gantryOrder}`, async () => {
    const attributes = new Map([['+gantry.order', gantryOrder]]);
    const world = await worldWith(['a1', 'b1', 'c1', 'd1'], { consumeMessageOrderly: true, retryMaxTimes: 1 });
    world.context.groups.update([{ ...world.context.groups.find('G')!, attributes }]);
    await world.pop({ order: true, maxMsgNums: 2, invisibleTime: 1000, attemptId: 'x' });
    world.clock.advance(1000);
    // In order by key, retries and first attempts take turns.
    for (const expected of gantryOrder === 'key' ? [[1], [0], [1], [0]] : [[1], [1], [0, 0]]) {
      const answer = await world.pop({ order: true, attemptId: 'y' });
      assert.deepEqual(attemptsOf(answer), expected);
      await world.ackTogether(answer.popped);
    }
  });
}

test('a slave saves the open keys that it has copied from its master', async () => {
  const master = await worldWith(['a1', 'a2']);
  const slave = await worldWith(['a1', 'a2']);
  await master.pop(BY_KEY);
  const { byKey } = master.context.orders;
  const { table } = parseJson(Buffer.from(byKey.text())) as { table: Record<string, JsonObject> };
  for (const [id, entry] of Object.entries(table)) slave.context.orders.byKey.adoptEntry(id, entry);
  slave.context.orders.byKey.persistIfChanged();
  await crash(slave);
  assert.equal(Object.keys(table).length, 1);
  assert.deepEqual(JSON.parse(slave.context.orders.byKey.text()).table, JSON.parse(byKey.text()).table);
});

/** Pops and acknowledges until nothing comes. */
async function workOff(world: PopBroker): Promise<string[]> {
  const bodies: string[] = [];
  for (let answer = await world.pop(BY_KEY); answer.popped.length > 0; answer = await world.pop(BY_KEY)) {
    bodies.push(...bodiesOf(answer));
    await world.ackTogether(answer.popped);
  }
  return bodies;
}

test('after a crash, a handle is adopted only if its key has no predecessor in another queue', async () => {
  const world = await worldWith(['z0']);
  await workOff(world);
  save(world);
  await send(world, 0, ['a1', 'b1', 'b2']);
  await send(world, 1, ['a2']);
  await world.ackTogether((await world.pop(BY_KEY)).popped);
  const held = await world.pop(BY_KEY);
  assert.deepEqual(bodiesOf(held).sort(), ['a2', 'b2']);
  await crash(world);
  for (const one of held.popped) {
    assert.equal((await world.change(one, 30_000, RENEWAL)).ext['gantryLeaseLost'], String(one.body === 'a2'));
    await world.ack(one);
  }
  await world.pass(6000, 1000);
  assert.deepEqual(await workOff(world), ['a1', 'a2']);
});

for (const property of [PropertyName.SHARDING_KEY, 'SHARDING_KEY']) {
  test(`a key in ${property} repeats its tail if a crash has kept only the later offsets`, async () => {
    const world = await worldWith(['z0']);
    await world.pop(BY_KEY);
    save(world);
    await send(world, 1, ['a0'], property);
    await send(world, 0, ['a1'], property);
    await send(world, 1, ['a2', 'b1', 'a3'], property);
    await send(world, 2, ['a4'], property);
    assert.equal((await workOff(world)).length, 6);
    // z0 holds back the offset of queue 0, so only the keys could tell that a1 is finished.
    world.context.offsets.persist();
    await crash(world);
    await world.pass(6000, 1000);
    assert.deepEqual(await workOff(world), ['a1', 'a2', 'a3', 'a4']);
  });
}
