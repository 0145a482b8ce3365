// Decides from the options and the topic's record where it goes: on with the recorded move, back, or to a new broker.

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

/** @throws GantryError */
export function courseOf(found: Found, options: MoveOptions): MoveRecord {
  const { brokers, placement, saved, topic } = found;
  if (options.to === undefined) {
    if (saved === undefined) fail(`the name servers have no record of a move of ${topic}; name its broker with --to`);
    if (options.back) return wayBack(saved, saved.before, saved.to in saved.before ? [] : [saved.to]);
    return isUnderWay(saved) ? fail(`${topic} has not moved yet; run "${moveCommand(topic, saved)}"`) : saved;
  }
  const target = brokers.find(({ address, brokerName }) => [address, brokerName].includes(options.to!));
  if (target === undefined)
    fail(`no master named ${options.to} is registered and answers${saved ? '; --back undoes a move' : ''}`);
  const to = target.brokerName;
  const others = Object.keys(placement).filter((name) => name !== to);
  const unknownSource = options.from?.find(
    (name) => name === to || ![...others, ...(saved?.from ?? []), saved?.to].includes(name),
  );
  if (unknownSource !== undefined)
    fail(`${topic} cannot move from ${unknownSource}; see "gantry topics route ${topic}"`);
  const from = [...new Set(options.from ?? others.sort())];
  const sources = Object.fromEntries(Object.entries(placement).filter(([name]) => from.includes(name)));
  const goal = { [to]: shapeFor(target, Object.values(sources)) };
  if (saved === undefined) return withoutRecord({ ...NEW, to, goal, from, before: sources }, target);

  const hasReturned = saved.isBack && saved.stage === 'done' && !from.includes(saved.to);
  const isAnother = saved.stage === 'done' && Object.values(sources).some(({ perm }) => perm & Perm.WRITE);
  if (!saved.isBack && to === saved.to && !isAnother)
    return { ...saved, goal, from: [...new Set([...saved.from, ...from])], before: { ...sources, ...saved.before } };
  if (to !== saved.to && to in saved.before && !hasReturned && (options.from?.includes(saved.to) ?? true))
    return wayBack(saved, goal, [...new Set([saved.to, ...from])]);
  if (isUnderWay(saved) && !options.force)
    fail(`${topic} is on its way; finish that move first with "${moveCommand(topic, saved)}", or use --back`);
  // A further source joins the placement from before the first, which the target was no part of.
  const earlier = !saved.isBack && to === saved.to ? saved.before : takesSends(target) && { [to]: target.shape };
  const before = { ...earlier, ...sources };
  return { ...NEW, revision: saved.revision, prints: saved.prints, held: saved.held, to, goal, from, before };
}

export function isUnderWay({ stage }: MoveRecord): boolean {
  return stage === 'copy' || stage === 'wait';
}

function wayBack(saved: MoveRecord, goal: Placement, from: readonly string[]): MoveRecord {
  const isSame = saved.isBack && Object.keys(saved.goal).join() === Object.keys(goal).join();
  return isSame ? { ...saved, goal, from } : { ...saved, isBack: true, stage: 'copy', goal, from, ends: {} };
}

/** Version 0.6.0 kept no record, so only the permissions tell of a move that it has begun or made. */
function withoutRecord(move: MoveRecord, target: MoveBroker): MoveRecord {
  const { before, from, goal, to } = move;
  const { perm } = target.shape;
  if (perm === Perm.READ || (perm === 0 && target.end > 0))
    return { ...move, isBack: true, to: from[0] ?? to, before: goal };
  if (!takesSends(target)) return move;
  if (Object.values(before).some((shape) => shape.perm & Perm.WRITE))
    return perm === Perm.WRITE ? move : { ...move, before: { ...before, [to]: target.shape } };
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

function fail(text: string): never {
  throw refusal(text);
}
