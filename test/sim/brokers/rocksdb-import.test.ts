// A group takes over stores whose pops, timed messages and transactions are in RocksDB.

import assert from 'node:assert/strict';
import { TransactionProducer } from '../../../src/client/index.ts';
import { SeededRandom } from '../../../src/common/index.ts';
import { STRIDE } from '../../../src/common/seeds.test.support.ts';
import { SysFlag } from '../../../src/message/index.ts';
import type { Machine } from './machine.ts';
import { createTopic, readQueue } from './model/feature.ts';
import { attempt } from './operator.ts';
import { RawPops } from './raw-pops.ts';
import { DUE_IN_MS, internalsOf, PAYERS, PAYMENTS, REMINDERS, RocksDbStore, WORKERS } from './rocksdb-store.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const SEEDS = 60;
/** A start with its import changes a master's disk about this often. */
const OPERATIONS = { single: 70, elected: 150 };
const REPORT = /imported from RocksDB/;
const single = { mode: 'single' } as const;

/** Knows what must still arrive. */
class Import {
  readonly store: RocksDbStore;
  readonly #s: Scenario;
  readonly #pops: RawPops;
  readonly #committed: string[] = [];

  private constructor(s: Scenario, store: RocksDbStore) {
    this.#s = s;
    this.store = store;
    this.#pops = new RawPops(s.operator, WORKERS, TOPIC);
  }

  static async of(s: Scenario, seed = 1, count = 8, beforeStop?: () => Promise<void>): Promise<Import> {
    return new Import(s, await RocksDbStore.leave(s, new SeededRandom(seed), count, beforeStop));
  }

