// Each of these keeps one kind of primary state from a copy, or breaks a rule by which it gets there.
// `npm run mutations -- --only "primary state"` shows that the simulation of real brokers notices.

import type { Mutation } from '../mutation-list.ts';
import type { Mode } from './set-up.ts';

const ANOTHER_LEADS = 'another member leads';
const STATE = 'broker/cluster/replication/state';

function fault(name: string, file: string, find: string, replace: string, mode?: Mode): Mutation {
  const histories = mode === undefined ? '--brokers' : (`--brokers --mode ${mode}` as const);
  return { name: `primary state: ${name}`, histories, changes: [{ file: `${STATE}/${file}.js`, find, replace }] };
}

/** A master that copies back from its slave gets an empty table of this kind. */
function erasedByCopyBack(title: string, kind: string, ...draws: string[]): Mutation {
  const find = 'for (const failure of (await state[step]';
  const erase = `for (const [{ name }, part] of pass.parts) if (name === '${kind}') part.entries = Object.create(null);`;
  return { ...fault(`a copy back erases ${title}`, 'copy-back', find, `${erase} ${find}`, 'pair'), draws };
}

/** The kind is saved and backed up, but no replica adopts it. */
function notCopied(title: string, kind: string, ...draws: string[]): Mutation {
  const find = 'this.kinds = kinds;';
  const replace = `${find} for (const kind of kinds) if (kind.name === '${kind}') kind.adopt = () => {};`;
  return { ...fault(`${title} are not copied`, 'registry', find, replace), draws };
}

export const STATE_MUTATIONS: readonly Mutation[] = [
  notCopied('the ends of queues', 'queueEnds'),
  notCopied('compacted topics', 'compacted', 'compacted', 'days pass', ANOTHER_LEADS),
  notCopied('deletions', 'deletions'),
  notCopied('pending resets', 'resets'),
  notCopied('users and ACLs', 'accounts', 'tables', 'hasUsers', ANOTHER_LEADS),
  notCopied('live settings', 'settings', 'tables', ANOTHER_LEADS),
  notCopied('limits of cold reads', 'coldLimits', 'tables', ANOTHER_LEADS),
  notCopied('quotas', 'quotas', 'quotas', ANOTHER_LEADS),
  notCopied('the files of a Java tier', 'javaTier', 'hasTier', ANOTHER_LEADS),
  {
    ...fault(
      "a backup lacks the list of a Java tier's files",
      'java-tier-kind',
      "'config/tieredStoreMetadata.json'",
      "'none'",
    ),
    draws: ['restored from the bucket', 'hasTier'],
  },
  erasedByCopyBack('request modes', 'requestModes', 'tables'),
  erasedByCopyBack('ordered pops', 'orderedPops', 'ordered pops'),
  fault('a new master does not replay the journal', 'journal', 'if (from >= end)', 'if (true)'),
  {
    ...fault(
      "a returning master does not take its acting slave's progress",
      '../role/member-group',
      '(await state.takeProgress(address))',
      'true',
      'pair',
    ),
    draws: ['acts as master'],
  },
  notCopied('drains', 'drain', 'a drain begins'),
  notCopied("operators' rollbacks", 'rollbacks', 'deliveries', ANOTHER_LEADS),
  {
    name: 'primary state: a new slave links every copy of a long timer',
    test: 'broker/produce/timer/timer-recovery.test.js',
    changes: [{ file: 'broker/produce/timer/timer-queue.js', find: '(known || this.#isRecovering)', replace: 'false' }],
  },
];
