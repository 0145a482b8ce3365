// Previews or carries out a planned move. No message is copied: producers change to the targets, and consumers finish the
// sources. The way back is the same move towards the recorded placement.

import { errorText } from '../../../common/index.ts';
import { Perm, type Remainder } from '../../../protocol/index.ts';
import { awaited, type MoveRecord, named, refusal, remainsText } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { awayRows, RunningMove } from './apply.ts';
import type { MoveBroker } from './brokers.ts';
import { isUnderWay, type MoveOptions } from './course.ts';
import { lateAt } from './late-messages.ts';
import type { MovePlan } from './plan.ts';
import { remainsOf } from './readers.ts';
import { expectRoute } from './route.ts';
import { expectGroupsRead } from './suspensions.ts';

export type MoveStep = 'prepared' | 'opened' | 'closed';

export interface MoveOutcome {
  readonly record: MoveRecord;
  readonly remains: readonly Remainder[];
  /** Why the topic has not moved. */
  readonly failure?: string;
}

/** Returns what the move would wait for. */
export async function previewMove(cluster: MoveAccess, plan: MovePlan): Promise<Remainder[]> {
  const { away, readers, record, sources, topic } = plan;
  if (isUnderWay(record)) return remainsOf(readers);
  const late = await Promise.all(sources.map((source) => lateAt(cluster, source, topic)));
  return [...awayRows(away), ...late.flat()];
}

/** For a topic that `isInPlace`. @throws GantryError unless clients can use it there. */
export async function confirmMove(cluster: MoveAccess, plan: MovePlan, { ignore = [] }: MoveOptions): Promise<void> {
  await expectRoute(
    cluster,
    plan.topic,
    plan.targets.map(({ brokerName, shape }) => [brokerName, shape.perm]),
  );
  // A finished move has resumed its groups, so a suspension is an operator's.
  const accepted = plan.isRecordedAsDone ? plan.targets.flatMap(({ groups }) => [...groups.keys()]) : ignore;
  await expectGroupsRead(cluster, plan, [...accepted, ...plan.record.ignore]);
}

export async function applyMove(
  cluster: MoveAccess,
  plan: MovePlan,
  options: MoveOptions,
  reached: (step: MoveStep) => void,
): Promise<MoveOutcome> {
  const { obstacles, readers, record, targets } = plan;
  if (obstacles.length > 0 && !options.force) {
    throw refusal(`clients would be refused: ${named(obstacles)}; correct that, or add --force`);
  }
  const stuck = awaited(remainsOf(readers), record).filter(({ isStuck }) => isStuck);
  const isBeginning = record.stage === 'copy' && !record.isBack && !targets.some(isWriteOnly);
  if (stuck.length > 0 && isBeginning && !options.force && options.timeout === undefined) {
    const failure = `the move does not begin, since it would wait for ever for: ${remainsText(stuck, 0, {})}. Start those consumers, or add --ignore GROUP or --timeout`;
    return { record, remains: stuck, failure };
  }
  const move = new RunningMove(cluster, plan, options);
  if (isUnderWay(record)) {
    try {
      await move.prepare();
      reached('prepared');
      await move.openTargets();
      reached('opened');
      await move.closeSources();
      reached('closed');
    } catch (error) {
      await move.withdraw().catch((cause) => cluster.warn(`the record of this move stays: ${errorText(cause)}`));
      throw error;
    }
    const { remains, waitsFor } = await move.awaitSources();
    if (waitsFor !== undefined) {
      return { record: move.record, remains, failure: unfinishedText(move.record, targets, waitsFor) };
    }
  }
  await move.checkGroups();
  const remains = await move.retireSources();
  return { record: move.record, remains };
}

function unfinishedText(record: MoveRecord, targets: readonly MoveBroker[], waitsFor: string): string {
  const to = named(targets.map(({ brokerName }) => brokerName));
  const held = [...new Set(record.held.map(({ group }) => group))];
  const but =
    held.length > 0 ? ` but ${named(held)}, which stays suspended there until a run finds it done or ignores it` : '';
  return `the move is not finished, so run this command again. ${to} serves all groups${but}. It waits for: ${waitsFor}`;
}

function isWriteOnly({ shape }: MoveBroker): boolean {
  return shape.perm === Perm.WRITE;
}

/** A recorded move that has not ended still has its record to bring up to date. */
export function isInPlace({ record, sources, targets }: MovePlan): boolean {
  const isOver = record.stage === 'done' || (record.from.length === 0 && !record.isBack);
  return (
    isOver &&
    sources.length === 0 &&
    targets.every(({ brokerName, shape }) => shape.perm === record.goal[brokerName]!.perm)
  );
}
