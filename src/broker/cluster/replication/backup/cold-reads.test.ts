// How the cold tier fetches records, and that it serves them over S3 and in groups whose master changes.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { BucketLog, openBucket } from '../../../../bucket/index.ts';
import { FAKE_BUCKET, FAKE_CREDENTIALS, refuse, startFakeS3 } from '../../../../bucket/target/fake-s3.test.support.ts';
import { Controller } from '../../../../cluster/controller/index.ts';
import { readNamesrvSettings } from '../../../../common/config/index.ts';
import { onlyLogging, systemClock, systemRandom } from '../../../../common/index.ts';
import { until } from '../../../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../../../io/index.ts';
import { decodeMessages } from '../../../../message/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import type { OlderRun } from '../../../../store/index.ts';
import type { Broker } from '../../../broker.ts';
import { untilFit } from '../handover/elected.test.support.ts';
import { HOUR_MS } from '../role/group.test.support.ts';
import { ledgerPeers } from '../role/ledger-peers.test.support.ts';
import { BucketBrokers, range } from './bucket-brokers.test.support.ts';

const MIB = 1 << 20;
const PIECES = 5;
/** Each of the two queues has this many messages in each piece. */
const PER_PIECE = 30;

/** The topic T lies in pieces of a little over 1 MiB, each of which is a window. `fetched` lists their GETs. */
async function inPieces(t: TestContext) {
  const store = { mappedFileSizeCommitLog: 6 * MIB, gantrySelfRepair: false, gantryColdReadBytesPerSecond: 0 };
  const world = await BucketBrokers.start(t, { store });
  await world.setTopic('T', '', 2);
  for (const _ of range(0, PIECES)) {
    for (const i of range(0, 2 * PER_PIECE)) world.put('T', i % 2, 18_000);
    await world.fill('T', 0);
    await world.settle();
  }
  await world.fill('Filler', 1, { bytes: MIB });
  await world.settle();
  await world.emptyDisk();
  const keys = world.keys('log/');
  const fetched: number[] = [];
  world.bucket.before = (operation, key) => {
    if (operation === 'get' && keys.includes(key)) fetched.push(keys.indexOf(key));
  };
  const read = async (queueId: number, piece: number, codes?: number[]): Promise<OlderRun> => {
    const filter = { all: codes === undefined, codes: new Set(codes) };
    const offset = piece * PER_PIECE;
    const run = await world.cold.read({ topic: 'T', queueId, offset, maxMessages: 8, maxBytes: MIB, filter });
    // The bucket in memory answers without a timer, so a read ahead has ended by the next turn.
    await new Promise<void>((resolve) => systemClock.soon(resolve));
    return run;
  };
  return { world, keys, fetched, read };
}

function bodiesOf({ records }: OlderRun): string[] {
  return records.flatMap(({ bytes }) => decodeMessages(bytes)).map(({ body }) => Buffer.from(body).toString());
}

function sentBodies(offsets: readonly number[]): string[] {
  return offsets.map((offset) => `${offset}`.padEnd(18_000));
}

test('the slower queue of a topic reads ahead, and all queues share each GET', async (t) => {
  const { fetched, read } = await inPieces(t);
  await read(0, 0);
  await read(1, 0);
  assert.deepEqual(fetched, [0], 'a first read may be the only one');
  await read(0, 1);
  await read(1, 1);
  assert.deepEqual(fetched, [0, 1, 2]);
  await read(0, 2);
  assert.deepEqual(fetched, [0, 1, 2], 'the other queue is one window behind');
  await read(1, 2);
  assert.deepEqual(fetched, [0, 1, 2, 3]);
  await read(0, 3, [109_871]);
  await read(1, 3, [109_871]);
  assert.deepEqual(fetched, [0, 1, 2, 3], 'a reader with tags may need nothing of the next window');
});

