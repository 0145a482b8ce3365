// Lists and changes the jobs of a group on all its masters. A broker answers for a part of its jobs at a time, and this
// adds the parts up.

import { countOf, countText, GantryError, listText, parseJson, sumBy } from '../../common/index.ts';
import {
  type BrokerJobs,
  type JobAction,
  type JobChange,
  type JobCounts,
  type JobList,
  type JobSelection,
  type JobsLeft,
  MAX_JOB_ERRORS,
  MAX_JOB_PAGE,
  MAX_NAMED_JOBS,
} from '../../protocol/index.ts';
import { type ExtFields, ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';

export const DEFAULT_JOB_PAGE = 50;

/** The group, and the masters to ask. One that lacks the group is passed over. */
export interface JobScope {
  readonly requests: AdminRequests;
  readonly masters: readonly string[];
  readonly group: string;
  /** The broker groups that are not running. The result names them. */
  readonly leftOut?: readonly string[];
}

/** The options of a list of jobs. */
export interface JobListOptions extends JobSelection {
  /** The number of jobs on a page, at most 1,000. The default is 50. */
  count?: number | undefined;
  /** The `next` of the page before. */
  after?: string | undefined;
}

/** The options of an action on jobs. */
export interface JobActionOptions extends JobSelection {
  /** Only counts what the action would do. */
  dryRun?: boolean | undefined;
  /** Also changes the jobs that a simple consumer has received. One that it is still working on may then run twice. */
  withHeld?: boolean | undefined;
  /** Is called every few seconds, with the number of jobs that are changed so far. */
  onProgress?: ((changed: number) => void) | undefined;
}

export async function listJobs(scope: JobScope, options: JobListOptions = {}): Promise<JobList> {
  const { after, count = DEFAULT_JOB_PAGE } = options;
  if (!Number.isInteger(count) || count < 0 || count > MAX_JOB_PAGE) {
    throw new GantryError('CONFIG_VALUE', `a page has at most ${countText(MAX_JOB_PAGE)} jobs, not ${count}`);
  }
  if (after !== undefined && !/^\d{16},/.test(after)) {
    throw new GantryError('CONFIG_VALUE', `${JSON.stringify(after)} does not name the end of a page of jobs`);
  }
  const fields = { ...selectionOf(options), after, count: count && count + 1 };
  const parts = await partsOf(scope, 'GANTRY_LIST_JOBS', fields);
  const ranked = parts.flatMap(({ jobs }) => jobs).sort((a, b) => (a.rank < b.rank ? -1 : 1));
  const jobs = ranked.slice(0, count).map(({ rank, ...job }) => job);
  return { ...countsOf(scope, parts), jobs, ...(ranked.length > count && { next: ranked[count - 1]!.rank }) };
}

/** If a broker fails, the error says how many jobs are changed already. Repeating the action changes the rest. */
export async function changeJobs(
  scope: JobScope,
  action: JobAction,
  options: JobActionOptions = {},
): Promise<JobChange> {
  const { dryRun, onProgress, withHeld = false } = options;
  if (dryRun) {
    const { jobs, next, ...counts } = await listJobs(scope, { ...selectionOf(options), count: 0 });
    const changed = counts.waiting - sumBy(counts.left, ({ count }) => count) + (withHeld ? counts.held : 0);
    return { written: false, changed, ...counts };
  }
  let changed = 0;
  const note = (part: BrokerJobs): void => {
    changed += part.changed;
    onProgress?.(changed);
  };
  try {
    const parts = await partsOf(scope, 'GANTRY_CHANGE_JOBS', { ...selectionOf(options), action, withHeld }, note);
    return { written: true, changed, ...countsOf(scope, parts) };
  } catch (error) {
    // The error keeps its class and its codes, which programs match on.
    if (changed > 0 && error instanceof GantryError) {
      error.message = `only ${countOf(changed, 'job')} were changed, so repeat this for the rest: ${error.message}`;
    }
    throw error;
  }
}

/** An empty text is most likely a variable that is not set, and must not select every job. */
function selectionOf({ error, key, msgId, state, topic }: JobSelection): JobSelection & ExtFields {
  const selection = { topic, state, msgId, key, error };
  for (const [name, value] of Object.entries(selection)) {
    if (value === '') throw new GantryError('CONFIG_VALUE', `the ${name} that selects jobs is empty`);
  }
  return selection;
}

async function partsOf(
  { group, masters, requests }: JobScope,
  request: 'GANTRY_CHANGE_JOBS' | 'GANTRY_LIST_JOBS',
  fields: ExtFields,
  note?: (part: BrokerJobs) => void,
): Promise<BrokerJobs[]> {
  const { REQUEST_CODE_NOT_SUPPORTED, SUBSCRIPTION_GROUP_NOT_EXIST } = ResponseCode;
  const more = { what: `the jobs of ${group}`, allowed: [REQUEST_CODE_NOT_SUPPORTED, SUBSCRIPTION_GROUP_NOT_EXIST] };
  const parts: BrokerJobs[] = [];
  for (const address of masters) {
    let resume: string | undefined;
    do {
      const { body, code } = await requests.ask(address, request, { ...fields, group, resume }, more);
      if (code === SUBSCRIPTION_GROUP_NOT_EXIST) break;
      if (code === REQUEST_CODE_NOT_SUPPORTED) {
        throw new GantryError('RESPONSE', `${address} runs RocketMQ or an older Gantry, which cannot find single jobs`);
      }
      const part = parseJson(body) as unknown as BrokerJobs;
      parts.push(part);
      note?.(part);
      resume = part.resume;
    } while (resume !== undefined);
  }
  if (parts.length === 0) throw new GantryError('RESPONSE', `there is no group ${group}`);
  return parts;
}

/** @throws GantryError RESPONSE if the group only pulls. */
function countsOf({ group, leftOut = [] }: JobScope, parts: readonly BrokerJobs[]): JobCounts {
  const sum = (name: 'held' | 'ready' | 'running' | 'waiting'): number => sumBy(parts, (part) => part[name]);
  const counts = { running: sum('running'), held: sum('held'), waiting: sum('waiting'), ready: sum('ready') };
  const pulled = [...new Set(parts.flatMap((part) => part.pulled))];
  const notes = pulled.length === 0 ? [] : [whyNotForPulls(group, pulled)];
  const hasJobs = parts.some(({ pops }) => pops) || counts.running + counts.waiting > 0;
  if (notes.length > 0 && !hasJobs) throw new GantryError('RESPONSE', notes[0]!);
  for (const name of leftOut) notes.push(`${name} is not running, so its jobs are left out`);

  const byError = new Map<string | undefined, number>();
  for (const { count, error } of parts.flatMap((part) => part.errors))
    byError.set(error, count + (byError.get(error) ?? 0));
  const errors = Array.from(byError, ([error, count]) => ({ ...(error !== undefined && { error }), count }));
  const left = new Map<string, JobsLeft>();
  for (const { count, isDue, msgIds, reason } of parts.flatMap((part) => part.left)) {
    const before = left.get(reason) ?? { count: 0, msgIds: [] };
    left.set(reason, {
      reason,
      isDue,
      count: before.count + count,
      msgIds: [...before.msgIds, ...msgIds].slice(0, MAX_NAMED_JOBS),
    });
  }
  errors.sort((a, b) => b.count - a.count);
  return { ...counts, errors: errors.slice(0, MAX_JOB_ERRORS), left: [...left.values()], notes };
}

function whyNotForPulls(group: string, topics: readonly string[]): string {
  return (
    `${group} pulls ${listText(topics)}, so the broker does not know its single jobs there, and their retries come at ` +
    'their time. "gantry lag" counts those, "gantry trace" finds one, and "gantry dead-letters move" ends one that blocks ' +
    'a queue. To control single jobs, consume with a Worker or another consumer that pops'
  );
}

/** Returns the sentences that say what an action has left alone. `heldOption` is the caller's name for `withHeld`. */
export function jobRemarks(change: JobCounts, heldOption: string | undefined): string[] {
  const { held, left, ready } = change;
  const running = change.running - held;
  const remarks = left.map(({ count, msgIds, reason }) => {
    const more = count > msgIds.length ? ' and others' : '';
    const ids = msgIds.length === 0 ? '' : ` Their ids: ${msgIds.join(', ')}${more}.`;
    return `Unchanged: ${countOf(count, 'job')}, because ${reason}.${ids}`;
  });
  if (running > 0) remarks.push(`Unchanged: ${countOf(running, 'running job')}.`);
  if (held > 0 && heldOption !== undefined) {
    remarks.push(
      `Unchanged: ${countOf(held, 'job')} that a simple consumer has received. It can't report a failure, so they count as running. ${heldOption} changes them too.`,
    );
  }
  if (ready > 0) remarks.push(readyRemark(ready));
  return remarks;
}

export function readyRemark(ready: number): string {
  const count = ready === 1 ? '1 retry' : `${countText(ready)} retries`;
  return `Not included: ${count} that the next consumer gets at once. "gantry reset --drop-retries" skips those too.`;
}
