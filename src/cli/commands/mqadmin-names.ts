// Accepts the most used sub-commands of mqadmin, with their options. Each runs the gantry command that does the same.

import type { Command } from 'commander';
import { NotFound, warn } from '../client-side.ts';
import { sayHowRead } from './store/options.ts';

/**
 * An alias is a gantry command, followed by mqadmin's options. Each option is written as `letter longName target`,
 * where the target says what becomes of its value:
 *
 *   --name   it goes to this option of the gantry command
 *   <>       it is the command's next argument, and is required
 *   []       it is the command's next argument, and is optional
 *
 * An option without a target is a switch that is ignored, with a warning.
 */
type Alias = readonly [command: string, ...options: string[]];

const BROKERS = ['b brokerAddr --broker', 'c clusterName --cluster'];
const CLUSTER = 'c cluster --cluster';
const FORCE = 'f force --is-force';
const TOPIC = 't topic <>';
const GROUP = 'g groupName <>';

const ALIASES: Readonly<Record<string, Alias>> = {
  clusterList: ['status', 'c clusterName --cluster', 'm moreStats'],
  brokerStatus: ['status', ...BROKERS],
  getBrokerConfig: ['config get', ...BROKERS],
  updateBrokerConfig: ['config set --yes', 'k key <>', 'v value <>', ...BROKERS],
  topicList: ['topics list --all', 'c clusterModel'],
  topicRoute: ['topics route', TOPIC, 'l list'],
  topicStatus: ['topics show', TOPIC, CLUSTER],
  updateTopic: [
    'topics set',
    TOPIC,
    ...BROKERS,
    'r readQueueNums --read-queues',
    'w writeQueueNums --write-queues',
    'p perm --perm',
    'o order --order',
    'a attributes --attributes',
  ],
  deleteTopic: ['topics delete', TOPIC, 'c clusterName --cluster'],
  updateSubGroup: [
    'groups set',
    GROUP,
    ...BROKERS,
    's consumeEnable --consume',
    'd consumeBroadcastEnable --broadcast',
    'o consumeMessageOrderly --orderly',
    'q retryQueueNums --retry-queues',
    'r retryMaxTimes --retries',
  ],
  deleteSubGroup: ['groups delete --offsets=false', GROUP, ...BROKERS, 'r removeOffset --offsets'],
  getConsumerConfig: ['groups show', GROUP],
  consumerConnection: ['groups show', 'g consumerGroup <>', 'b brokerAddr --broker'],
  consumerProgress: ['lag', 'g groupName []', 't topicName --topic', CLUSTER],
  statsAll: ['lag', 't topic --topic', 'a activeTopic'],
  resetOffsetByTime: [
    'reset --yes',
    'g group <>',
    TOPIC,
    's timestamp --to',
    'b broker --broker',
    'q queue --queue',
    'o offset --offset',
    FORCE,
    CLUSTER,
  ],
  skipAccumulatedMessage: ['reset --to=end --yes', 'g group <>', TOPIC, FORCE, CLUSTER],
  sendMessage: ['produce', TOPIC, 'p body <>', 'k key --keys', 'c tags --tags'],
  queryMsgById: ['find --published', TOPIC, 'i msgId <>', CLUSTER],
  queryMsgByUniqueKey: ['find --published', TOPIC, 'i msgId <>', 'a showAll', CLUSTER],
  queryMsgByKey: [
    'find --published',
    TOPIC,
    'k msgKey <>',
    'b beginTimestamp --since',
    'e endTimestamp --until',
    'm maxNum --count',
    CLUSTER,
  ],
  queryMsgByOffset: ['find', TOPIC, 'b brokerName --broker', 'i queueId --queue', 'o offset --offset'],
};

const TIME_OPTIONS = ['--to', '--until'];
const LARGEST_LONG = '9223372036854775807';
/** The latest time that our options take. */
const MAX_TIME = '999999999999999';

export const MQADMIN_NAMES: readonly string[] = Object.keys(ALIASES);

export function addMqadminNames(program: Command): void {
  for (const [name, [ours, ...texts]] of Object.entries(ALIASES)) {
    const options = [...texts, 'n namesrvAddr --namesrvAddr'].map((text) => text.split(' '));
    const alias = program.command(name, { hidden: true }).description(`mqadmin's name for "gantry ${ours}".`);
    for (const [letter, long, target] of options) {
      const flags = `-${letter}, --${long}${target === undefined ? '' : ' <value>'}`;
      if (target === '<>') alias.requiredOption(flags, 'required');
      else alias.option(flags, target === undefined ? 'ignored' : undefined);
    }
    alias.option('--json', 'print JSON').action(async (given: Record<string, string | undefined>) => {
      const words = [...ours.split(' '), ...(given['json'] ? ['--json'] : [])];
      const args: string[] = [];
      for (const [letter, long = '', target] of options) {
        const value = given[long];
        if (value === undefined) continue;
        if (target === undefined)
          warn(`-${letter} (--${long}) is ignored: ${name} prints what "gantry ${ours}" prints`);
        else if (target.startsWith('--'))
          words.push(`${target}=${TIME_OPTIONS.includes(target) ? ownTime(value) : value}`);
        else args.push(value);
      }
      await program.parseAsync([...words, '--', ...args], { from: 'user' }).catch((error: unknown) => {
        if (!(error instanceof NotFound && given['mayBeAbsent'])) throw error;
        warn(`nothing was deleted: ${error.message}`);
      });
    });
  }
}

/** Translates mqadmin's own forms of a time: the local 2026-01-31#08:15:00:000, and the largest long for "no end". */
export function ownTime(text: string): string {
  if (text === LARGEST_LONG) return MAX_TIME;
  // As in Java, a field needs no leading zeros, and the last field counts milliseconds.
  return text.replace(/^\d{4}(-\d\d?){2}#(\d\d?:){3}\d{1,3}$/, () => {
    const [year, month, day, hour, minute, second, ms] = text.split(/\D/).map((field) => field.padStart(2, '0'));
    const atMs = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}`) + Number(ms);
    if (Number.isNaN(atMs)) return text;
    sayHowRead(text, 'local time', atMs);
    return String(atMs);
  });
}