test('records stay as they are while the memory of the cache is used again, however small the cache is', async (t) => {
  const { world, keys, read } = await inPieces(t);
  Object.assign(world.broker.internals.store.config, { gantryColdCacheBytes: 1 });
  const places = range(0, 2 * PIECES).map((i) => [i % 2, i >> 1] as const);
  const runs: OlderRun[] = [];
  for (const [queueId, piece] of places) runs.push(await read(queueId, piece));
  runs.push(...(await Promise.all(places.map(([queueId, piece]) => read(queueId, piece)))));
  assert.deepEqual(
    runs.map(bodiesOf),
    [...places, ...places].map(([, piece]) => sentBodies(range(piece * PER_PIECE, piece * PER_PIECE + 8))),
  );
  // 109,871 is the hash of the tag `odd`.
  assert.deepEqual(bodiesOf(await read(0, 0, [109_871])), sentBodies(range(0, 8).map((i) => 2 * i + 1)));

  const log = (await BucketLog.open(world.bucket))!;
  const short = await Promise.all([log.read(1000, MIB / 2), log.read(MIB / 2, MIB + 2000)]);
  assert.ok(Buffer.concat(short).equals(await log.read(1000, MIB + 2000)));
  world.bucket.objects.get(keys[1]!)![MIB / 2]! ^= 1;
  await assert.rejects(read(0, 1), /is corrupt: the block at byte \d+ has a wrong checksum/);
});

test('old messages are read over S3, and their consumers wait while it refuses', async (t) => {
  const s3 = await startFakeS3();
  const deps = { fs: new MemoryFileSystem(), clock: systemClock, random: systemRandom, env: FAKE_CREDENTIALS };
  const open = () => ({
    bucket: openBucket(`s3://${FAKE_BUCKET}/a`, { endpoint: s3.endpoint }, deps),
    store: { gantryBucketReservedHours: 168 },
  });
  const world = await BucketBrokers.start(t, open()).finally(() => t.after(() => s3.close()));
  s3.pageObjects = 2;
  await world.setTopic('T');
  await world.setTopic('Kept', '+gantry.keep=30d');
  await world.fill('T', 200);
  await world.fill('Kept', 100);
  await world.freeze();
  await world.restart(open());
  await world.settle();
  s3.tricks.push(...Array(1000).fill((response: never) => refuse(response, 403, 'AccessDenied')));
  const { code, remark } = await world.pull('T', 0);
  assert.deepEqual([code, /AccessDenied/.test(remark ?? '')], [ResponseCode.SYSTEM_ERROR, true]);
  s3.tricks.length = 0;
  assert.deepEqual(await world.numbers('T'), range(0, 200));
  assert.deepEqual(await world.byKey('T', 'k123'), [123]);

  world.group.aheadMs += 200 * HOUR_MS;
  await world.group.until(async () => {
    await world.settle();
    return (await world.minOffset('T')) === 200 && ![...s3.objects.keys()].some((key) => key.includes('cold/log/'));
  });
  assert.deepEqual(await world.numbers('Kept'), range(0, 100));
});

test('under a controller, the next master goes on with the cold tier, and the old one reads it', async (t) => {
  const world = new BucketBrokers(t);
  const text = 'controllerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-127.0.0.1:0';
  const fs = new MemoryFileSystem({ clock: systemClock });
  const controller = await Controller.start({
    settings: readNamesrvSettings({ file: { path: 'controller.conf', text } }),
    storePath: '/controller',
    deps: { fs, clock: systemClock, ...onlyLogging(world.group.logger), random: systemRandom },
  });
  t.after(() => controller.stop());
  const patient = { brokerNotActiveTimeoutMillis: 60_000, controllerHeartBeatTimeoutMills: 60_000 };
  const config = { ...patient, controllerAddr: controller.address };
  const store = { enableControllerMode: true, allAckInSyncStateSet: true, slaveTimeout: 60_000 };
  const brokers: Broker[] = [];
  for (const i of [0, 1]) {
    brokers.push(await world.add({ config, store }));
    await world.group.until(() => brokers[i]!.internals.role.isOnline);
  }
  const [first, second] = brokers as [Broker, Broker];
  await untilFit(world.group, first);
  await checkFailover(world, brokers, async () => {
    await untilFit(world.group, first);
    await first.stop();
    await world.group.until(() => !second.internals.role.isSlave);
    return [second, await world.add({ config, store, fs: first.internals.fs })];
  });
});

test('in a DLedger group, the next leader goes on with the cold tier, and its follower reads it', async (t) => {
  const world = new BucketBrokers(t);
  const dLegerPeers = await ledgerPeers(t);
  const store = (i: number) => ({ enableDLegerCommitLog: true, dLegerGroup: 'g', dLegerPeers, dLegerSelfId: `n${i}` });
  const brokers: Broker[] = [];
  for (const i of [0, 1, 2]) {
    brokers.push(await world.add({ store: store(i) }));
  }
  await checkFailover(world, brokers, async (leader) => {
    await leader.stop();
    return brokers.filter((broker) => broker !== leader);
  });
});

