// Upgrades a deployment. A release fills its stores with every kind of state and stops. Today's package starts on the
// same files, and must show the same state, deliver what was waiting, log no error and pass `store verify`. A rollback
// is the same with the two packages swapped.
//
// The release's servers store every kind of state that their format has, and shut down. Today's servers start on the
// same files, with their clock moved ahead. They must show the same state, deliver what was waiting, log no error, and
// pass `store verify`.
//
// The layouts are files, RocksDB, a group under a controller, a DLedger group, and a master and a slave with a bucket.
// `test/promises/state.ts` stores topics, groups, offsets, users, quotas, timed messages, transactions and pops. Four
// further kinds of state are first looked up in the files, and then judged by what the broker does with them:
//
// - order by key: 6. What the broker must do: It delivers the messages of a blocked key in order, lets another key
//   overtake them, and repeats no finished message.
// - delayed retries: 7. What the broker must do: It delivers the retry under the id of its message, as the second
//   attempt.
// - dropped jobs: 9. What the broker must do: It does not deliver them, and their trace says who has dropped them.
// - the timer's earlier progress: 11. What the broker must do: It does not repeat a timed message that was delivered
//   before the clock was set back. This part uses a single broker whose store is in files.
//
// The stores are written anew in each run, because their timers must be fresh. If an old commit no longer builds,
// replace it by a packed store that is opened with a shifted clock.
//
// For a rollback, today's servers store the same state as a release does. Then:
//
// 1. With replicas, one broker, the name server and the controller start as the release, and the other brokers as
//    today's. They must agree.
// 2. All start as the release. They must show the same state, deliver what was waiting, log no error, and pass the
//    release's `store verify`.
// 3. All start as today's again, and must show the same settled state.
//
// That state lacks running leases and replayed dead letters. `npm run test:interop -- roll-back` covers those with the
// latest release and with Java, but only for a single broker whose store is in files.

import assert from 'node:assert/strict';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { HOUR_MS } from '../../src/common/index.ts';
import { withLibrary } from '../../src/io/rocksdb/rows.test.support.ts';
import type { Break, Check, Outcome, Subject } from './check.ts';
import { BROKER_NAME, type Deployment } from './deployment.ts';
import { JobState } from './job-state.ts';
import { keptAcrossRollback } from './kept-files.ts';
import { KILLED_JOBS_CONF, rollBackKilledJobs } from './killed-jobs.ts';
import { ACCESS_CONTROL, deploy, FILES, LAYOUTS, type Layout } from './layouts.ts';
import { purgesAcrossRollback, purgesOfRelease } from './purges.ts';
import type { Package } from './releases.ts';
import * as state from './state.ts';
import { timerProgress } from './timer-progress.ts';

function differences(what: string, before: state.Facts, after: state.Facts): Break[] {
  return [...before]
    .filter(([path, value]) => after.get(path) !== value)
    .map(([path, value]) => ({ id: `${what} ${path}`, detail: `it was ${value}, and is ${after.get(path)}` }));
}

class Upgrade {
  readonly #subject: Subject;
  readonly #layout: Layout;
  readonly #deployment: Deployment;
  readonly #clients: state.Clients;
  readonly #jobs: JobState;
  readonly #hasUsers: boolean;

  constructor(subject: Subject, layout: Layout, deployment: Deployment) {
    this.#subject = subject;
    this.#layout = layout;
    this.#deployment = deployment;
    this.#clients = new state.Clients(deployment);
    this.#jobs = new JobState(deployment, this.#clients, subject.release.storeFormat);
    this.#hasUsers = subject.release.storeFormat >= 2;
  }

