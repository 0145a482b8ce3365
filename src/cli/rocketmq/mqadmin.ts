// `gantry mqadmin` runs the sub-commands of commands/mqadmin-names.ts, with the TLS options and the credentials that
// RocketMQ's tool would use. For the other sub-commands it names Gantry's own. With GANTRY_MQADMIN=rocketmq, which the
// image's script sets, those in exact/ take the place of their aliases.

import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { parse } from 'yaml';
import { tlsOf } from '../../auth/index.ts';
import { attempt, BUILD, systemClock } from '../../common/index.ts';
import { nodeFileSystem } from '../../io/index.ts';
import { namesrvSettings } from '../../server/server-settings.ts';
import { CommandFailure, print, safeText, usage } from '../../server/terminal/index.ts';
import { quietLogger } from '../client-side.ts';
import { MQADMIN_NAMES } from '../commands/mqadmin-names.ts';
import { EXACT_SUB_COMMANDS, runExact } from './exact/sub-commands.ts';

/** Gantry's commands, each with the sub-commands whose work it does under other options. */
export const COUNTERPARTS: Readonly<Record<string, string>> = {
  acl: 'createAcl updateAcl deleteAcl getAcl listAcl',
  bench: 'checkMsgSendRT clusterRT sendMsgStatus',
  'config get': 'getNamesrvConfig getControllerConfig exportConfigs',
  'config set': 'updateNamesrvConfig updateControllerConfig',
  consume: 'consumeMessage printMsg printMsgByQueue',
  controllers: 'getControllerMetaData',
  'definitions apply': 'updateTopicList updateSubGroupList',
  'definitions export': 'exportMetadata exportMetadataInRocksDB',
  'groups mode': 'setConsumeMode',
  'groups show': 'consumerStatus',
  kv: 'updateKvConfig deleteKvConfig updateOrderConf',
  lag: 'brokerConsumeStats',
  'maintain check-queues': 'checkRocksdbCqWriteProgress',
  'maintain expire-log': 'deleteExpiredCommitLog',
  'maintain expire-queues': 'cleanExpiredCQ',
  'maintain export-pops': 'exportPopRecord',
  'maintain export-tables': 'rocksDBConfigToJson',
  'maintain timer-engine': 'switchTimerEngine',
  replicas: 'getSyncStateSet',
  'replicas delete': 'cleanBrokerMetadata',
  'replicas elect': 'electMaster',
  'replicas epochs': 'getBrokerEpoch',
  'replicas progress': 'haStatus',
  stats: 'exportMetrics',
  'store compaction': 'dumpCompactionLog',
  top: 'startMonitoring',
  'topics route': 'topicClusterList',
  'topics set': 'updateTopicPerm',
  'topics static': 'updateStaticTopic remappingStaticTopic',
  trace: 'queryMsgTraceById',
  users: 'createUser updateUser deleteUser getUser listUser',
  'users copy': 'copyUser copyAcl',
  'writes resume': 'addWritePerm',
  'writes stop': 'wipeWritePerm',
};

/** RocketMQ's tool exits with 0 even after a failure, so scripts look for a line about the creation of these. */
const CREATED: Readonly<Record<string, string>> = { updateTopic: 'topic', updateSubGroup: 'subscription group' };

/** With RocketMQ's tool these succeed even if there is nothing to delete, and set-up scripts rely on that. */
const DELETIONS = ['deleteTopic', 'deleteSubGroup'];

/** Returns the arguments to run. `toolsFile` is RocketMQ's tools.yml. */
export function prepareMqadmin(program: Command, args: readonly string[], toolsFile?: string): string[] {
  const wantsHelp = ['help', '-h', '--help'].includes(args[0] ?? 'help');
  const [word, ...rest] = wantsHelp ? args.slice(1) : args;
  // RocketMQ's tool has no --json, so a caller that gives it expects Gantry's output.
  const exact = wantsRocketMq() && !rest.includes('--json') ? Object.keys(EXACT_SUB_COMMANDS) : [];
  const names = [...new Set([...MQADMIN_NAMES, ...exact])];
  if (word === undefined) {
    print(`This is Gantry ${BUILD.version}. Of mqadmin's sub-commands it takes:\n  ${names.join('\n  ')}\n`);
    return ['--help'];
  }
  const name = subCommand(word, names);
  if (!wantsHelp) {
    useTlsOptions();
    if (toolsFile !== undefined) useCredentials(toolsFile);
  }
  const words = wantsHelp ? ['--help'] : rest;
  if (exact.includes(name)) {
    program.command('mqadmin').action(() => runExact(name, words));
    return ['mqadmin'];
  }
  if (exact.length > 0 && DELETIONS.includes(name)) {
    program.hook('preAction', (_program, command) => void command.setOptionValue('mayBeAbsent', true));
  }
  program.hook('postAction', (_program, command) => {
    const { brokerAddr, clusterName, json } = command.opts();
    const created = CREATED[command.name()];
    if (created && !json) {
      print(safeText(`create ${created} to ${brokerAddr ?? clusterName ?? 'all brokers'} success.`));
    }
  });
  return [name, ...words];
}

function wantsRocketMq(): boolean {
  const value = process.env['GANTRY_MQADMIN'] || 'gantry';
  if (value !== 'gantry' && value !== 'rocketmq') usage('GANTRY_MQADMIN must be rocketmq or gantry');
  return value === 'rocketmq';
}

/** As in RocketMQ, the case of the name does not matter. */
function subCommand(word: string, names: readonly string[]): string {
  const isMeant = (name: string): boolean => name.toLowerCase() === word.toLowerCase();
  const name = names.find(isMeant);
  if (name !== undefined) return name;
  const [ours] = Object.entries(COUNTERPARTS).find(([, theirs]) => theirs.split(' ').some(isMeant)) ?? [];
  const advice = ours === undefined ? 'see "gantry --help"' : `use "gantry ${ours}"`;
  return usage(`Gantry's mqadmin has no ${safeText(word)}: ${advice}, or run RocketMQ's own mqadmin against Gantry`);
}

/** The tool connects as a server with the same options would. */
function useTlsOptions(): void {
  const { env } = process;
  if (env['GANTRY_TLS'] || env['GANTRY_TLS_CA'] || env['GANTRY_TLS_CERT']) return;
  const deps = { clock: systemClock, fs: nodeFileSystem, logger: quietLogger };
  const { authServer, client, outgoing } = tlsOf(namesrvSettings({ asRocketMq: true }), deps).config;
  if (!outgoing) return;
  env['GANTRY_TLS'] = authServer ? 'true' : 'insecure';
  env['GANTRY_TLS_CA'] = client?.trustCertPath ?? '';
  env['GANTRY_TLS_CERT'] = client?.certPath ?? '';
  env['GANTRY_TLS_KEY'] = client?.keyPath ?? '';
}

function useCredentials(path: string): void {
  if (process.env['ROCKETMQ_ACCESS_KEY']) return;
  // The parser's own error would quote the secret.
  const content = attempt(() => parse(readFileSync(path, 'utf8'), { schema: 'failsafe', logLevel: 'error' }) ?? {});
  if (content === undefined) throw new CommandFailure(`${path} cannot be read as YAML`);
  if (!content.accessKey || !content.secretKey) return;
  process.env['ROCKETMQ_ACCESS_KEY'] = content.accessKey;
  process.env['ROCKETMQ_SECRET_KEY'] = content.secretKey;
}
