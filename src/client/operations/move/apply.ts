// Takes a move through its stages. The record is saved before each change that a later run or the way back must know
// of, and every step may be repeated.

import { overlapping } from '../../../common/index.ts';
import type { Remainder } from '../../../protocol/index.ts';
import { Perm } from '../../../protocol/index.ts';
import {
  applyGroup,
  awaited,
  changesInFlight,
  deadlineOf,
  groupChange,
  type MoveRecord,
  masterOf,
  poll,
  productOf,
  readMoves,
  refusal,
  remainsText,
  saveMove,
  type TopicShape,
} from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { endAt } from './brokers.ts';
import { prepareTargets } from './copy.ts';
import type { MoveOptions } from './course.ts';
import { fingerprintsOf } from './definitions.ts';
import { lateAt } from './late-messages.ts';
import { isOrderedTopic, type MovePlan, refreshed } from './plan.ts';
import { orderOf, remainsOf } from './readers.ts';
import { expectRoute, type Perms, setPerms } from './route.ts';
import { type SourceStatus, watchSources } from './source-watch.ts';
import { expectGroupsRead } from './suspensions.ts';

/**
 * The targets stay write-only for at most this long after --grace. Then reading opens, except for the groups that still
 * have a backlog at the sources.
 */
const MAX_OVERTIME_MS = 30_000;

/** A group that the move has suspended on a broker. */
type Hold = MoveRecord['held'][number];

export class RunningMove {
  readonly #cluster: MoveAccess;
  readonly #options: MoveOptions;
  readonly #deadlineMs: number;
  #plan: MovePlan;
  /** The name servers of whose failure the operator has been told. */
  readonly #reported = new Set<string>();
  /** Whether this run has asked a broker to change the topic's permission. */
  #hasSetPerms = false;

