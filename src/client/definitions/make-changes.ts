// Sends the changes of definitions to their brokers, so that many changes share each sync.

import { overlapping } from '../../common/index.ts';
import { type AdminRequests, applyGroup, applyTopic, changesInFlight, saveAccounts, saveQuota } from '../index.ts';
import { asAccountChange, asGroupChange, asTopicChange, type Change } from './change.ts';

export interface ChangeListener {
  made?(change: Change): void;
  /** If this returns, the other changes are still made, except for the later users of the same broker. */
  failed?(change: Change, error: unknown): void;
}

/**
 * Neighbouring changes of one kind overlap, and those of the next kind begin when they have ended.
 * @throws what `failed` throws, or else GantryError if a broker refuses or does not answer. No request is under way then.
 */
export async function makeChanges(
  requests: AdminRequests,
  changes: readonly Change[],
  listener: ChangeListener = {},
): Promise<void> {
  for (const run of runsOfOneKind(changes)) {
    const byBroker = [...Map.groupBy(run, ({ broker }) => broker.address).values()];
    const make = run[0]!.kind === 'users' ? makeUsers : makeEach;
    await overlapping(byBroker, byBroker.length, (own) => make(requests, own, listener));
  }
}

function runsOfOneKind(changes: readonly Change[]): Change[][] {
  const runs: Change[][] = [];
  for (const change of changes) {
    const run = runs.at(-1);
    if (run?.[0]?.kind === change.kind) run.push(change);
    else runs.push([change]);
  }
  return runs;
}

/** A broker saves users on its event loop, so overlapping requests would share no sync. */
async function makeUsers(requests: AdminRequests, changes: readonly Change[], listener: ChangeListener): Promise<void> {
  let made = 0;
  const saved = (): void => {
    const change = changes[made++]!;
    listener.made?.(change);
  };
  await saveAccounts(requests, changes[0]!.broker.address, changes.map(asAccountChange), saved).catch((error) =>
    fail(changes[made]!, error, listener),
  );
}

function makeEach(requests: AdminRequests, changes: readonly Change[], listener: ChangeListener): Promise<void> {
  const width = changesInFlight(changes[0]!.broker.product);
  return overlapping(changes, width, (change) => makeOne(requests, change, listener));
}

async function makeOne(requests: AdminRequests, change: Change, listener: ChangeListener): Promise<void> {
  const { broker, fields, kind, name } = change;
  try {
    if (kind === 'topics') await applyTopic(requests, asTopicChange(change));
    else if (kind === 'groups') await applyGroup(requests, asGroupChange(change));
    else await saveQuota(requests, broker.address, name, fields);
  } catch (error) {
    return fail(change, error, listener);
  }
  listener.made?.(change);
}

function fail(change: Change, error: unknown, { failed }: ChangeListener): void {
  if (failed === undefined) throw error;
  failed(change, error);
}
