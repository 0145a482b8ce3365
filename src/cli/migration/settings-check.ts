// Judges the configuration file of a Java broker for `gantry migrate --check`. The verdicts come from the tables of
// settings, through the same code that a start uses.

import { securityPolicy } from '../../auth/index.ts';
import { BROKER_TABLES, Settings, type Verdict } from '../../common/config/index.ts';
import { GantryError, silentLogger, systemClock } from '../../common/index.ts';
import { nodeFileSystem } from '../../io/index.ts';
import { clientOptionsOf } from '../../remoting/index.ts';
import { JVM_VARIABLES } from '../../server/jvm-options.ts';
import { checkRocksDb } from '../../server/preflight.ts';
import { brokerSettings } from '../../server/server-settings.ts';
import { readSettingsFile } from '../../server/settings-file.ts';
import type { Remark } from '../findings.ts';

export interface SettingsCheck {
  /** Missing if the file can't be used at all. */
  readonly settings?: Settings;
  readonly verdicts: readonly Verdict[];
  readonly findings: readonly Remark[];
}

/**
 * A start also makes these checks, which read several settings together or the files that they name. None of them
 * changes anything.
 */
const START_CHECKS: ReadonlyArray<(settings: Settings) => unknown> = [
  (settings) => securityPolicy(settings, { fs: nodeFileSystem, clock: systemClock, logger: silentLogger }),
  clientOptionsOf,
  checkRocksDb,
];

/** The store works differently from RocketMQ's in these ways, which no verdict on a setting would reveal. */
const STORAGE_DIFFERENCES = [
  'Unlike RocketMQ, Gantry maps no files into memory by default (gantrySegments). It reads and writes the same files with system calls.',
  'Concurrent dispatch (enableBuildConsumeQueueConcurrently) applies only during startup. A running broker always dispatches on its main thread.',
];

const REPLICATION_ADDRESS =
  "brokerIP2 is not set, so Gantry advertises brokerIP1 for replication, whereas RocketMQ advertises the machine's own " +
  "address. A Gantry slave that cannot replicate from brokerIP1 tries the master's own address, but a Java slave does " +
  'not. While the group has a Java member, set brokerIP2, or make haListenPort reachable at brokerIP1.';

export function checkSettings({ configFile }: { configFile?: string }): SettingsCheck {
  const findings: Remark[] = [];
  const add = (severity: Remark['severity'], text: string): void => {
    const advice = '"gantry config explain KEY" says what Gantry does with a setting.';
    findings.push({ id: 'setting', severity, text, advice });
  };
  const attempt = <T>(step: () => T): T | undefined => {
    try {
      return step();
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      add('error', error.message);
      return undefined;
    }
  };

  const verdicts =
    configFile === undefined ? [] : (attempt(() => Settings.judge(BROKER_TABLES, readSettingsFile(configFile))) ?? []);
  for (const { key, line, verdict, reason } of verdicts) {
    if (verdict === 'refused') add('error', reason!);
    if (verdict === 'missing') add('warning', `${key} (${configFile} line ${line}) has no effect yet. ${reason}`);
  }
  if (findings.some(({ severity }) => severity === 'error')) return { verdicts, findings };
  const jvm = Object.fromEntries(JVM_VARIABLES.map((name) => [name, process.env[name]]));
  const settings = attempt(() => brokerSettings({ ...(configFile && { configFile }), logLevel: 'warn' }, jvm));
  if (settings === undefined) return { verdicts, findings };
  for (const check of START_CHECKS) attempt(() => check(settings));
  for (const warning of settings.warnings) add('note', warning);
  const otherDefaults = BROKER_TABLES.flatMap((table) => table.settings)
    .filter(({ key, rocketmq, state }) => rocketmq !== undefined && state === 'honoured' && !settings.isGiven(key))
    .map((setting) => `${setting.key}=${setting.default ?? ''} (RocketMQ: ${setting.rocketmq})`);
  if (configFile !== undefined && otherDefaults.length > 0) {
    add('note', `These defaults differ: ${otherDefaults.join(', ')}`);
  }
  if (settings.text('brokerIP1') && !settings.text('brokerIP2')) add('note', REPLICATION_ADDRESS);
  for (const difference of STORAGE_DIFFERENCES) add('note', difference);
  return { settings, verdicts, findings };
}
