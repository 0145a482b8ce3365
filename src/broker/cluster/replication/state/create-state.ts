// Declares all primary state of a broker. To add a kind, add it here, and its files to src/store/tables/store-files.ts.

import type { AccessControl, AccountStore } from '../../../../auth/index.ts';
import { type Clock, isSlaveRole, toJson } from '../../../../common/index.ts';
import type { Request } from '../../../../remoting/index.ts';
import { isConfirmedByOthers } from '../../../../store/index.ts';
import type { ConfigDependencies } from '../../../base/config-manager.ts';
import { EntryTable } from '../../../base/entry-table.ts';
import type { RuntimeConfig } from '../../../base/runtime-config.ts';
import type { EventHistory } from '../../../state/history/event-history.ts';
import type { Subscriptions } from '../../../state/unconsumed/subscriptions.ts';
import { AccountKind, accountFiles } from './account-kind.ts';
import { CopyNote } from './copy-note.ts';
import { type DefinitionDependencies, definitionKinds } from './definition-kinds.ts';
import { eventKind } from './event-kind.ts';
import { JavaTierKind } from './java-tier-kind.ts';
import { keptKinds } from './kept-kinds.ts';
import type { StateKind } from './kind.ts';
import { PrimaryState, type StateDependencies } from './primary-state.ts';
import { type ProgressDependencies, progressKinds } from './progress-kinds.ts';
import { queueKinds, storeFile } from './queue-kinds.ts';
import { StateRegistry, tableKind } from './registry.ts';
import { type RemainsDependencies, removeRemains } from './remains.ts';
import { SettingKind, settingTable } from './setting-kind.ts';
import { TopicRecovery } from './topic-recovery.ts';

type Dependencies = Omit<DefinitionDependencies, 'copyAgain'> &
  ProgressDependencies &
  RemainsDependencies &
  Omit<StateDependencies, 'note' | 'recovery' | 'registry' | 'removeRemains' | 'restoreSettings' | 'maySeeSecrets'> & {
    readonly config: { readonly brokerName: string; readonly gantryBucket: string };
    readonly backup: () => { readonly note: unknown; adoptNote(json: unknown): void } | undefined;
    readonly settings: RuntimeConfig;
    readonly subscriptions: Subscriptions;
    readonly history: EventHistory;
    readonly replayed: EntryTable;
    readonly schedule: { readonly cancelled: EntryTable };
    readonly savedClients: { readonly locks: EntryTable; readonly differences: EntryTable };
    readonly transactions: { readonly outcomes: { readonly rollbacks: EntryTable } };
    /** It is undefined if the broker keeps no users. */
    readonly accounts: AccountStore | undefined;
    readonly access: Pick<AccessControl, 'enabled'> | undefined;
  };

export function createState(deps: Dependencies, files: ConfigDependencies): PrimaryState {
  const { access, accounts, peerClock, store } = deps;
  const { fs } = files;
  const { enableControllerMode, storePathEpochFile, storePathRootDir: root } = store.config;
  const note = new CopyNote(files, root);
  const table = settingTable(files, deps.settings);
  const versions = new EntryTable(files, 'gantryUserVersions.json');
  const isMaster = (): boolean => !isSlaveRole(store.config.brokerRole);
  const settings = new SettingKind({
    ...deps,
    table,
    isMaster,
    copyId: () => store.replication.standing.copyId,
    folderId() {
      const stat = fs.stat(root);
      return `${stat?.id}-${stat?.bornMs ?? 0}`;
    },
    isMember: () => !isMaster() || isConfirmedByOthers(store.config),
  });
  const backupOnly = (name: string, list: NonNullable<StateKind['files']>): StateKind => {
    return { name, title: name, needsLog: false, files: list };
  };
  const fileUsers = accounts?.fromFile?.table;
  if (accounts !== undefined) accounts.isCopy = () => !isMaster();
  const kept = keptKinds({
    ...deps,
    note,
    beginSnapshot: () => state.beginSnapshot(),
    isFollowing: () => state.isFollowing(),
  });
  const registry = new StateRegistry(peerClock, [
    // A slave gets the epochs with the log.
    backupOnly('epochs', () =>
      enableControllerMode ? [storeFile(fs, root, 'epochFileCheckpoint', storePathEpochFile)] : [],
    ),
    // The name server of `gantry start` keeps its settings in the broker's store.
    backupOnly('kvConfig', () => [{ ...storeFile(fs, root, 'gantry/kvConfig.json'), isProgress: false }]),
    new JavaTierKind(fs, root),
    backupOnly('accountFiles', () => accountFiles(fs, root)),
    ...(accounts === undefined ? [] : [new AccountKind({ ...deps, accounts, note, versions })]),
    ...(fileUsers instanceof EntryTable ? [fileUserKind(peerClock, fileUsers)] : []),
    settings,
    ...definitionKinds({ ...deps, copyAgain: () => state.copyAgain() }),
    tableKind(peerClock, 'queueLocks', 'queue locks', deps.savedClients.locks),
    tableKind(peerClock, 'subscriptions', 'differing subscriptions', deps.savedClients.differences),
    subscriptionKind(deps),
    tableKind(peerClock, 'rollbacks', 'rollbacks by operators', deps.transactions.outcomes.rollbacks),
    tableKind(peerClock, 'cancelled', 'cancelled messages', deps.schedule.cancelled),
    // A letter must not count as replayed before its copy has arrived. A rollback or a cancellation makes no copy.
    { ...tableKind(peerClock, 'replayed', 'replayed dead letters', deps.replayed), needsLog: true },
    kept.list,
    ...queueKinds({ ...deps, fs, note, beginSnapshot: () => state.beginSnapshot() }),
    kept.files,
    ...progressKinds(deps),
    eventKind(peerClock, deps.history),
    ...(deps.config.gantryBucket === '' ? [] : [backupKind(deps.backup)]),
  ]);
  const state: PrimaryState = new PrimaryState({
    ...deps,
    note,
    registry,
    recovery: new TopicRecovery({ ...deps, note }),
    removeRemains: (absent, position) => removeRemains(deps, absent, position),
    restoreSettings: () => settings.restore(),
    maySeeSecrets: ({ header }: Request) =>
      access?.enabled !== true || accounts?.get(header.get('AccessKey') ?? '')?.isSuper === true,
  });
  deps.topics.whenCreatedImplicitly((topic) => state.journalTopic(topic));
  return state;
}

/** The table has hashes of passwords. A restored store does without it, as one of RocketMQ does. */
function fileUserKind(clock: Clock, table: EntryTable): StateKind {
  return { ...tableKind(clock, 'fileUsers', 'users of plain_acl.yml', table), isSecret: true, files: () => [] };
}

function subscriptionKind({ peerClock, subscriptions }: Dependencies): StateKind {
  return {
    ...tableKind(peerClock, 'groupTopics', 'subscriptions', subscriptions),
    entries: {
      keys: () => subscriptions.keys(),
      entry: (key) => subscriptions.entry(key),
      whenChanged: (listener) => subscriptions.whenChanged((key) => listener(key, subscriptions.isRoutine)),
    },
  };
}

/** Which backup in the bucket is the group's. A restore writes that itself. */
function backupKind(backup: Dependencies['backup']): StateKind {
  return {
    name: 'backup',
    title: 'note of the backup',
    needsLog: true,
    fields: () => ({ backupNote: toJson(backup()?.note ?? null) }),
    adopt: ({ fields }) => backup()?.adoptNote(fields?.['backupNote']),
  };
}
