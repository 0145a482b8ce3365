// The servers of a history, each on a machine of its own: name servers, controllers, and one group of brokers. A
// broker is started from a configuration file, as `gantry broker -c FILE` does it. If the slave of a pair may act as
// master, the cluster also has a second master.

import { KEY_LIMITS } from '../../../src/broker/consume/by-key/key-queue.ts';
import { Broker, defaultBrokerConfig } from '../../../src/broker/index.ts';
import { AdaptedBucket, type Bucket } from '../../../src/bucket/index.ts';
import { MemoryBucket } from '../../../src/bucket/target/memory-bucket.test.support.ts';
import { type DrawnProvider, drawProvider } from '../../../src/bucket/target/provider.test.support.ts';
import { Controller } from '../../../src/cluster/controller/index.ts';
import { NameServer } from '../../../src/cluster/namesrv/index.ts';
import {
  editProperties,
  FAILOVER_TIMES,
  readBrokerSettings,
  readNamesrvSettings,
  replicaSettings,
  type Settings,
  type SettingTexts,
} from '../../../src/common/config/index.ts';
import { readWhole, saveDurably } from '../../../src/io/index.ts';
import { brokerIdOf, haPortOption } from '../../../src/server/start-replication.ts';
import { defaultStoreConfig, type MessageStore, type MessageStoreConfig } from '../../../src/store/index.ts';
import { backupOf, restore } from '../cluster/backup.ts';
import { secondMaster } from './added-broker.ts';
import { forkRandom, Machine, type ProcessDependencies, type Surroundings } from './machine.ts';
import { leaveJavaStore, mountTier } from './model/java-tier.ts';
import { BROKER_NAME, LOGINS, type SetUp, STORE } from './set-up.ts';
import type { Process } from './timeline.ts';

const CONFIG_FILE = '/etc/broker.conf';
const NAMESRV_PORT = 9876;
const CONTROLLER_PORT = 9878;
const DLEDGER_PORT = 40_911;
export const BROKER_PORT = 10_911;

export function addressOf(broker: Machine): string {
  return `${broker.host}:${BROKER_PORT}`;
}

export class Cluster {
  readonly setUp: SetUp;
  readonly nameServers: readonly Machine[];
  readonly controllers: readonly Machine[];
  readonly brokers: readonly Machine[];
  readonly secondMaster: Machine | undefined;
  /** Whether the first broker still runs alone, without any setting of a group. */
  isSingle: boolean;
  /** The broker that the settings of a pair make the master. */
  fixedMaster: Machine;
  /** The bucket fails all requests until this time. */
  bucketAwayUntil = 0;
  /** Until this time, the bucket fails some requests, loses answers, and takes changes after it has refused them. */
  bucketFlakyUntil = 0;
  readonly objects: Map<string, Uint8Array> = new Map();
  /** Without one, the bucket behaves as a directory does. */
  readonly #provider: DrawnProvider | undefined;
  readonly #around: Surroundings;
  #moves = 0;