  async run(isRollback: boolean): Promise<Outcome> {
    const { current, released } = this.#subject;
    try {
      const before = await this.#fill(!isRollback && this.#subject.release.storeFormat <= 12);
      const isMixed = isRollback && this.#layout.replicas !== undefined;
      const breaks = isMixed ? await this.#look('mixed group', before, 0, current, released) : [];
      breaks.push(...(await this.#open(before)));
      // Meanwhile the messages that waited were delivered.
      const settled = new Map([...before].filter(([path]) => !/^offsets of (jobs|steps)/.test(path)));
      if (isRollback) breaks.push(...(await this.#look('second upgrade', settled, state.ALL_DUE_MS, released)));
      return { compared: before.size, breaks };
    } finally {
      await this.#clients.close();
      await this.#deployment.close();
    }
  }

  async #fill(isOld: boolean): Promise<state.Facts> {
    const deployment = this.#deployment;
    const clients = this.#clients;
    const layout = this.#layout;
    await (layout.hasBucket ? this.#repackOldMessages() : this.#expireOldMessages());
    await state.storeSettled(deployment, clients, layout.needsRocksDb ? ['batches', 'latest'] : []);
    // In early releases each replica keeps its own users and settings, and any replica can be elected after the upgrade.
    const copiesAll = this.#subject.release.storeFormat >= 4;
    for (const address of copiesAll ? [deployment.master] : deployment.brokers.map((broker) => broker.address)) {
      if (this.#hasUsers) await state.storeUser(deployment, address);
      await deployment.ask(address, 'UPDATE_BROKER_CONFIG', {}, 'fileReservedTime=168');
    }
    const client = await this.#subject.released.load<state.Client>('gantry/client');
    if (this.#subject.release.storeFormat >= 5) await state.storeQuotas(clients, client);
    if (layout.hasBucket) await this.#moveToColdTier();
    await this.#jobs.store(client);
    await state.storeWaiting(clients);
    await clients.close();
    await this.#untilReplicasAgree();
    const facts = await this.#facts();
    assert.deepEqual(await deployment.stop(), [], 'the package that fills the stores has failed');
    const paths = [...layout.paths, ...(isOld ? (layout.oldPaths ?? []) : [])];
    for (const { store } of deployment.brokers) {
      for (const path of paths) assert.ok(existsSync(join(store, path)), `the release has not written ${path}`);
    }
    return facts;
  }

  /** Leaves a queue whose messages have all expired, so that only the store's notes know where it ends. */
  async #expireOldMessages(): Promise<void> {
    const deployment = this.#deployment;
    await deployment.start(this.#subject.released);
    await state.storeOldMessages(this.#clients);
    await this.#untilReplicasAgree();
    for (const { address } of deployment.brokers) {
      await deployment.until('the removal of old files', async () => {
        // The master's return to 72 hours can reach a replica after its own change, so that change is repeated.
        await deployment.ask(address, 'UPDATE_BROKER_CONFIG', {}, 'fileReservedTime=0');
        await deployment.ask(address, 'DELETE_EXPIRED_COMMITLOG');
        return (
          (await deployment.ask(address, 'GET_MIN_OFFSET', { topic: 'expired', queueId: 0 })).ext['offset'] === '3'
        );
      });
      await deployment.ask(address, 'UPDATE_BROKER_CONFIG', {}, 'fileReservedTime=72');
    }
  }

  /** Leaves messages that are older than the bucket keeps its log, in objects of their own topic. */
  async #repackOldMessages(): Promise<void> {
    const deployment = this.#deployment;
    const clients = this.#clients;
    await deployment.start(this.#subject.released, -200 * HOUR_MS);
    await state.storeOldMessages(clients, { 'gantry.keep': '30d' });
    await this.#moveToColdTier();
    await clients.close();
    await deployment.stop();
    await deployment.start(this.#subject.released);
    const objects = () => readdirSync(join(deployment.folder, 'bucket/cold'), { recursive: true, encoding: 'utf8' });
    await deployment.until('a repacked topic', async () => objects().some((name) => name.includes('expired')));
  }

  /** Waits until no broker has the messages that were sent so far on its disk. */
  async #moveToColdTier(): Promise<void> {
    const deployment = this.#deployment;
    const logFiles = (store: string) => readdirSync(join(store, 'commitlog')).sort();
    const newest = logFiles(deployment.brokers[0]!.store).at(-1)!;
    await state.pad(this.#clients);
    for (const { address, store } of deployment.brokers) {
      await deployment.until(`the cold tier of ${store}`, async () => {
        await deployment.ask(address, 'DELETE_EXPIRED_COMMITLOG');
        return logFiles(store)[0]! > newest;
      });
    }
  }

  async #untilReplicasAgree(): Promise<void> {
    const deployment = this.#deployment;
    for (const { address, name } of deployment.brokers.filter((broker) => broker.address !== deployment.master)) {
      await deployment.until(`${name} to agree with its master`, async () => {
        const [master, own] = await Promise.all(
          [deployment.master, address].map((one) => state.readCopiedFacts(deployment, one)),
        );
        assert.deepEqual(differences('its', master!, own!), []);
        return true;
      });
    }
  }

  async #facts(): Promise<state.Facts> {
    const deployment = this.#deployment;
    const facts = await state.readFacts(deployment, this.#subject.release.storeFormat);
    if (this.#layout.replicas !== 'controller') return facts;
    // A controller that had lost its log would give out ids and epochs anew.
    const controller = await deployment.ask(deployment.master, 'GET_BROKER_CONFIG');
    const address = /^controllerAddr=(.*)$/m.exec(Buffer.from(controller.body).toString())![1]!;
    const next = await deployment.ask(address, 'CONTROLLER_GET_NEXT_BROKER_ID', {
      clusterName: 'DefaultCluster',
      brokerName: BROKER_NAME,
    });
    facts.set('next id of the controller', next.ext['nextBrokerId']!);
    for (const { address, name } of deployment.brokers) {
      const { epochList } = await deployment.json(address, 'GET_BROKER_EPOCH_CACHE');
      for (const { epoch, startOffset } of epochList) {
        facts.set(`start of epoch ${epoch} in ${name}`, String(startOffset));
      }
    }
    return facts;
  }

  /** Starts the servers as `Deployment.start` does, compares their state, and stops them. */
  async #look(what: string, before: state.Facts, shiftMs: number, first: Package, others = first): Promise<Break[]> {
    await this.#deployment.start(first, shiftMs, others);
    await this.#untilReplicasAgree();
    const breaks = differences(what, before, await this.#facts());
    for (const detail of await this.#deployment.stop()) breaks.push({ id: `${what} has caused an error`, detail });
    return breaks;
  }

  async #open(before: state.Facts): Promise<Break[]> {
    const deployment = this.#deployment;
    const { current } = this.#subject;
    if (this.#layout.hasBucket) {
      // In a rollback, `current` is a release that lacks the option.
      const help = deployment.command(current, ['restore', '--help']);
      await help.ended;
      const purpose = help.output.match(/--take-over/) ?? [];
      await this.#command('restore', '--from', this.#bucketUrl(), 'restored', ...purpose);
    }
    await deployment.start(current, state.ALL_DUE_MS);
    await this.#untilReplicasAgree();
    const breaks = differences('store', before, await this.#facts());
    await state.receiveWaiting(this.#clients);
    await this.#jobs.receive();
    await this.#clients.close();
    for (const detail of await deployment.stop()) breaks.push({ id: 'store has caused an error', detail });
    for (const { file, store } of deployment.brokers) await this.#command('store', 'verify', store, '-c', file);
    if (this.#layout.hasBucket) {
      await this.#command('backup', 'verify', '--from', this.#bucketUrl());
      await this.#command('store', 'verify', 'restored');
    }
    return breaks;
  }

  #bucketUrl(): string {
    return pathToFileURL(join(this.#deployment.folder, 'bucket')).href;
  }

  async #command(...words: string[]): Promise<void> {
    const run = this.#deployment.command(this.#subject.current, words);
    assert.equal(await run.ended, 0, `gantry ${words.join(' ')}: ${run.output}`);
  }
}

export function stores(subject: Subject): Check[] {
  return [...checks(subject, false), ...timerProgress(subject), ...purgesOfRelease(subject)];
}

export function rollbacks(subject: Subject): Check[] {
  const { current, release, released } = subject;
  const swapped = { release, released: current, current: released };
  return [
    afterKill(current, released),
    ...checks(swapped, true),
    ...timerProgress(swapped),
    purgesAcrossRollback(subject),
    ...keptAcrossRollback(subject),
  ];
}

function afterKill(current: Package, released: Package): Check {
  return {
    name: 'jobs after a kill',
    async run(folder) {
      const deployment = await deploy(FILES, folder, KILLED_JOBS_CONF);
      try {
        const compared = await rollBackKilledJobs({
          namesrvAddr: deployment.namesrvAddr,
          storeDir: deployment.brokers[0]!.store,
          knowsKeys: true,
          dueInMs: -HOUR_MS,
          repeatsLastMs: 0,
          start: (shiftMs) => deployment.start(current, shiftMs),
          kill: () => deployment.kill(),
          startOlder: () => deployment.start(released),
        });
        const errors = await deployment.stop();
        return { compared, breaks: errors.map((detail) => ({ id: 'store has caused an error', detail })) };
      } finally {
        await deployment.close();
      }
    },
  };
}

function checks(subject: Subject, isRollback: boolean): Check[] {
  const { storeFormat } = subject.release;
  return LAYOUTS.filter(({ since }) => since <= storeFormat).map((layout) => ({
    name: layout.name,
    isSlow: !layout.isQuickFor(storeFormat),
    isEssential: layout === LAYOUTS[0],
    skipped: layout.needsRocksDb && withLibrary().skip ? "RocksDB's library is missing" : undefined,
    async run(folder) {
      const deployment = await deploy(layout, folder, storeFormat >= 2 ? ACCESS_CONTROL : {});
      return new Upgrade(subject, layout, deployment).run(isRollback);
    },
  }));
}
