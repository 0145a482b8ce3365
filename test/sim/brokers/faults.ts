// The faults of a history. Those of `strike` come at any time and in any combination, and none of them destroys what a
// disk has made durable. A disk is lost only in a healthy group.

import assert from 'node:assert/strict';
import { endOfKey, verifyBucket } from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import type { Random } from '../../../src/common/index.ts';
import { backupOf, restore } from '../cluster/backup.ts';
import { BROKER_PORT, type Cluster } from './cluster.ts';
import { forkRandom, type Machine, type Surroundings } from './machine.ts';
import { pick } from './model/feature.ts';
import { attempt, type Operator } from './operator.ts';
import { MAX_SKEW_MS, STORE } from './set-up.ts';

/** A fault resolves when it is over. `ms` is how long it should last. */
type Fault = (victim: Machine, ms: number) => Promise<unknown> | undefined;

const MAX_REPAIR_MS = 60_000;

export class Faults {
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  readonly #around: Surroundings;
  readonly #random: Random;
  readonly #faults: Array<[string, Fault]>;
  /** The machines whose process is being ended or started. */
  readonly #busy = new Set<Machine>();

  constructor(cluster: Cluster, operator: Operator, around: Surroundings) {
    this.#cluster = cluster;
    this.#operator = operator;
    this.#around = around;
    this.#random = forkRandom(around.random);
    const { hasBucket, mode, syncs } = cluster.setUp;
    this.#faults = Object.entries({
      ...this.#ofProcesses(),
      ...this.#ofNetwork(),
      ...(syncs && this.#ofDisks()),
      ...(mode !== 'pair' && this.#ofElections()),
      ...(mode === 'controller' && this.#ofControllers()),
      ...(hasBucket && this.#ofBucket()),
    });
  }

  /** Lets `count` faults strike, so close to each other that they overlap. Resolves when all are over. */
  async strike(count: number, aimsAtMaster = false): Promise<void> {
    const { network, time, trace } = this.#around;
    const random = this.#random;
    const lasting: unknown[] = [];
    network.isRough = true;
    for (let n = 0; n < count; n++) {
      await time.sleep(random.int(random.int(2) === 0 ? 300 : 2000));
      const master = this.#cluster.brokerAt((await attempt(this.#operator.findMaster())) ?? '');
      const victim = (aimsAtMaster || random.int(2) === 0 ? master : undefined) ?? this.#anyBroker();
      const [name, fault] = pick(random, this.#faults);
      const ms = 100 + random.int(random.int(2) === 0 ? 1000 : 4000);
      trace?.(`--- ${name} (${victim.name}, ${ms} ms)`);
      lasting.push(fault(victim, ms)?.catch((error) => time.fail(error)));
      this.#anyBroker().skewMs = random.int(2 * MAX_SKEW_MS) - MAX_SKEW_MS;
    }
    await Promise.all(lasting);
    network.isRough = false;
  }

  crash(machine: Machine): void {
    machine.end(this.#cluster.setUp.syncs && this.#random.int(2) === 0 ? 'power cut' : 'kill');
  }

  /**
   * One disk is emptied, put back from a copy or rolled back, while other machines may be off. They start in any order.
   * `onLoneMaster` is called before that, if the disk was that of a master without a slave in its sync state set.
   * A `last` victim outlives all other members.
   */
  async loseDisk(onLoneMaster?: () => void, last?: Machine): Promise<void> {
    const [time, random, { members, setUp }] = [this.#around.time, this.#random, this.#cluster];
    const victim = last ?? pick(random, members);
    const backup = random.int(2) === 0 ? undefined : backupOf(victim.disk, STORE);
    if (random.int(2) === 0) pick(random, members).process.pause(3500);
    await time.sleep(300 + random.int(3000));
    const struck = last
      ? [...members.filter((machine) => machine !== last), last]
      : members.filter((machine) => machine === victim || random.int(2) === 0);
    let wasAlone = false;
    for (const machine of struck) {
      if (machine === last) await time.sleep(random.int(3000));
      if (machine === victim) wasAlone = this.#isLoneMaster(victim);
      this.crash(machine);
      await time.sleep(random.int(2) * random.int(700));
    }
    // The master of a pair takes a snapshot for a crash, and its slave is back before the wait for it ends.
    const isSnapshot = setUp.mode === 'pair' ? random.int(2) === 0 : setUp.waitsForEver;
    const how = backup === undefined ? 'empty' : isSnapshot ? 'snapshot' : 'copy';
    this.#around.trace?.(
      `--- the disk of ${victim.name} is lost (${how}), and ${struck.map(({ name }) => name)} are off`,
    );
    if (how === 'empty') victim.replaceDisk();
    else restore(victim.disk, backup!, how, STORE);
    while (struck.length > 0) {
      await time.sleep(200 + random.int(3000));
      if (wasAlone) onLoneMaster?.();
      wasAlone = false;
      struck.splice(random.int(struck.length), 1)[0]!.start();
    }
  }

  #isLoneMaster(machine: Machine): boolean {
    // A pair has no sync state set, so its master shows a message to consumers before the slave has it.
    if (this.#cluster.setUp.mode === 'pair') return machine === this.#cluster.fixedMaster;
    const store = this.#cluster.storeOf(machine);
    if (store?.config.enableControllerMode !== true) return false;
    return store.config.brokerRole !== 'SLAVE' && store.replication.shortage !== undefined;
  }

  /** Removes objects that can be repaired, which are pieces that every disk still has and sections of the log's index. */
  async loseObjects(): Promise<void> {
    const [cluster, { time, trace }] = [this.#cluster, this.#around];
    const minimum = Math.max(...cluster.members.map((one) => cluster.storeOf(one)!.watermarks.minimum));
    for (const key of [...cluster.objects.keys()]) {
      const canBeRepaired = key.startsWith('cold/log/') || (key.startsWith('log/') && endOfKey(key)! > minimum);
      if (!canBeRepaired || this.#random.int(4) > 0) continue;
      trace?.(`--- ${key} is lost`);
      cluster.objects.delete(key);
    }
    for (const end = time.elapsed + MAX_REPAIR_MS; ; await time.sleep(500)) {
      const [problem] = (await verifyBucket(new MemoryBucket(cluster.objects), { quick: true }))?.problems ?? [];
      if (problem === undefined) break;
      assert.ok(time.elapsed < end, `the scrub does not repair the backup: ${problem.text}`);
    }
  }

  /**
   * The replicas get the log but not the change feed, while masters come and go. So only the journal can bring the next
   * master what an operator was told is done.
   */
  async withoutFeed(): Promise<void> {
    const [{ network, time }, { members }] = [this.#around, this.#cluster];
    const ms = 2000 + this.#random.int(6000);
    for (const from of members) for (const to of members) network.block(from.ip, to.ip, ms, BROKER_PORT);
    for (const end = time.elapsed + ms; time.elapsed < end; ) {
      await time.sleep(300 + this.#random.int(1500));
      const master = this.#cluster.brokerAt((await attempt(this.#operator.findMaster())) ?? '');
      if (master === undefined) continue;
      const [name, fault] = pick(this.#random, this.#faults);
      this.#around.trace?.(`--- ${name} (${master.name})`);
      await fault(master, 1500 + this.#random.int(1500));
    }
  }

  async failBucket(): Promise<void> {
    const [name, fault] = pick(this.#random, Object.entries(this.#ofBucket()));
    this.#around.trace?.(`--- ${name}`);
    await fault(this.#anyBroker(), this.#random.int(1100));
  }

  async loseController(): Promise<void> {
    const [controller] = this.#cluster.controllers as [Machine];
    controller.replaceDisk();
    const restarted = this.#cluster.members.filter(
      () => !this.#cluster.setUp.waitsForEver && this.#random.int(3) === 0,
    );
    for (const broker of restarted) this.crash(broker);
    for (const machine of [controller, ...restarted]) {
      await this.#around.time.sleep(this.#random.int(1000));
      machine.start();
    }
  }

  #anyBroker(): Machine {
    return pick(this.#random, this.#cluster.members);
  }

  /** Ends a process as `end` does, and starts it again after `ms`. */
  async #restart(machine: Machine, ms: number, end: () => unknown): Promise<void> {
    if (this.#busy.has(machine)) return;
    this.#busy.add(machine);
    await end();
    await this.#around.time.sleep(ms);
    machine.start();
    this.#busy.delete(machine);
  }

  #ofProcesses(): Record<string, Fault> {
    const { nameServer } = this.#cluster;
    return {
      kill: (victim, ms) => this.#restart(victim, ms, () => victim.end('kill')),
      'graceful restart': (victim, ms) => this.#restart(victim, ms, () => victim.stop()),
      pause: (victim, ms) => {
        victim.process.pause(ms);
        return this.#around.time.sleep(ms);
      },
      'the name server drops the master': () => attempt(this.#operator.unregisterMaster()),
      'the name server restarts': (_, ms) => this.#restart(nameServer, ms / 4, () => nameServer.end('kill')),
    };
  }

  #ofNetwork(): Record<string, Fault> {
    const { network, time } = this.#around;
    const separate = (victim: Machine, others: readonly Machine[], ms: number): Promise<void> => {
      for (const { ip } of others.filter((other) => other !== victim)) {
        network.block(victim.ip, ip, ms);
        network.block(ip, victim.ip, ms);
      }
      return time.sleep(ms);
    };
    const cluster = this.#cluster;
    return {
      'lost connections': (victim) => void network.reset(victim.ip),
      'a link fails in one direction': (victim, ms) => {
        network.block(victim.ip, this.#anyBroker().ip, ms);
        return time.sleep(ms);
      },
      'apart from the other brokers': (victim, ms) => separate(victim, cluster.brokers, ms),
      'apart from all but clients and name server': (victim, ms) =>
        separate(victim, [...cluster.brokers, ...cluster.controllers], ms),
      'apart from all but clients': (victim, ms) => separate(victim, cluster.servers, ms),
    };
  }

  #ofDisks(): Record<string, Fault> {
    const { time } = this.#around;
    const random = this.#random;
    const powerCut = (victim: Machine, ms: number) => this.#restart(victim, ms, () => victim.end('power cut'));
    const powerCutAfter = (victim: Machine, ms: number, operations: number) =>
      this.#restart(victim, ms, async () => {
        victim.disk.powerOffAfter(operations);
        await time.sleep(600);
        victim.end('power cut');
      });
    const failing = (operation: 'write' | 'sync') => (victim: Machine, ms: number) =>
      this.#restart(victim, 100, async () => {
        victim.hasFaultyDisk = true;
        const path = pick(random, [/commitlog|\/data\/\d+$/, /\/store\//]);
        victim.disk.fail({ operation, path, keepBytes: random.int(300) });
        await time.sleep(ms);
        victim.end('power cut');
      });
    return {
      'power cut': powerCut,
      'power cut in the middle of something': (victim, ms) => powerCutAfter(victim, ms, random.int(40)),
      'power cut, and another during the start': async (victim, ms) => {
        await powerCut(victim, ms);
        await powerCutAfter(victim, 100, random.int(80));
      },
      'slow disks, then a power cut everywhere': async (victim, ms) => {
        const slow = [victim, this.#anyBroker()];
        for (const machine of slow) machine.diskMs = 400;
        await time.sleep(500);
        for (const machine of slow) machine.diskMs = 1;
        await Promise.all(this.#cluster.servers.map((machine) => powerCut(machine, random.int(ms))));
      },
      'the disk is full': async (victim, ms) => {
        const { disk } = victim;
        victim.hasFaultyDisk = true;
        disk.fillAfter(random.int(8192));
        await time.sleep(ms);
        disk.freeSpace();
        // Services repeat a failed write after a second.
        await time.sleep(1100);
      },
      'a write fails': failing('write'),
      'a sync fails': failing('sync'),
    };
  }

  #ofBucket(): Record<string, Fault> {
    const [cluster, { time }] = [this.#cluster, this.#around];
    const failing = (until: 'bucketAwayUntil' | 'bucketFlakyUntil') => (_: Machine, ms: number) => {
      cluster[until] = Math.max(cluster[until], time.elapsed + ms);
      return time.sleep(ms);
    };
    return { 'the bucket is away': failing('bucketAwayUntil'), 'the bucket is flaky': failing('bucketFlakyUntil') };
  }

  #ofElections(): Record<string, Fault> {
    return {
      handover: (victim) => attempt(this.#operator.handOver(victim)),
      'handover to any': () => attempt(this.#operator.handOver(undefined)),
    };
  }

  #ofControllers(): Record<string, Fault> {
    const { network, time } = this.#around;
    const { controllers } = this.#cluster;
    return {
      'a controller restarts': (_, ms) => {
        const controller = pick(this.#random, controllers);
        return this.#restart(controller, ms, () => controller.end('power cut'));
      },
      'unheard by the controllers': (victim, ms) => {
        for (const { ip } of controllers) network.block(victim.ip, ip, ms);
        return time.sleep(ms);
      },
      'deposed, and not told': async (victim, ms) => {
        for (const { ip } of controllers) network.block(ip, victim.ip, ms);
        await attempt(this.#operator.elect(this.#anyBroker()));
        await time.sleep(ms);
      },
    };
  }
}
