// Checks what a program passes to select jobs.

import { checkArgument, checkFields, GantryError, is, type Rules } from '../../common/index.ts';
import { type JobSelection, NAMING_FIELDS } from '../../protocol/index.ts';
import type { JobActionOptions, JobListOptions } from '../operations/jobs.ts';

const SELECTION: Rules<JobSelection> = {
  topic: is.text,
  state: is.oneOf('running', 'waiting'),
  msgId: is.text,
  msgIds: is.listOf(is.text),
  key: is.text,
  keys: is.listOf(is.text),
  shardingKey: is.text,
  shardingKeys: is.listOf(is.text),
  error: is.text,
  kind: is.text,
};
const LIST_RULES: Rules<JobListOptions> = { ...SELECTION, count: is.whole(0), after: is.text };
const ACTION_RULES: Rules<JobActionOptions> = {
  ...SELECTION,
  dryRun: is.boolean,
  withHeld: is.boolean,
  limit: is.whole(1),
  onProgress: is.function,
};

export function checkJobList(group: string, given: JobListOptions): JobListOptions {
  return checked(group, given, LIST_RULES);
}

export function checkJobAction(group: string, given: JobActionOptions): JobActionOptions {
  return checked(group, given, ACTION_RULES);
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
