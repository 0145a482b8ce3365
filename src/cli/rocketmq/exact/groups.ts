// The sub-commands that write and read the settings of a consumer group.

import { applyGroup, planGroup, type Stored, servingBrokers } from '../../../client/index.ts';
import { safeText } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import type { CommandLine } from './command-line.ts';
import { GROUP_DEFAULTS, groupTexts, parseRetryPolicy } from './group-config.ts';
import { entriesText, inHashOrder, printLine } from './java-text.ts';
import {
  attributeChanges,
  attributeMap,
  registeredBrokers,
  type SubCommand,
  TARGET_CHOICE,
  TARGET_OPTIONS,
  targetScope,
  warnOfDefaults,
  withoutUndefined,
} from './sub-command.ts';

/** As `gantry groups set --orderly`, `-o` also takes these. RocketMQ would read them as false. */
const ORDER_KINDS = ['key', 'queue'] as const;
const GROUP_OPTION = { letter: 'g', kind: 'required', text: 'the consumer group' } as const;

export const updateSubGroup: SubCommand = {
  description: 'Create a consumer group, or replace its settings. Those that are not named get their defaults.',
  options: {
    groupName: GROUP_OPTION,
    ...TARGET_OPTIONS,
    consumeEnable: { letter: 's', text: 'false suspends the group' },
    consumeFromMinEnable: { letter: 'm', text: 'true or false (default: false)' },
    consumeBroadcastEnable: { letter: 'd', text: 'whether its clients may broadcast (default: false)' },
    consumeMessageOrderly: { letter: 'o', text: 'whether its pops keep the order (default: false)' },
    retryQueueNums: { letter: 'q', text: 'queues of its retry topic (default: 1)' },
    retryMaxTimes: { letter: 'r', text: 'retries before a message becomes a dead letter (default: 16)' },
    groupRetryPolicy: { letter: 'p', text: 'the pauses before retries, as JSON' },
    brokerId: { letter: 'i', text: 'the id of the broker to read from (default: 0)' },
    whichBrokerWhenConsumeSlowly: { letter: 'w', text: 'the id of the broker for old messages (default: 1)' },
    notifyConsumerIdsChanged: { letter: 'a', text: 'whether members hear of those who come and go (default: true)' },
    attributes: { text: 'changes of attributes, as in +name=value,-name' },
  },
  chosenBy: TARGET_CHOICE,
  async run(cluster, line) {
    const groupName = line.text('groupName')!;
    const order = ORDER_KINDS.find((kind) => kind === line.text('consumeMessageOrderly'));
    const named = namedFields(line, order !== undefined);
    const fields = { ...GROUP_DEFAULTS, ...named };
    const attributes = attributeChanges(line.text('attributes'));
    const desired = { fields, attributes, order, isWhole: true, orderOption: '-o true' };
    const plan = await planGroup(await targetScope(cluster), groupName, desired);
    const unnamed = Object.entries(GROUP_DEFAULTS).filter(([name]) => !(name in named));
    warnOfDefaults(`the group ${groupName}`, plan.changes, unnamed);
    for (const risk of plan.risks) warn(risk);
    for (const change of inHashOrder(plan.changes, ({ address }) => address)) {
      await applyGroup(cluster, change);
      printLine('create subscription group to %s success.', change.address);
    }
    const texts = groupTexts({ ...fields, groupName, attributes: Object.fromEntries(attributeMap(attributes)) });
    // As in RocketMQ, this line has no end.
    process.stdout.write(safeText(`SubscriptionGroupConfig${entriesText(texts)}`));
  },
};

function namedFields(line: CommandLine, hasOrderKind: boolean): Stored {
  const policy = line.text('groupRetryPolicy');
  return withoutUndefined({
    consumeEnable: line.boolean('consumeEnable'),
    consumeFromMinEnable: line.boolean('consumeFromMinEnable'),
    consumeBroadcastEnable: line.boolean('consumeBroadcastEnable'),
    consumeMessageOrderly: hasOrderKind || line.boolean('consumeMessageOrderly'),
    retryQueueNums: line.integer('retryQueueNums'),
    retryMaxTimes: line.integer('retryMaxTimes'),
    groupRetryPolicy: policy ? parseRetryPolicy(policy) : undefined,
    brokerId: line.integer('brokerId'),
    whichBrokerWhenConsumeSlowly: line.integer('whichBrokerWhenConsumeSlowly'),
    notifyConsumerIdsChangedEnable: line.boolean('notifyConsumerIdsChanged'),
  });
}

export const getConsumerConfig: SubCommand = {
  description: 'Print the settings of a consumer group on each broker.',
  options: { groupName: GROUP_OPTION },
  async run(cluster, line) {
    const groupName = line.text('groupName')!;
    const brokers = inHashOrder(servingBrokers(await registeredBrokers(cluster)), ({ brokerName }) => brokerName);
    const found = await Promise.all(
      brokers.map(async (broker) => ({ broker, group: (await cluster.groups(broker.address)).get(groupName) })),
    );
    if (found.every(({ group }) => group === undefined)) warn('there is no such group');
    const rule = '='.repeat(29);
    for (const { broker, group } of found) {
      if (group === undefined) continue;
      printLine(`${rule}%s:%s${rule}`, broker.cluster, broker.brokerName);
      for (const [name, text = ''] of groupTexts(group)) printLine('%-40s=  %s', name, text);
    }
  },
};