/**
 * Lets two masters move messages to the bucket, one after the other, and reads them all on each broker. `failOver`
 * stops the first master, and returns the brokers that run afterwards. A loaded machine may cause an election at any
 * time, so each step looks for the master again.
 */
async function checkFailover(
  world: BucketBrokers,
  all: readonly Broker[],
  failOver: (master: Broker) => Promise<readonly Broker[]>,
): Promise<void> {
  const { group } = world;
  let brokers = all;
  const master = (): Broker => brokers.find(({ internals: context }) => !context.role.isSlave) ?? brokers[0]!;
  const sendAndFreeze = async (): Promise<void> => {
    for (const topic of ['T', 'T', 'T', 'Filler', 'Filler', 'Filler']) {
      const padding = 'x'.repeat(25_000);
      await group.until(async () => (await group.send(master(), { KEYS: 'key', padding }, topic)) === 0);
    }
    await group.until(async () => {
      const { backup, store } = master().internals;
      // A DLedger follower would drop its log if its leader removed the files that it lacks.
      if (brokers.some(({ internals: context }) => context.store.watermarks.dispatched !== store.watermarks.wrote)) {
        return false;
      }
      await backup!.uploader.uploadNow().catch(() => {});
      await backup!.cold.check();
      // By itself, a slave asks for a newer catalog only once a minute.
      for (const { internals: context } of brokers) {
        if (context.role.isSlave) await context.backup!.cold.refresh().catch(() => {});
      }
      for (const { internals: context } of brokers) context.store.retention.request();
      const end = store.maxOffsetInQueue('T', 0);
      return brokers.every(({ internals: context }) => context.store.older.localMin('T', 0) === end);
    });
  };
  await sendAndFreeze();
  brokers = await failOver(master());
  await sendAndFreeze();

  const count = master().internals.store.maxOffsetInQueue('T', 0);
  assert.ok(count >= 6);
  for (const broker of brokers) {
    await group.until(() => broker.internals.topics.has('T'));
    const messages = await until(() => world.drain('T', {}, broker).catch(() => undefined), { limitMs: 60_000 });
    assert.deepEqual(
      messages.map(({ queueOffset }) => queueOffset),
      range(0, count),
    );
    const { body } = await world.ask(RequestCode.VIEW_MESSAGE_BY_ID, { offset: messages[1]!.physicalOffset }, broker);
    assert.deepEqual(decodeMessages(body), [messages[1]]);
    world.broker = broker;
    assert.equal((await world.byKey('T', 'key')).length, count);
  }
  assert.equal(world.logged(/in no queue of the cold tier/), false);
}

test('a piece is indexed in parts, also if a record is longer than a part or was damaged before its upload', async (t) => {
  const world = await BucketBrokers.start(t, { store: { mappedFileSizeCommitLog: 8 * MIB, gantrySelfRepair: false } });
  await world.setTopic('T');
  for (const bytes of [100, MIB, MIB, 100, 3 * MIB, 100, 100, MIB]) await world.fill('T', 1, { bytes });
  const damagedAt = (await world.drain('T'))[5]!.physicalOffset + 4;
  await world.fill('Filler', 1, { bytes: 3 * MIB });
  const { store } = world.broker.internals;
  const readRaw = store.readRaw.bind(store);
  const spoil = (offset: number, target: Uint8Array): void => {
    if (offset <= damagedAt && damagedAt < offset + target.length) target[damagedAt - offset] = 0;
  };
  store.readRaw = (offset, target, done, isPaced) => {
    const spoilFirst: typeof done = (error, length) => {
      spoil(offset, target);
      done(error, length);
    };
    const copied = readRaw(offset, target, spoilFirst, isPaced);
    if (copied > 0) spoil(offset, target);
    return copied;
  };
  await world.settle();
  await world.emptyDisk();
  assert.deepEqual(await world.numbers('T'), [0, 1, 2, 3, 4, 6, 7]);
  assert.ok(world.logged(/1 records of the CommitLog from 0 to \d+ are corrupt/));
});