  start(): void {
    for (const member of this.#s.cluster.members) member.start();
  }

  foldersOf({ disk }: Machine): string[] {
    return disk.list(this.store.root).filter((name) => /kvStore|rocksdbstore/.test(name));
  }

  async ended(): Promise<void> {
    await this.#s.until(async () => this.foldersOf(await this.#s.master()).length === 0);
    await this.#s.send();
  }

  /** The consumer of the last job acknowledges it, with the receipt handle that it got before the import. */
  async acknowledge(): Promise<void> {
    const job = this.store.jobs.pop()!;
    await this.#s.until(() => this.#pops.ack(job), 10);
  }

  /** A producer ends its transaction, and names the half message that it has sent. */
  async end(commits: boolean): Promise<void> {
    const [name, fields] = [...this.store.open][0]!;
    const commitOrRollback = commits ? SysFlag.TRANSACTION_COMMIT : SysFlag.TRANSACTION_ROLLBACK;
    await this.#s.operator.ask('END_TRANSACTION', { ...fields, commitOrRollback });
    this.store.open.delete(name);
    if (commits) this.#committed.push(name);
  }

  /** Everything arrives at its time and once. Only a message that was due during the crashes may come twice. */
  async expectAll(): Promise<void> {
    const s = this.#s;
    const { jobs, open, overdue, timed } = this.store;
    const asked = await this.#commitChecked();
    assert.deepEqual([...asked].sort(), [...open.keys()].sort());
    assert.deepEqual(await this.#namesIn(PAYMENTS), [...this.#committed, ...open.keys()].sort());
    assert.deepEqual([...new Set(await this.#namesIn(REMINDERS))], overdue);
    assert.deepEqual(await this.retried(), []);
    s.time.skip(DUE_IN_MS);
    await s.time.sleep(20_000);
    const arrived = (await this.#namesIn(REMINDERS)).filter((name) => !overdue.includes(name));
    assert.deepEqual(arrived, timed.toSorted());
    assert.deepEqual(await this.retried(), jobs.map(({ body }) => body).sort());
  }

  async retried(): Promise<string[]> {
    const bodies: string[] = [];
    for (;;) {
      const popped = await this.#s.until(() => this.#pops.pop({ invisibleTime: 10 * DUE_IN_MS }));
      if (popped.length === 0) return bodies.sort();
      for (const { body, topic } of popped) if (topic !== TOPIC) bodies.push(body);
    }
  }

  /** Returns the transactions about which the broker asks. */
  async #commitChecked(): Promise<Set<string>> {
    const s = this.#s;
    const asked = new Set<string>();
    const producer = new TransactionProducer({
      ...s.clientOptions(),
      group: PAYERS,
      async check(message) {
        asked.add(message.text());
        return 'COMMIT_MESSAGE';
      },
    });
    await producer.start();
    // A producer registers only with the brokers of the topics that it has sent to.
    const hello = { topic: PAYMENTS, body: 'hello' };
    await s.until(() => attempt(producer.sendInTransaction(hello, async () => 'ROLLBACK_MESSAGE')));
    await s.time.sleep(100_000);
    await producer.close();
    return asked;
  }

  async #namesIn(topic: string): Promise<string[]> {
    return [...(await readQueue(this.#s, topic, 0)).names.values()].sort();
  }
}

for (const mode of ['single', 'pair', 'controller', 'dledger'] as const) {
  scenario(
    `${mode}: all that waits in RocksDB arrives once, and one line says what was imported`,
    { mode },
    async (s) => {
      const work = await Import.of(s);
      const counts = `${work.store.jobs.length} unfinished pops`;
      work.start();
      await work.ended();
      const { name } = await s.master();
      // A member of an elected group reports its timed messages at its start, and the rest when it leads.
      const lines = s.lines.filter((line) => REPORT.test(line) && line.includes(name));
      assert.equal(lines.length, mode === 'single' || mode === 'pair' ? 1 : 2);
      for (const part of ['the timed messages', 'the index', counts, `${work.store.open.size} open transactions`]) {
        assert.ok(lines.join().includes(part), `${part} in ${lines}`);
      }
      assert.match(lines[0]!, /RocketMQ, remove .*popConsumerKVServiceEnable.*timerStopEnqueue.*indexFileWriteEnable/);
      await work.acknowledge();
      await work.end(true);
      await work.end(false);
      await work.expectAll();
    },
  );
}

for (let seed = 0; seed < SEEDS; seed += STRIDE) {
  const mode = (['single', 'single', 'controller', 'dledger'] as const)[seed % 4]!;
  scenario(`${mode}, seed ${seed}: crashes during the import lose nothing`, { mode }, async (s) => {
    const random = new SeededRandom(seed);
    const work = await Import.of(s, seed);
    for (let round = 0; round < 4; round++) {
      work.start();
      for (const member of s.cluster.members) {
        member.hasFaultyDisk = true;
        member.disk.powerOffAfter(random.int(mode === 'single' ? OPERATIONS.single : OPERATIONS.elected));
      }
      await s.time.sleep(mode === 'single' ? random.int(300) : random.int(8000));
      for (const member of s.cluster.members) member.end(random.int(2) === 0 ? 'kill' : 'power cut');
    }
    work.start();
    await work.ended();
    await work.expectAll();
  });
}

for (const mode of ['controller', 'dledger'] as const) {
  scenario(`${mode}: a second master repeats no job that the first has imported`, { mode }, async (s) => {
    const work = await Import.of(s);
    work.start();
    await work.ended();
    await work.acknowledge();
    await work.expectAll();
    await s.time.sleep(2000);
    const [slave] = await s.slaves();
    assert.deepEqual(work.foldersOf(slave), ['kvStore']);
    (await s.master()).end('kill');
    await s.send();
    await work.ended();
    await s.time.sleep(20_000);
    assert.deepEqual(await work.retried(), []);
  });
}

scenario('an elected replica imports, if the former master never starts', { mode: 'controller' }, async (s) => {
  const slaves = await s.slaves();
  const work = await Import.of(s);
  for (const slave of slaves) {
    s.cluster.edit(slave, { gantryElectionWaitMillis: '2000', gantryUncleanElections: 'true' });
    slave.start();
  }
  await work.ended();
  await work.expectAll();
});

scenario('while the log refuses the import, the broker serves, and keeps kvStore and the jobs', single, async (s) => {
  const work = await Import.of(s);
  const [broker] = s.cluster.members as [Machine];
  work.start();
  const fault = broker.disk.fail({ operation: 'write', path: /commitlog/, code: 'DISK_FULL', times: Infinity });
  await s.until(() => s.lines.some((line) => line.includes('are not imported yet')));
  assert.equal((await s.read()).length, 8);
  assert.deepEqual([work.foldersOf(broker), internalsOf(broker).pop.rebuild.isKnown], [['kvStore'], false]);
  fault.clear();
  await work.ended();
  await work.expectAll();
});

scenario('a job can be acknowledged while its check point waits for the disk', single, async (s) => {
  const work = await Import.of(s);
  const [broker] = s.cluster.members as [Machine];
  s.cluster.edit(broker, { flushDiskType: 'ASYNC_FLUSH' });
  work.start();
  const hold = broker.disk.hold('sync', /commitlog/);
  await work.acknowledge();
  assert.deepEqual([work.foldersOf(broker), internalsOf(broker).pop.rebuild.isKnown], [['kvStore'], false]);
  hold.end();
  await work.ended();
  await work.expectAll();
});

scenario('a transaction of a deleted topic is not imported into a new topic of that name', single, async (s) => {
  const work = await Import.of(s, 1, 8, async () => {
    await s.operator.admin.deleteTopic(PAYMENTS);
    await createTopic(s, PAYMENTS, 1, '+message.type=TRANSACTION');
  });
  work.store.open.clear();
  work.start();
  await work.ended();
  await work.expectAll();
});

scenario('more transactions than one read takes are matched with their ends', single, async (s) => {
  const work = await Import.of(s, 1, 700);
  work.start();
  await work.ended();
  await work.expectAll();
});
