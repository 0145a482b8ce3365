// The sub-commands that take the options of RocketMQ's tool and print its layout, because scripts read their output.
// Unlike that tool, they report a failure by their exit code.

import { print, usage } from '../../../server/terminal/index.ts';
import { answerTime } from '../../commands/frame.ts';
import { CommandLine, type OptionRules } from './command-line.ts';
import { printLine } from './java-text.ts';
import type { SubCommand } from './sub-command.ts';

export const EXACT_SUB_COMMANDS: Readonly<Record<string, () => Promise<SubCommand>>> = {
  clusterList: async () => (await import('./cluster-list.ts')).clusterList,
  consumerProgress: async () => (await import('./consumer-progress.ts')).consumerProgress,
  getBrokerConfig: async () => (await import('./get-config.ts')).getBrokerConfig,
  getConsumerConfig: async () => (await import('./groups.ts')).getConsumerConfig,
  getNamesrvConfig: async () => (await import('./get-config.ts')).getNamesrvConfig,
  resetOffsetByTime: async () => (await import('./reset-offset-by-time.ts')).resetOffsetByTime,
  topicList: async () => (await import('./topic-list.ts')).topicList,
  topicRoute: async () => (await import('./topic-route.ts')).topicRoute,
  updateSubGroup: async () => (await import('./groups.ts')).updateSubGroup,
  updateTopic: async () => (await import('./update-topic.ts')).updateTopic,
};

const COMMON_OPTIONS: OptionRules = {
  namesrvAddr: { letter: 'n', text: 'name servers: host:port;host:port (default: NAMESRV_ADDR, or 127.0.0.1:9876)' },
  timeout: { text: "Gantry's own: wait this long for each connection and answer, as in 30s" },
  help: { letter: 'h', kind: 'switch', text: 'print this help' },
};

export async function runExact(name: string, words: readonly string[]): Promise<void> {
  const { chosenBy, description, options, run } = await EXACT_SUB_COMMANDS[name]!();
  const rules = { ...options, ...COMMON_OPTIONS };
  const line = new CommandLine(rules, words);
  if (line.has('help')) return printHelp(name, description, rules);
  line.checkRequired();
  const choice: Record<string, string> = {};
  for (const [field, option] of Object.entries({ namesrvAddr: 'namesrvAddr', ...chosenBy })) {
    const value = line.text(option);
    // An empty shell variable must not turn a change of one broker or cluster into a change of all.
    if (value === '' && field !== 'namesrvAddr') usage(`${line.flag(option)} needs a value; see --help`);
    if (value) choice[field] = value;
  }
  const answerMs = line.parsed('timeout', answerTime);
  const { Cluster } = await import('../../cluster.ts');
  await Cluster.use({ ...choice, ...(answerMs !== undefined && { answerMs }) }, (cluster) => run(cluster, line));
}

function printHelp(name: string, description: string, rules: OptionRules): void {
  print(`usage: mqadmin ${name} [options]\n${description}\n`);
  for (const [long, { kind, letter, text }] of Object.entries(rules)) {
    const flags = `${letter === undefined ? '   ' : `-${letter},`}--${long}${kind === 'switch' ? '' : ' <arg>'}`;
    printLine(' %-42s %s', flags, kind === 'required' ? `${text} (required)` : text);
  }
}
