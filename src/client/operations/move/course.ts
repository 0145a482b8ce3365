// Decides from the options and the topic's record where it goes: on with the recorded move, back, or to a new broker.

import { assert, shellWord } from '../../../common/index.ts';
import { Perm } from '../../../protocol/index.ts';
import type { WaitOptions } from '../../index.ts';
import { type MoveRecord, moveCommand, type Placement, refusal } from '../../index.ts';
import { type MoveBroker, OPEN, takesSends } from './brokers.ts';

export interface MoveOptions extends WaitOptions {
  to?: string;
  back?: boolean;
  finish?: boolean;
  from?: string[];
  yes?: boolean;
  force?: boolean;
  unordered?: boolean;
  grace: number;
}

export interface Found {
  readonly topic: string;
  readonly saved: MoveRecord | undefined;
  /** The masters that have answered. */
  readonly brokers: readonly MoveBroker[];
  /** Where the topic is in use now, also on brokers that are in its route and have not answered. */
  readonly placement: Placement;
}

const NEW = {
  revision: 0,
  stage: 'copy',
  isBack: false,
  isOrdered: false,
  ignore: [],
  held: [],
  prints: {},
  ends: {},
} as const;

/** The move that the options ask for, before it is compared with the record. */
interface RequestedMove {
  readonly target: MoveBroker;
  readonly to: string;
  readonly goal: Placement;
  readonly from: readonly string[];
  /** The present placement on the brokers of `from`. */
  readonly sources: Placement;
}

/** @throws GantryError */
export function courseOf(found: Found, options: MoveOptions): MoveRecord {
  const { saved } = found;
  const course = chooseCourse(found, options);
  assert(course.revision === (saved?.revision ?? 0), 'a move does not continue the revisions of its record');
  assert(saved === undefined || course.held === saved.held, 'a move forgets groups that it has suspended');
  return course;
}

function chooseCourse(found: Found, options: MoveOptions): MoveRecord {
  if (options.to === undefined) return recordedCourse(found, options);
  const { saved, topic } = found;
  const move = requestedMove(found, options.to, options.from);
  const { from, goal, sources, target, to } = move;
  if (saved === undefined) return withoutRecord({ ...NEW, to, goal, from, before: sources }, target);
  if (continuesRecord(move, saved)) {
    return { ...saved, goal, from: union(saved.from, from), before: { ...sources, ...saved.before } };
  }
  if (undoesRecord(move, saved, options)) return wayBack(saved, goal, union([saved.to], from));
  if (isUnderWay(saved) && !options.force) {
    fail(`${topic} is on its way; finish that move first with "${moveCommand(topic, saved)}", or use --back`);
  }
  const { held, prints, revision } = saved;
  return { ...NEW, revision, prints, held, to, goal, from, before: placementBefore(move, saved) };
}

/** Without --to, the command undoes or finishes the recorded move. */
function recordedCourse({ saved, topic }: Found, { back }: MoveOptions): MoveRecord {
  if (saved === undefined) fail(`the name servers have no record of a move of ${topic}; name its broker with --to`);
  if (back) {
    const targetHadTopic = saved.to in saved.before;
    return wayBack(saved, saved.before, targetHadTopic ? [] : [saved.to]);
  }
  if (isUnderWay(saved)) fail(`${topic} has not moved yet; run "${moveCommand(topic, saved)}"`);
  return saved;
}

function requestedMove(found: Found, namedTarget: string, namedSources: string[] | undefined): RequestedMove {
  const { brokers, placement, saved, topic } = found;
  const target = brokers.find(({ address, brokerName }) => address === namedTarget || brokerName === namedTarget);
  if (target === undefined) {
    fail(`no master named ${namedTarget} is registered and answers${saved ? '; --back undoes a move' : ''}`);
  }
  const to = target.brokerName;
  const others = Object.keys(placement).filter((name) => name !== to);
  const possibleSources = saved === undefined ? others : [...others, ...saved.from, saved.to];
  const wrongSource = namedSources?.find((name) => name === to || !possibleSources.includes(name));
  if (wrongSource !== undefined)
    fail(`${topic} cannot move from ${wrongSource}; see "gantry topics route ${shellWord(topic)}"`);

  const from = [...new Set(namedSources ?? others.sort())];
  assert(!from.includes(to), 'the target of a move is among its sources');
  const sources = Object.fromEntries(Object.entries(placement).filter(([name]) => from.includes(name)));
  const goal = { [to]: shapeFor(target, Object.values(sources)) };
  return { target, to, goal, from, sources };
}

