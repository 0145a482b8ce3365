// Checks what a program passes to select jobs.

import { checkArgument, checkFields, GantryError, is, type Rules } from '../../common/index.ts';
import { JOB_STATES, type JobSelection, NAMING_FIELDS, type WithAnyState } from '../../protocol/index.ts';
import type { AnyActionOptions, AnyListOptions } from '../operations/jobs.ts';

const SELECTION: Rules<WithAnyState<JobSelection>> = {
  topic: is.text,
  state: is.oneOf(...JOB_STATES),
  msgId: is.text,
  msgIds: is.listOf(is.text),
  key: is.text,
  keys: is.listOf(is.text),
  shardingKey: is.text,
  shardingKeys: is.listOf(is.text),
  error: is.text,
  kind: is.text,
};
const LIST_RULES: Rules<AnyListOptions> = { ...SELECTION, count: is.whole(0), after: is.text };
const ACTION_RULES: Rules<AnyActionOptions> = {
  ...SELECTION,
  dryRun: is.boolean,
  withHeld: is.boolean,
  limit: is.whole(1),
  onProgress: is.function,
};

export function checkJobList(group: string, given: AnyListOptions): AnyListOptions {
  return checked(group, given, LIST_RULES);
}

export function checkJobAction(group: string, given: AnyActionOptions): AnyActionOptions {
  return checked(group, given, ACTION_RULES);
}

/** Returns the checked options with the state `dead`. Another state is refused, because it would be ignored. */
export function ofDeadJobs<Options extends WithAnyState<JobSelection>>(checked: Options): Options {
  if (checked.state !== undefined && checked.state !== 'dead') {
    throw new GantryError('CONFIG_VALUE', `a dead letter can't have the state ${checked.state}; leave the state out`);
  }
  return { ...checked, state: 'dead' };
}

/** Elsewhere an unknown field gives a warning. Here it is refused, because ignoring it would select more jobs. */
function checked<T extends object>(group: string, given: T, rules: Rules<T>): T {
  checkArgument('group', group, is.text);
  const what = 'the selection of jobs';
  const warn = (text: string): never => {
    throw new GantryError(
      'CONFIG_VALUE',
      text.replace(' is ignored', ' is refused').replace(/, and is taken as .*$/, ''),
    );
  };
  const fields = checkFields(given, rules, { what, warn });
  // A value that is missing by mistake, as in `{ msgId: job.id }`, must not select every job either.
  const missing = NAMING_FIELDS.find((name) => name in given && !(name in fields));
  if (missing !== undefined) throw new GantryError('CONFIG_VALUE', `${missing} in ${what} has no value; leave it out`);
  return fields;
}
