// Compares the settings of a group's members. Their files are not replicated, and neither is a live setting that was
// changed on RocketMQ's broker or an early Gantry. So a failover, as in an upgrade, can change a value.

import type { Finding } from '../../broker/index.ts';
import { BROKER_TABLES, MACHINE_SETTINGS, type Setting } from '../../common/config/index.ts';
import { advertised, type MemberState } from './survey.ts';

/** These decide who is let in, and which stored messages are delivered and when. A member's file is not replicated. */
const SHARED_SETTINGS = [
  'authenticationEnabled',
  'authorizationEnabled',
  'timerWheelEnable',
  'timerPrecisionMs',
  'timerRollWindowSlot',
  'recallMessageEnable',
  'messageDelayLevel',
  'reviveQueueNum',
  'enablePropertyFilter',
  'enableCompaction',
  'enableLmq',
  'enableMultiDispatch',
  'gantrySendDeduplicationEnable',
];

/** A lower value removes messages. */
const RETENTION_SETTINGS = [
  'fileReservedTime',
  'gantryKeepConsumedHours',
  'gantryBucketReservedHours',
  'gantryRetentionGraceHours',
];

/** These settings can have the same value on all members, and give up messages only where they are written. */
const GIVES_UP: Readonly<Record<string, (value: string | undefined, group: readonly MemberState[]) => boolean>> = {
  fileReservedTime: () => true,
  gantryBucketReservedHours: (_, group) => group.some(({ settings }) => settings.get('gantryBucket')),
  cleanFileForciblyEnable: (value) => value === 'true',
  transactionCheckMax: () => true,
  inSyncReplicas: (value, group) =>
    Number(value) <= 1 &&
    group.some(
      ({ settings }) => settings.get('enableControllerMode') === 'true' || settings.get('brokerRole') === 'SYNC_MASTER',
    ),
};

export function* differingSettings(present: readonly MemberState[]): Iterable<Finding> {
  const valuesOf = (setting: string, members: readonly MemberState[]): string =>
    members.map((member) => `"${member.settings.get(setting)}" on ${advertised(member)}`).join(', ');
  for (const setting of SHARED_SETTINGS) {
    // RocketMQ's broker has a finding of its own, and other defaults.
    const members = present.filter(({ report, settings }) => report !== undefined && settings.has(setting));
    if (new Set(members.map(({ settings }) => settings.get(setting))).size < 2) continue;
    const values = valuesOf(setting, members);
    yield {
      id: 'settings-differ',
      severity: 'warning',
      figures: { setting, values },
      text: `${setting} is ${values}. A failover would change how the broker behaves for clients.`,
      advice: 'Give all members the same value in their configuration files, and restart those that you have changed.',
    };
  }
  for (const row of BROKER_TABLES.flatMap(({ settings }) => settings)) {
    const { key: setting } = row;
    if (!row.live || row.secret || MACHINE_SETTINGS.includes(setting) || SHARED_SETTINGS.includes(setting)) continue;
    const members = present.filter(({ settings }) => settings.has(setting));
    const isSame = new Set(members.map(({ settings }) => plain(settings.get(setting)))).size < 2;
    const chosen = members.map((member) => {
      const value = plain(member.settings.get(setting));
      return value === plain(usualValue(row, member)) ? plain(row.default) : value;
    });
    if (isSame || new Set(chosen).size < 2) {
      yield* partlyWritten(setting, members);
      continue;
    }
    const values = valuesOf(setting, members);
    const isRetention = RETENTION_SETTINGS.includes(setting);
    yield {
      id: 'live-settings-differ',
      severity: isRetention ? 'warning' : 'note',
      figures: { setting, values },
      text: `${setting} is ${values}. ${isRetention ? 'A member with the lower value removes messages earlier.' : "The master's value is in force, so a failover changes it."}`,
      advice: `Run "gantry config set ${setting} VALUE -b ADDRESS" for the master, and for each member that still differs then.`,
    };
  }
}

function* partlyWritten(setting: string, members: readonly MemberState[]): Iterable<Finding> {
  const givingUp = members.filter(
    ({ settings, written }) => written?.has(setting) && GIVES_UP[setting]?.(settings.get(setting), members),
  );
  const others = members.filter(({ written }) => written?.has(setting) === false);
  if (givingUp.length === 0 || others.length === 0) return;
  const values = `written on ${givingUp.map(advertised).join(', ')}, but not on ${others.map(advertised).join(', ')}`;
  yield {
    id: 'live-settings-differ',
    severity: 'warning',
    figures: { setting, values },
    text: `${setting} is ${values}. It gives up messages only where it is written, so a failover changes what is kept.`,
    advice: `To keep the messages, run "gantry config unset ${setting}". To give them up on all members, run "gantry config set ${setting} VALUE".`,
  };
}

/** Returns the value that a member has if nobody has set it. That of inSyncReplicas depends on its role. */
function usualValue(row: Setting, { report, settings }: MemberState): unknown {
  if (report === undefined) return row.rocketmq ?? row.default;
  const isElected = ['enableControllerMode', 'enableDLegerCommitLog'].some((key) => settings.get(key) === 'true');
  return row.key === 'inSyncReplicas' && settings.get('brokerRole') === 'SYNC_MASTER' && !isElected ? 2 : row.default;
}

/** Java writes 1 as 1.0 if the setting is a fraction. */
function plain(value: unknown): string {
  const text = String(value ?? '').trim();
  return text !== '' && Number.isFinite(Number(text)) ? String(Number(text)) : text;
}