  constructor(cluster: MoveAccess, plan: MovePlan, options: MoveOptions) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#options = options;
    this.#deadlineMs = deadlineOf(cluster.clock, options);
  }

  get record(): MoveRecord {
    return this.#plan.record;
  }

  async prepare(): Promise<void> {
    const { from, isBack } = this.record;
    await this.#save({});
    await prepareTargets(this.#cluster, this.#plan);
    // With --back, a former target becomes a source. The move waits until that is consumed, so the groups that it has
    // suspended there must be resumed.
    await this.#release(({ brokerName }) => from.includes(brokerName));
    if (!isBack) await this.#save({ prints: fingerprintsOf(await refreshed(this.#cluster, this.#plan)) });
  }

  async openTargets(): Promise<void> {
    if (this.record.stage === 'copy' || !this.record.isOrdered) await this.#set(this.#goal(this.record.isOrdered));
  }

  async closeSources(): Promise<void> {
    try {
      await this.#set(this.#plan.sources.map(({ brokerName }) => [brokerName, Perm.READ]));
    } catch (error) {
      // On the way back, a source that can't be closed must not leave the targets write-only.
      if (this.record.isBack) await this.#set(this.#goal(false));
      throw error;
    }
  }

  /**
   * Puts the earlier record back after a failure, if the topic has its former permissions on all brokers. Nothing has
   * changed for clients then, so there is no move to finish or to take back.
   */
  async withdraw(): Promise<void> {
    const cluster = this.#cluster;
    const { saved, sources, targets, topic } = this.#plan;
    if (this.record.revision === (saved?.revision ?? 0)) return;
    for (const { address, shape } of this.#hasSetPerms ? [...targets, ...sources] : []) {
      if (((await cluster.topicConfig<TopicShape>(address, topic))?.perm ?? 0) !== shape.perm) return;
    }
    if (saved !== undefined) return await this.#save({ ...saved, held: this.record.held });
    await saveMove(cluster, await this.#nameServersIfOwn(), topic, undefined);
  }

  /**
   * Waits until the sources are consumed, or until the deadline. The targets are readable afterwards in both cases. If
   * the result still has `waitsFor`, groups that are behind may be suspended on the targets.
   */
  async awaitSources(): Promise<SourceStatus> {
    const { readers, record, sources, targets } = this.#plan;
    const isWriteOnly =
      record.isOrdered && (record.stage === 'copy' || targets.some(({ shape }) => shape.perm === Perm.WRITE));
    await this.#save({ stage: 'wait' });
    // The targets of an ordered move are opened only after --grace, so a later run need not wait for it again.
    const isGraceOver = sources.length === 0 || (record.isOrdered && !isWriteOnly);
    const routesEndMs = this.#cluster.clock.monotonic() + (isGraceOver ? 0 : this.#options.grace);
    const watch = watchSources(this.#cluster, this.#plan, this.#options.grace, routesEndMs);
    const check = (): Promise<SourceStatus> => watch().catch((error: unknown) => this.#withoutSources(error));

    let status = await check().catch(() => withoutAnswer(readers));
    if (isWriteOnly) {
      const untilMs = Math.max(routesEndMs, Math.min(this.#deadlineMs, routesEndMs + MAX_OVERTIME_MS));
      status = await poll(this.#cluster, status, check, pendingUnlessStalled, untilMs);
      await this.#openForReading(status);
    }
    status = await this.#awaitGroups(status, check);
    if (status.waitsFor !== undefined) return status;
    await this.#openForReading(status);
    await this.#save({ stage: 'moved' });
    return status;
  }

  async checkGroups(): Promise<void> {
    await this.#release(() => true);
    const ignore = [...this.record.ignore, ...(this.#options.ignore ?? [])];
    await expectGroupsRead(this.#cluster, await refreshed(this.#cluster, this.#plan), ignore);
  }

  /** Takes each source out of the route on which nothing can surface any more, and returns what keeps the others. */
  async retireSources(): Promise<Remainder[]> {
    const cluster = this.#cluster;
    const { away, sources, topic } = this.#plan;
    // A group that the move has not waited for may still read its backlog, so only --finish may abandon a backlog.
    const { finish, timeout = 0 } = this.#options;
    const givenUp = finish ? this.#options : {};
    const deadlineMs = finish ? deadlineOf(cluster.clock, { timeout }) : 0;
    const left = awaited(awayRows(away), givenUp);
    await this.closeSources();
    for (const source of sources) {
      const { address, brokerName } = source;
      const check = async () => ({
        end: await endAt(cluster, address, topic),
        rows: awaited(await lateAt(cluster, source, topic), givenUp),
      });
      const { end, rows } = await poll(
        this.#cluster,
        await check(),
        check,
        (one) => remainsText(one.rows, 0, {}),
        deadlineMs,
      );
      left.push(...rows);
      if (rows.length > 0) continue;
      await this.#save({ ends: { ...this.record.ends, [brokerName]: end } });
      await this.#set([[brokerName, 0]]);
      const count = (await endAt(cluster, address, topic)) - end;
      if (count === 0) continue;
      await this.#set([[brokerName, Perm.READ]]);
      left.push({ kind: 'topic', name: topic, count, text: `new on ${brokerName}, which still grows`, isStuck: false });
    }
    await expectRoute(cluster, topic, this.#goal(false));
    await this.#save({ stage: left.length === 0 ? 'done' : 'moved' });
    return left;
  }

  /** Waits for the groups to finish the sources, and resumes each suspended group as soon as it has. */
  async #awaitGroups(first: SourceStatus, check: () => Promise<SourceStatus>): Promise<SourceStatus> {
    const checkAndResume = async (): Promise<SourceStatus> => {
      const status = await check();
      await this.#resumeFinishedGroups(status);
      return status;
    };
    // With --timeout, a group that does not consume has all of that time to start.
    const reasonToWait = this.#options.timeout === undefined ? pendingUnlessStalled : pending;
    await this.#resumeFinishedGroups(first);
    return await poll(this.#cluster, first, checkAndResume, reasonToWait, this.#deadlineMs);
  }

  async #resumeFinishedGroups({ remains }: SourceStatus): Promise<void> {
    const behind = this.record.isOrdered ? awaited(remains, this.record).map(({ name }) => name) : [];
    await this.#release(({ group }) => !behind.includes(group));
  }

  /** The way back does not wait for sources that have failed meanwhile. @throws `error` in any other case */
  async #withoutSources(error: unknown): Promise<SourceStatus> {
    const plan = this.record.isBack ? await refreshed(this.#cluster, this.#plan) : undefined;
    if (plan?.sources.length !== 0) throw error;
    this.#plan = plan;
    return { readers: [], remains: [], waitsFor: undefined, isStalled: false };
  }

  /** A group that is behind and may need order is suspended on the targets first, so that the others can go on. */
  async #openForReading({ readers, remains }: SourceStatus): Promise<void> {
    const isAllOrdered = isOrderedTopic(this.#plan);
    this.#plan = await refreshed(this.#cluster, this.#plan);
    await this.prepare();
    const rows = awaited(remains, this.record);
    if (rows.some(({ kind }) => kind === 'topic')) {
      this.#cluster.warn('the source still grows after --grace; what arrives there from now on can be overtaken');
    }
    const behind = new Set<string>();
    for (const reader of readers.filter(({ group }) => rows.some(({ name }) => name === group))) {
      if (isAllOrdered || (await orderOf(this.#cluster, reader)).kind !== 'none') behind.add(reader.group);
    }
    await this.#hold([...behind]);
    await this.#set(this.#goal(false));
  }

  async #hold(behind: readonly string[]): Promise<void> {
    // A group that an operator has suspended must stay so afterwards.
    const holds = behind.flatMap((group) =>
      this.#plan.targets
        .filter(({ groups }) => groups.get(group)?.['consume'] !== false)
        .map(({ brokerName }) => ({ brokerName, group })),
    );
    const fresh = holds.filter((hold) => !isAmong(this.record.held, hold));
    if (fresh.length > 0) await this.#save({ held: [...this.record.held, ...fresh] });
    for (const { brokerName, group } of fresh) {
      this.#cluster.warn(
        `${group} is behind, and is suspended on ${brokerName}, for all its topics there, to keep its order`,
      );
    }
    await this.#setConsume(holds, false);
  }

  async #release(isDue: (hold: Hold) => boolean): Promise<void> {
    const due = this.record.held.filter((one) => isDue(one) && !this.#plan.away.includes(one.brokerName));
    if (due.length === 0) return;
    const moves = await readMoves(this.#cluster, await this.#cluster.view.responsiveNameServers());
    moves.delete(this.#plan.topic);
    const heldByOthers = [...moves.values()].flatMap((move) => move?.held ?? []);
    await this.#setConsume(
      due.filter((hold) => !isAmong(heldByOthers, hold)),
      true,
    );
    await this.#save({ held: this.record.held.filter((hold) => !due.includes(hold)) });
  }

  async #setConsume(holds: readonly Hold[], consumeEnable: boolean): Promise<void> {
    const cluster = this.#cluster;
    for (const [brokerName, own] of Map.groupBy(holds, (hold) => hold.brokerName)) {
      const address = await masterOf(cluster, brokerName);
      const groups = await cluster.groups(address);
      const width = changesInFlight(productOf(await cluster.settings(address)));
      await overlapping(own, width, async ({ group }) => {
        const before = groups.get(group);
        if (before) await applyGroup(cluster, groupChange({ address, before }, group, { fields: { consumeEnable } }));
      });
    }
  }

  #goal(isWriteOnly: boolean): Perms {
    return this.#plan.targets.map(({ brokerName }) => {
      const { perm } = this.record.goal[brokerName]!;
      return [brokerName, isWriteOnly && perm & Perm.WRITE ? Perm.WRITE : perm];
    });
  }

  #set(perms: Perms): Promise<void> {
    this.#hasSetPerms = true;
    return setPerms(this.#cluster, this.#plan.topic, perms);
  }

  /** A run that finds a newer record ends, so that it can't undo the way back that somebody has taken meanwhile. */
  async #nameServersIfOwn(): Promise<readonly string[]> {
    const cluster = this.#cluster;
    const { topic } = this.#plan;
    const nameServers = await cluster.view.responsiveNameServers();
    if (((await readMoves(cluster, nameServers)).get(topic)?.revision ?? 0) > this.record.revision) {
      throw refusal(`another command has taken over the move of ${topic}`);
    }
    return nameServers;
  }

  async #save(change: Partial<MoveRecord>): Promise<void> {
    const cluster = this.#cluster;
    const { topic } = this.#plan;
    const nameServers = await this.#nameServersIfOwn();
    // The revision is at least the current time, so that the record also supersedes the copy on a name server that was
    // down when this move began.
    const record = { ...this.record, ...change, revision: Math.max(this.record.revision + 1, cluster.clock.now()) };
    const failures = await saveMove(cluster, nameServers, topic, record);
    for (const address of await cluster.view.allNameServers()) {
      const reason = nameServers.includes(address) ? failures.get(address) : 'it does not answer';
      if (reason === undefined || this.#reported.has(address)) continue;
      this.#reported.add(address);
      cluster.warn(`the name server ${address} lacks the record of this move: ${reason}`);
    }
    this.#plan = { ...this.#plan, record };
  }
}

function isAmong(holds: readonly Hold[], { brokerName, group }: Hold): boolean {
  return holds.some((one) => one.group === group && one.brokerName === brokerName);
}

/** Stands in for a first check that has failed: the sources count as they were when the plan was made. */
function withoutAnswer(readers: SourceStatus['readers']): SourceStatus {
  return { readers, remains: remainsOf(readers), waitsFor: 'an answer of the source', isStalled: false };
}

function pending(status: SourceStatus): string | undefined {
  return status.waitsFor;
}

/** Waiting does not help while only groups that don't consume are left. */
function pendingUnlessStalled(status: SourceStatus): string | undefined {
  return status.isStalled ? undefined : status.waitsFor;
}

export function awayRows(names: readonly string[]): Remainder[] {
  return names.map((name) => ({ kind: 'topic', name, count: 1, text: 'broker that is away', isStuck: true }));
}
