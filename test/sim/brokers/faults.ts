// The faults that come at any time and in any combination. None of them destroys what a disk has made durable.

import type { Random } from '../../../src/common/index.ts';
import { BROKER_PORT, type Cluster } from './cluster.ts';
import { forkRandom, type Machine, type Surroundings } from './machine.ts';
import { pick } from './model/feature.ts';
import { type Heal, healAll } from './network.ts';
import { type Odds, weighted } from './odds.ts';
import { attempt, type Operator } from './operator.ts';
import { MAX_SKEW_MS } from './set-up.ts';
import { hasElections, isGroup } from './stage.ts';

/** A fault resolves when it is over. `ms` is how long it should last. */
type Fault = (victim: Machine, ms: number) => Promise<unknown> | undefined;

export class Faults {
  /** How many faults have struck. */
  count = 0;
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  readonly #around: Surroundings;
  readonly #random: Random;
  readonly #odds: Odds;
  readonly #faults: ReadonlyArray<[string, Fault]>;
  /** The machines whose process is being ended or started. */
  readonly #busy = new Set<Machine>();

  /** `clients` are the machines of those clients that faults may cut off. */
  constructor(cluster: Cluster, operator: Operator, around: Surroundings, odds: Odds, clients: Machine[] = []) {
    this.#cluster = cluster;
    this.#operator = operator;
    this.#around = around;
    this.#random = forkRandom(around.random);
    this.#odds = odds;
    const { setUp } = cluster;
    const kinds = Object.entries({
      ...this.#ofProcesses(),
      ...this.#ofConnections(),
      ...(clients.length > 0 && this.#ofClients(clients)),
      ...(isGroup(setUp) && this.#ofLinks()),
      ...(setUp.hasPowerCuts && this.#ofDisks()),
      ...(hasElections(setUp) && this.#ofElections()),
      ...(setUp.mode === 'controller' && this.#ofControllers()),
      ...(setUp.hasBucket && this.#ofBucket()),
    });
    this.#faults = weighted(kinds, odds.weigh);
  }

  /** Lets `count` faults strike, so close to each other that they overlap. Resolves when all are over. */
  async strike(count: number, aim: number = this.#odds.aim): Promise<void> {
    const { network, time } = this.#around;
    const random = this.#random;
    const { maxGapMs, maxLengthMs } = this.#odds;
    const lasting: unknown[] = [];
    network.isRough = true;
    for (let n = 0; n < count; n++) {
      await time.sleep(random.int(random.int(2) === 0 ? maxGapMs / 8 : maxGapMs));
      const victim = (random.fraction() < aim ? this.#cluster.leader : undefined) ?? this.#anyBroker();
      const [name, fault] = pick(random, this.#faults);
      const ms = 100 + random.int(random.int(2) === 0 ? maxLengthMs / 4 : maxLengthMs);
      this.note(`${name} (${victim.name}, ${ms} ms)`);
      lasting.push(fault(victim, ms)?.catch((error) => time.fail(error)));
      this.#anyBroker().skewMs = random.int(2 * MAX_SKEW_MS) - MAX_SKEW_MS;
    }
    await Promise.all(lasting);
    network.isRough = false;
  }

  /** Counts a fault, and puts it into the trace. */
  note(fault: string): void {
    this.count++;
    this.#around.trace?.(`--- ${fault}`);
  }

  crash(machine: Machine): void {
    const how = this.#cluster.setUp.hasPowerCuts && this.#random.int(2) === 0 ? 'power cut' : 'kill';
    this.note(`${how} (${machine.name})`);
    machine.end(how);
  }

  async failBucket(): Promise<void> {
    const [name, fault] = pick(this.#random, Object.entries(this.#ofBucket()));
    this.note(name);
    await fault(this.#anyBroker(), this.#random.int(1100));
  }

  /** The replicas then get the log, but not the change feed. */
  blockFeed(): Heal {
    const { members } = this.#cluster;
    return healAll(members.flatMap((from) => members.map((to) => this.#around.network.cut(from, to, BROKER_PORT))));
  }

  #anyBroker(): Machine {
    return pick(this.#random, this.#cluster.members);
  }

  #healAfter(ms: number, ...heals: Heal[]): Promise<void> {
    return this.#around.time.sleep(ms).then(healAll(heals));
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
    const cluster = this.#cluster;
    return {
      kill: (victim, ms) => this.#restart(victim, ms, () => victim.end('kill')),
      'graceful restart': (victim, ms) => this.#restart(victim, ms, () => victim.stop()),
      pause: (victim, ms) => {
        victim.process.pause(ms);
        return this.#around.time.sleep(ms);
      },
      'a name server drops the master': () => attempt(this.#operator.unregisterMaster()),
      'a name server restarts': (_, ms) => {
        const nameServer = pick(this.#random, cluster.nameServers);
        return this.#restart(nameServer, ms / 4, () => nameServer.end(pick(this.#random, ['kill', 'power cut'])));
      },
      'a machine returns with another address': (victim, ms) => {
        const moving = cluster.zoneOf(victim).filter((one) => cluster.canMove(one));
        return Promise.all(moving.map((one) => this.#restart(one, ms, () => cluster.move(one))));
      },
    };
  }

  #ofConnections(): Record<string, Fault> {
    const { network } = this.#around;
    const random = this.#random;
    return {
      'connections are reset': (victim) => void network.reset(victim),
      'one connection goes silent': ({ ip }) => {
        const chosen = pick(
          random,
          [...network.sockets].filter((socket) => socket.touches(ip)),
        );
        return void network.forget((socket) => socket === chosen);
      },
      'all connections go silent': ({ ip }) => void network.forget((socket) => socket.touches(ip)),
      'a firewall forgets idle connections': (_, ms) => void network.forget(({ idleMs }) => idleMs > ms),
      'slow links': (victim, ms) => {
        const slowness = {
          latencyMs: random.int(300),
          bytesPerMs: 2 ** (3 + random.int(6)),
          loss: random.int(10) / 100,
        };
        return this.#healAfter(ms, network.slowDown(victim, slowness));
      },
    };
  }

  #ofClients(clients: readonly Machine[]): Record<string, Fault> {
    return {
      'clients are cut off': (_, ms) =>
        this.#healAfter(ms, this.#around.network.separate([pick(this.#random, clients)], this.#cluster.servers)),
      'clients stop reading': (_, ms) => void pick(this.#random, clients).process.pause(ms),
    };
  }

  #ofLinks(): Record<string, Fault> {
    const { network } = this.#around;
    const cluster = this.#cluster;
    const apart = (from: () => readonly Machine[]): Fault => {
      return (victim, ms) => this.#healAfter(ms, network.separate([victim], from()));
    };
    return {
      'a link fails in one direction': (victim, ms) => this.#healAfter(ms, network.cut(victim, this.#anyBroker())),
      'apart from one server': apart(() => [pick(this.#random, cluster.servers)]),
      'apart from the other brokers': apart(() => cluster.brokers),
      'apart from all but clients and name servers': apart(() => [...cluster.brokers, ...cluster.controllers]),
      'apart from all but clients': apart(() => cluster.servers),
      'a zone is apart from all but clients': (victim, ms) =>
        this.#healAfter(ms, network.separate(cluster.zoneOf(victim), cluster.servers)),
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
    const cluster = this.#cluster;
    const { time } = this.#around;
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
    const { network } = this.#around;
    const { controllers } = this.#cluster;
    return {
      'a controller restarts': (_, ms) => {
        const controller = pick(this.#random, controllers);
        return this.#restart(controller, ms, () => controller.end('power cut'));
      },
      'unheard by the controllers': (victim, ms) =>
        this.#healAfter(ms, ...controllers.map((controller) => network.cut(victim, controller))),
      'deposed, and not told': (victim, ms) => {
        const healed = this.#healAfter(ms, ...controllers.map((controller) => network.cut(controller, victim)));
        return Promise.all([healed, attempt(this.#operator.elect(this.#anyBroker()))]);
      },
    };
  }
}