  constructor(setUp: SetUp, around: Surroundings) {
    this.setUp = setUp;
    this.#around = around;
    this.nameServers = Array.from(
      { length: setUp.nameServers },
      (_, at) => new Machine(`n${at}`, `10.0.1.${at + 1}`, around, (deps) => this.#startNameServer(at, deps)),
    );
    this.controllers = Array.from(
      { length: setUp.controllers },
      (_, at) => new Machine(`c${at}`, `10.0.2.${at + 1}`, around, (deps) => this.#startController(at, deps)),
    );
    this.brokers = Array.from(
      { length: setUp.brokers },
      (_, at) => new Machine(`b${at}`, `10.0.0.${at + 1}`, around, (...given) => this.#startBroker(at, ...given)),
    );
    for (const machine of [...this.nameServers, ...this.controllers, ...this.brokers]) machine.isNamed = setUp.hasNames;
    const hasProvider = setUp.hasBucket && around.random.int(2) === 0;
    if (hasProvider) this.#provider = drawProvider(this.nameServers[0]!.process.clock, forkRandom(around.random));
    this.isSingle = setUp.grows || setUp.mode === 'single';
    this.fixedMaster = this.brokers[0]!;
    this.secondMaster = setUp.hasActingMaster ? secondMaster(setUp, () => this.namesrvAddr, around) : undefined;
  }

  get nameServerAddresses(): string[] {
    return this.nameServers.map((machine) => `${machine.host}:${NAMESRV_PORT}`);
  }

  get namesrvAddr(): string {
    return this.nameServerAddresses.join(';');
  }

  get controllerAddresses(): string[] {
    return this.controllers.map((machine) => `${machine.host}:${CONTROLLER_PORT}`);
  }

  /** The brokers that should run. */
  get members(): readonly Machine[] {
    return this.isSingle ? this.brokers.slice(0, 1) : this.brokers;
  }

  get servers(): readonly Machine[] {
    return [...this.nameServers, ...this.controllers, ...this.members].concat(this.secondMaster ?? []);
  }

  /** Whether a slave acts as master at the moment. */
  get isSlaveActing(): boolean {
    return this.members.some(
      ({ process, server }) => process.isAlive && server instanceof Broker && server.internals.role.isActing,
    );
  }

  /** A broker that believes it is the master. Faults are aimed with this, while the operator has to ask. */
  get leader(): Machine | undefined {
    return this.members.find((one) => (this.storeOf(one)?.config.brokerRole ?? 'SLAVE') !== 'SLAVE');
  }

  /**
   * Returns a broker with the name server and the controller that `gantry cluster init` puts on its machine. Those that
   * the cluster can't do without run elsewhere.
   */
  zoneOf(broker: Machine): Machine[] {
    const at = this.brokers.indexOf(broker);
    const lists = [this.nameServers, this.controllers].filter(({ length }) => length > 1);
    return [broker, ...lists.flatMap((list) => list[at] ?? [])];
  }

  /** Whether the others can find this server at another address: by its name, or because it registers. */
  canMove(machine: Machine): boolean {
    return machine.isNamed || (this.brokers.includes(machine) && this.setUp.mode !== 'dledger');
  }

  /** Ends a server silently, and gives its machine a new address. */
  move(machine: Machine): void {
    machine.moveTo(`10.1.${++this.#moves >> 8}.${this.#moves & 255}`);
    if (this.brokers.includes(machine) && machine.disk.stat(CONFIG_FILE)) {
      this.edit(machine, { brokerIP1: machine.host });
    }
  }

  brokerAt(address: string): Machine | undefined {
    return this.brokers.find((broker) => addressOf(broker) === address);
  }

  /** Returns the store of a broker that has started and still runs. */
  storeOf({ process, server }: Machine): MessageStore | undefined {
    return process.isAlive && server instanceof Broker ? server.internals.store : undefined;
  }

  /** Returns the bucket as the present process of a machine reaches it. */
  bucketFor({ process }: Machine): Bucket {
    const { time } = this.#around;
    const random = forkRandom(this.#around.random);
    const bucket = new MemoryBucket(this.objects);
    bucket.provider = this.#provider;
    bucket.before = async () => {
      await new Promise<void>((resolve) => process.after(1 + random.int(10), resolve));
      bucket.outage = time.elapsed < this.bucketAwayUntil ? 'away' : undefined;
      const isFlaky = time.elapsed < this.bucketFlakyUntil;
      bucket.faults = isFlaky ? { random, fails: 0.1, losesAnswer: 0.2, arrivesLate: 0.2 } : undefined;
      if (isFlaky) time.after(20 + random.int(1000), () => bucket.deliverLate());
    };
    return this.#provider
      ? new AdaptedBucket(bucket, { clock: process.clock, random }, this.#provider.listsLate)
      : bucket;
  }

  /** Reads a broker's file. A new disk gets the file of the first day, without the changes that were made since. */
  settingsOf(broker: Machine): Settings {
    if (broker.disk.stat(CONFIG_FILE) === undefined) {
      const { namesrvAddr, setUp } = this;
      const own = { brokerName: BROKER_NAME, brokerIP1: broker.host, storePathRootDir: STORE, namesrvAddr };
      const all = Object.entries({
        ...setUp.settings,
        ...own,
        ...this.groupSettings(broker),
        ...setUp.overrides?.broker,
      });
      saveDurably(broker.disk, CONFIG_FILE, all.map(([key, value]) => `${key}=${value}\n`).join(''));
    }
    return readBrokerSettings({ file: { path: CONFIG_FILE, text: configTextOf(broker) }, strict: true });
  }

  /** Changes lines of a broker's file. */
  edit(broker: Machine, changes: SettingTexts): void {
    let text = configTextOf(broker);
    for (const [key, value] of Object.entries(changes)) text = editProperties(text, key, value);
    saveDurably(broker.disk, CONFIG_FILE, text);
  }

  /** Makes a group of the single broker, which has been stopped. The members of a DLedger group begin on its store. */
  grow(): void {
    const [first, ...others] = this.brokers as [Machine, ...Machine[]];
    this.isSingle = false;
    this.edit(first, this.groupSettings(first));
    if (this.setUp.mode !== 'dledger') return;
    for (const member of others) {
      restore(member.disk, backupOf(first.disk, STORE), 'copy', STORE);
      // The file has the live settings. A single broker's store can't tell that it was copied, so it does not restore them.
      saveDurably(member.disk, CONFIG_FILE, configTextOf(first));
      this.edit(member, { brokerIP1: member.host, ...this.groupSettings(member) });
    }
  }

  groupSettings(broker: Machine): SettingTexts {
    const { brokers, setUp } = this;
    if (this.isSingle || setUp.mode === 'single') return {};
    switch (setUp.mode) {
      case 'controller': {
        const group = replicaSettings({ controllers: this.controllerAddresses, replicas: brokers.length });
        const late = { allAckInSyncStateSet: 'false', minInSyncReplicas: '1' };
        return {
          ...group.broker,
          flushDiskType: setUp.settings['flushDiskType']!,
          ...(!setUp.waitsForReplicas && late),
        };
      }
      case 'dledger':
        return {
          enableDLegerCommitLog: 'true',
          dLegerGroup: BROKER_NAME,
          dLegerPeers: brokers.map((one, at) => `n${at}-${one.host}:${DLEDGER_PORT}`).join(';'),
          dLegerSelfId: `n${brokers.indexOf(broker)}`,
        };
      case 'pair': {
        const id = brokers.filter((one) => one !== this.fixedMaster).indexOf(broker) + 1;
        const totalReplicas = String(brokers.length);
        if (!setUp.waitsForReplicas) {
          const brokerRole = id === 0 ? 'ASYNC_MASTER' : 'SLAVE';
          return { brokerRole, brokerId: String(id), ...(setUp.hasActingMaster && { totalReplicas }) };
        }
        const brokerRole = id === 0 ? 'SYNC_MASTER' : 'SLAVE';
        return { brokerRole, brokerId: String(id), totalReplicas, inSyncReplicas: '2' };
      }
    }
  }

  #startNameServer(at: number, deps: ProcessDependencies): Promise<NameServer> {
    const host = this.nameServers[at]!.ip;
    const acting = this.setUp.hasActingMaster && { config: { supportActingMaster: true } };
    return NameServer.start({ host, port: NAMESRV_PORT, kvConfigPath: '/data/kvConfig.json', ...acting, deps });
  }

  #startController(at: number, { network, ...deps }: ProcessDependencies): Promise<Controller> {
    const own = replicaSettings({ controllers: this.controllerAddresses, replicas: this.brokers.length }).controllers;
    const { hasRealTimes, hasUsers, overrides: given } = this.setUp;
    const times = hasRealTimes && FAILOVER_TIMES.controller;
    const texts = { ...own[at], ...times, ...(hasUsers && LOGINS), ...given?.controller };
    const overrides = Object.entries(texts).map(([key, value]) => ({ key, value, from: 'the set-up' }));
    return Controller.start({ settings: readNamesrvSettings({ overrides }), storePath: '/data/raft', network, deps });
  }

  /** DLedger does not replicate the log from before an upgrade in place, so the operator copies it to a new store. */
  #copyPlainLog(to: Machine): void {
    const folder = `${STORE}/commitlog`;
    const filesAt = ({ disk }: Machine): number => disk.list(folder).length;
    // A follower may still have files that have expired on the leader, whose entries then don't continue them.
    const source =
      this.leader ?? this.brokers.filter(({ isDown }) => !isDown).sort((a, b) => filesAt(b) - filesAt(a))[0];
    if (source === undefined || filesAt(source) === 0) return;
    this.#around.trace?.(`--- ${to.name} gets the folder commitlog of ${source.name}`);
    restore(to.disk, backupOf(source.disk, folder), 'copy', STORE);
  }

  async #startBroker(at: number, deps: ProcessDependencies, process: Process): Promise<Broker> {
    const machine = this.brokers[at]!;
    const settings = this.settingsOf(machine);
    if (this.setUp.hasTier) mountTier(deps);
    if (this.setUp.hasTier && this.isSingle && deps.fs.stat(STORE) === undefined) leaveJavaStore(deps);
    if (this.setUp.mode === 'dledger' && deps.fs.stat(STORE) === undefined) this.#copyPlainLog(machine);
    return await Broker.start({
      config: { ...settings.fill(defaultBrokerConfig()), brokerId: brokerIdOf(settings) },
      storeConfig: settings.fill<MessageStoreConfig>(defaultStoreConfig(STORE)),
      settings,
      namesrvAddrs: this.namesrvAddr,
      host: machine.ip,
      storeIp: machine.ip,
      ...haPortOption(settings),
      beforeServing: async ({ internals }) => {
        internals.orders.byKey.limits = this.setUp.keyLimits ?? KEY_LIMITS;
      },
      deps: {
        ...deps,
        isGiven: (key) => settings.isGiven(key),
        clock: process.serviceClock,
        peerClock: process.clock,
        bucket: this.bucketFor(machine),
        memoryBytes: 2 ** 30,
        processId: 1,
      },
    });
  }
}

function configTextOf({ disk }: Machine): string {
  return Buffer.from(readWhole(disk, CONFIG_FILE) ?? []).toString();
}
