// Lists and changes the jobs of a group on all masters, as `gantry jobs` does.
//
// A running job is not changed, with one exception. In an ordered group, "Dead-letter" in the row of a running job
// removes that job, so that the broker delivers the message behind it. A Worker never runs two messages of one key or
// queue at once, so if its handler hangs and ignores the abort signal, restart that Worker too.
//
// An action is refused while a broker group has no master, unless that group was shut down gracefully. The page shows
// no list of jobs if the consumer group pulls, or while a new master is still rebuilding its list of unfinished jobs.
// If a master runs Java, the page has no filters or actions, and each queue on a Gantry broker lists at most ten
// running and ten waiting jobs.

import {
  changeJobs,
  HIDDEN_TOPICS_NOTE,
  HiddenTopicsError,
  type JobScope,
  listJobs,
  previewJobs,
  type ToolActionOptions,
} from '../../../client/index.ts';
import { GantryError } from '../../../common/index.ts';
import {
  JOB_ACTIONS,
  JOB_STATES,
  type JobChange,
  type JobSelection,
  NAMING_FIELDS,
  type WithAnyState,
} from '../../../protocol/index.ts';
import type { JobPage, Previewed } from '../api.ts';
import { mastersOf, named } from './brokers.ts';
import type { SiteCall } from './call.ts';
import { logChange } from './changes.ts';
import { chosenIn } from './dead-letters.ts';
import { refuse } from './failures.ts';
import { type Input, Refusal } from './input.ts';
import { STOPPED } from './roster.ts';

/** The list is short, because the group's queues follow below it. */
const PAGE_JOBS = 20;
const SELECTION_FIELDS = ['topic', 'state', 'msgId', 'key', 'shardingKey', 'error', 'kind'];
/** A list that ignored such a name would show more jobs than were asked for. */
const LIKE_SELECTION = /^(topic|state|(msg|message)?[-_]?id|(sharding)?[-_]?key|error|kind)s?$/i;
/** Only a JSON body can hold the lists. */
const ACTION_FIELDS = [
  'group',
  'action',
  'apply',
  'expected',
  'withHeld',
  'limit',
  ...SELECTION_FIELDS,
  'msgIds',
  'keys',
  'shardingKeys',
];
/** The page of dead letters adds these. */
const LETTER_FIELDS = ['filter', 'to', 'brokers'];

export async function jobs(call: SiteCall): Promise<JobPage> {
  const { brokers, input, topology, user } = call;
  const group = input.required('name');
  user.requireVisible('Group', group);
  // A list ignores other unknown fields, since HTTP clients add such fields to bypass caches.
  const mistaken = Object.keys(input.toJSON()).find(
    (name) => LIKE_SELECTION.test(name) && !SELECTION_FIELDS.includes(name),
  );
  if (mistaken !== undefined) refuseValue(`${mistaken} is unknown. The fields are ${SELECTION_FIELDS.join(', ')}.`);
  input.expectOnce(['name', 'after', ...SELECTION_FIELDS]);
  const selection = selectionIn(input);
  const { masters, missing } = mastersOf(topology);
  if (masters.length === 0) throw new Refusal(503, 'No master answers, and only a master knows the jobs.');
  const scope = { requests: brokers.requestsOf(user), masters, group };
  try {
    const list = await listJobs(scope, { ...selection, count: PAGE_JOBS, after: input.text('after') }, true);
    return {
      list,
      missing: named(missing),
      ...(list.notes.includes(HIDDEN_TOPICS_NOTE) && { unlisted: 'hidden-topics' }),
    };
  } catch (error) {
    if (error instanceof HiddenTopicsError) return { unlisted: 'hidden-topics', refusal: error.remark };
    const unlisted = whyUnlisted(error);
    return unlisted === undefined ? refuse(error) : { unlisted };
  }
}

