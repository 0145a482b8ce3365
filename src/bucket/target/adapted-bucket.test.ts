import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { checkContract, keysOf } from './contract.test.support.ts';
import { AdaptedBucket, faultOf } from './index.ts';
import { MemoryBucket, type MemoryProvider } from './memory-bucket.test.support.ts';
import { providerWith } from './provider.test.support.ts';

function world(condition: MemoryProvider['condition'], delayMs: () => number, random = new SeededRandom(1)) {
  const clock = new FakeClock();
  const objects = new Map<string, Uint8Array>();
  const provider = providerWith(clock, condition, delayMs);
  const client = (listsLate = false) => {
    const server = Object.assign(new MemoryBucket(objects), { provider });
    return { server, bucket: new AdaptedBucket(server, { clock, random }, listsLate) };
  };
  /** Lets time pass until `work` has ended. */
  const run = async <T>(work: Promise<T>): Promise<T> => {
    let hasEnded = false;
    void work.catch(() => {}).finally(() => (hasEnded = true));
    await until(() => hasEnded, { step: () => Number.isFinite(clock.nextMs()) && clock.advance(clock.nextMs()) });
    return work;
  };
  return { clock, objects, client, run };
}

test('a server with late listings keeps the contract, and the probe finds that out', async () => {
  const { client, run } = world('honoured', () => 1000);
  const { bucket } = client();
  await run(checkContract(bucket));
  assert.match(bucket.describe()['listings']!, /late/);
});

test('listings cost nothing more until one is late, and then one request covers the objects of a folder', async () => {
  let delayMs = 0;
  const { clock, client, run } = world('honoured', () => delayMs);
  const { bucket } = client();
  const listsFor = async (prefix: string): Promise<number> => {
    const { lists } = bucket.counts;
    await run(bucket.list(prefix));
    return bucket.counts.lists - lists;
  };
  await bucket.put('log/a', Buffer.from('a'));
  assert.equal(await listsFor('epochs/'), 1);
  delayMs = 500;
  await bucket.put('epochs/1', Buffer.from('1'));
  assert.deepEqual(await run(keysOf(bucket, 'epochs/')), ['epochs/1']);
  for (let n = 10; n < 60; n++) await bucket.put(`log/${n}`, Buffer.from('piece'));
  clock.advance(500);
  assert.deepEqual([await listsFor('epochs/'), await listsFor('epochs/')], [2, 1]);
});

test('a listing does not wait for an object that is gone, and gives up on one that never appears', async () => {
  let delayMs = 0;
  const { objects, client, run } = world('honoured', () => delayMs);
  const { bucket } = client(true);
  await bucket.put('gone', Buffer.from('1'));
  objects.delete('gone');
  assert.deepEqual(await run(keysOf(bucket)), []);
  delayMs = Number.POSITIVE_INFINITY;
  await bucket.put('never', Buffer.from('2'));
  const { lists } = bucket.counts;
  await assert.rejects(run(keysOf(bucket)), { fault: 'away', message: /has not listed never for 1 min/ });
  assert.ok(bucket.counts.lists - lists < 20);
});

test('of two clients that store an object and then list, at least one sees the other', async () => {
  for (let seed = 1; seed <= 100; seed++) {
    const random = new SeededRandom(seed);
    const { clock, client, run } = world('honoured', () => 1 + random.int(2000), random);
    const meet = async (own: string, other: string): Promise<number> => {
      const { bucket } = client();
      await new Promise<void>((resolve) => clock.after(random.int(1000), resolve));
      await bucket.put(`${own}/1`, Buffer.from(own));
      return (await keysOf(bucket, `${other}/`)).length;
    };
    assert.ok((await run(Promise.all([meet('a', 'b'), meet('b', 'a')]))).includes(1), `seed ${seed}`);
  }
});

test('without a conditional PUT, an object never changes, whatever requests fail, race or arrive late', async () => {
  let adopted = 0;
  for (let seed = 1; seed <= 150; seed++) {
    const random = new SeededRandom(seed);
    const maxDelayMs = seed % 3 === 0 ? 300 : 0;
    const { clock, objects, client, run } = world(
      seed % 2 ? 'ignored' : 'refused',
      () => random.int(maxDelayMs + 1),
      random,
    );
    const contents = new Set<string>();
    const set = objects.set.bind(objects);
    objects.set = (key, bytes) => {
      if (key === 'catalog') contents.add(`${bytes}`);
      return set(key, bytes);
    };
    const clients = [0, 1, 2].map(() => client(maxDelayMs > 0));
    const winners: string[] = [];
    const write = async ({ server, bucket }: (typeof clients)[number], i: number): Promise<void> => {
      await bucket.put(`probed-${i}`, Buffer.from('1'));
      server.faults = { random, fails: 0.03, losesAnswer: 0.1, arrivesLate: 0.1 };
      server.before = () => {
        if (random.int(10) === 0) clients[random.int(3)]!.server.deliverLate();
        return new Promise((resolve) => clock.after(random.int(random.int(5) === 0 ? 500 : 20), resolve));
      };
      for (let attempt = 0; ; attempt++) {
        const outcome = await bucket.put('catalog', Buffer.from(`${i}.${attempt}`), { ifAbsent: true }).catch(faultOf);
        if (outcome === true) winners.push(`${i}.${attempt}`);
        if (typeof outcome === 'boolean') return;
        assert.equal(outcome, 'away');
      }
    };
    await run(Promise.all(clients.map(write)));
    for (const { server } of clients) server.deliverLate();
    assert.equal(contents.size, 1, `seed ${seed}`);
    if (winners.length === 0) adopted++;
    else assert.deepEqual(winners, [...contents], `seed ${seed}`);
  }
  assert.ok(adopted > 0 && adopted < 150, "some writers have completed another's attempt");
});