function hasSameTarget({ to }: RequestedMove, saved: MoveRecord): boolean {
  return !saved.isBack && to === saved.to;
}

function continuesRecord(move: RequestedMove, saved: MoveRecord): boolean {
  // A finished move has closed its sources, so a source that takes sends now is new, and needs a move of its own.
  const hasNewSource = saved.stage === 'done' && isWritable(move.sources);
  return hasSameTarget(move, saved) && !hasNewSource;
}

function undoesRecord({ from, to }: RequestedMove, saved: MoveRecord, options: MoveOptions): boolean {
  const goesToFormerBroker = to !== saved.to && to in saved.before;
  const leavesRecordedTarget = options.from?.includes(saved.to) ?? true;
  const isUndoneAlready = saved.isBack && saved.stage === 'done' && !from.includes(saved.to);
  return goesToFormerBroker && leavesRecordedTarget && !isUndoneAlready;
}

/** Returns the placement that --back will restore. */
function placementBefore(move: RequestedMove, saved: MoveRecord): Placement {
  const { sources, target, to } = move;
  // When a further source moves to the same target, that source is added to the placement from before the first move,
  // which did not include the target.
  if (hasSameTarget(move, saved)) return { ...saved.before, ...sources };
  if (takesSends(target)) return { [to]: target.shape, ...sources };
  return sources;
}

export function isUnderWay({ stage }: MoveRecord): boolean {
  return stage === 'copy' || stage === 'wait';
}

function wayBack(saved: MoveRecord, goal: Placement, from: readonly string[]): MoveRecord {
  const isSame = saved.isBack && Object.keys(saved.goal).join() === Object.keys(goal).join();
  return isSame ? { ...saved, goal, from } : { ...saved, isBack: true, stage: 'copy', goal, from, ends: {} };
}

/** The name servers may have lost the record. Then only the permissions tell of a move that has begun or is done. */
function withoutRecord(move: MoveRecord, target: MoveBroker): MoveRecord {
  const { before, from, goal, to } = move;
  const { perm } = target.shape;
  const isFormerSource = perm === Perm.READ || (perm === 0 && target.end > 0);
  if (isFormerSource) return { ...move, isBack: true, to: from[0] ?? to, before: goal };
  if (!takesSends(target)) return move;
  if (isWritable(before)) {
    const wasOpenedByMove = perm === Perm.WRITE;
    return wasOpenedByMove ? move : { ...move, before: { ...before, [to]: target.shape } };
  }
  // Only the target takes sends, so all that is left is to wait for the consumers of the sources.
  const reopened = Object.entries(before).map(([name, shape]) => [name, { ...shape, perm: OPEN }]);
  return { ...move, stage: 'wait', before: reopened.length > 0 ? Object.fromEntries(reopened) : goal };
}

/** With the same number of queues, a producer's selector gives each key the queue id that it had. */
function shapeFor(target: MoveBroker, sources: ReadonlyArray<Placement[string]>): Placement[string] {
  if (takesSends(target) || sources.length === 0) return { ...target.shape, perm: OPEN };
  const open = sources.filter(({ perm }) => perm & Perm.WRITE);
  const writeQueues = Math.max(1, ...(open.length > 0 ? open : sources).map((shape) => shape.writeQueues));
  return { readQueues: writeQueues, writeQueues, perm: OPEN };
}

function isWritable(placement: Placement): boolean {
  return Object.values(placement).some(({ perm }) => perm & Perm.WRITE);
}

function union(first: readonly string[], second: readonly string[]): string[] {
  return [...new Set([...first, ...second])];
}

function fail(text: string): never {
  throw refusal(text);
}