/** Changes the jobs if `apply` is true, and otherwise returns a preview. */
export async function changeGroupJobs(call: SiteCall): Promise<JobChange & Previewed> {
  const { brokers, deployment, input, report, topology, user } = call;
  const group = input.required('group');
  user.requireChange('Update', 'Group', group);
  const isOfLetters = input.text('state') === 'dead';
  input.expectOnly(isOfLetters ? [...ACTION_FIELDS, ...LETTER_FIELDS] : ACTION_FIELDS);
  input.required('action');
  const action = input.oneOf('action', JOB_ACTIONS);
  const isApplied = input.flag('apply');
  const limit =
    'limit' in input.toJSON() ? input.whole('limit') || refuseValue('limit must be at least 1.') : undefined;
  const selection = { ...selectionIn(input), ...(isOfLetters && lettersIn(input)) };
  const options = { ...selection, withHeld: input.flag('withHeld'), limit, expected: input.expectations() };
  const only = input.texts('brokers');
  const groups = topology.groups.filter(({ name }) => only?.includes(name) ?? true);
  const { masters, missing } = mastersOf({ ...topology, groups });
  // As for a reset, a broker that was shut down gracefully is no obstacle, because it may have been retired.
  const away = missing.find(({ reason }) => reason !== STOPPED || masters.length === 0);
  if (away !== undefined) throw new Refusal(409, `The jobs of ${away.broker} cannot be changed: ${away.reason}.`);
  const scope: JobScope = { requests: brokers.requestsOf(user, () => report({})), masters, group };
  // The preview also shows that every master can answer, before the first of them changes anything.
  const { change: preview, expected } = await previewJobs(scope, action, options).catch(refuse);
  // A script would take a success to mean that all jobs of the group are changed.
  if (options.topic === undefined && !isOfLetters && preview.notes.includes(HIDDEN_TOPICS_NOTE)) {
    throw new Refusal(403, 'You may not see all topics of this group. Choose one.');
  }
  if (!isApplied) return { ...preview, expected };
  // The log comes first, because an action that fails may still have changed some jobs.
  logChange(deployment.logger, user, `asked to ${action} jobs of ${group}`);
  const onProgress = (changed: number): void => void report({ changed });
  return changeJobs(scope, action, { ...options, expected: options.expected ?? expected, onProgress }).catch(refuse);
}

function lettersIn(input: Input): Pick<ToolActionOptions, 'kind' | 'letters'> {
  const { kind: _, ...chosen } = chosenIn(input);
  const letters = { ...chosen, toTopic: input.oneOf('to', ['group', 'topic']) === 'topic' };
  return { letters, ...(chosen.withoutError && { kind: undefined }) };
}

function selectionIn(input: Input): WithAnyState<JobSelection> {
  // Elsewhere an empty value counts as missing, but here that would select every job. The operations refuse it. Many
  // serializers write an unset field as null, so null does count as missing if the request names an id, key or error.
  const fields = input.toJSON();
  const namesJobs = NAMING_FIELDS.some((name) => fields[name]);
  const text = (name: string): string | undefined =>
    fields[name] === '' || (fields[name] === null && !namesJobs) ? '' : input.text(name);
  const state = JOB_STATES.find((one) => one === text('state'));
  if (state !== text('state')) refuseValue('state must be running, waiting or dead.');
  const names = { msgId: text('msgId'), msgIds: input.texts('msgIds'), key: text('key'), keys: input.texts('keys') };
  const shardingKeys = { shardingKey: text('shardingKey'), shardingKeys: input.texts('shardingKeys') };
  return { topic: text('topic'), state, ...names, ...shardingKeys, error: text('error'), kind: text('kind') };
}

function refuseValue(text: string): never {
  throw new Refusal(400, text);
}

/** The page has sentences of its own for these cases, in both languages. */
function whyUnlisted(error: unknown): JobPage['unlisted'] {
  if (!(error instanceof GantryError) || error.code !== 'RESPONSE') return undefined;
  if (error.detail === 'jobs-uncounted') return 'uncounted';
  if (error.detail === 'jobs-unsupported') return 'unsupported';
  return error.detail === 'group-pulls' ? 'pulls' : undefined;
}
