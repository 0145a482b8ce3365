import { type Command, Option } from 'commander';
import type { RemotingResponse } from '../../remoting/index.ts';
import { CommandFailure } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import type { ExplainOptions } from '../explain.ts';
import { type Cluster, changeEach, clusterCommand, loadOperations, onCluster, printRows } from './cluster-command.ts';
import { askAll, changeAll, printMerged } from './every-server.ts';
import { clientCommand, command } from './frame.ts';

interface ServerChoice {
  namesrv?: boolean;
  controller?: string;
}

interface ChangeOptions extends ServerChoice {
  nextStart?: boolean;
  yes?: boolean;
}

export function addConfig(program: Command): void {
  const config = command(program, 'config', 'Explain, read and change settings.');
  const getCommand = clusterCommand(config, 'get [key]', 'Print one or all settings of running brokers.', {
    notes: `SOURCE says whether a value is written or a default, since only a written setting gives up a message.
A broker of RocketMQ does not say.`,
    examples: ['gantry config get fileReservedTime', 'gantry config get --namesrv'],
  }).action(onCluster(get));
  const setCommand = clusterCommand(config, 'set <key> <value>', 'Change a setting of running masters.', {
    notes: `With -b host:port it changes that broker alone, also a slave.
The broker changes that one line of its file, or says if the change won't last. Exit code 0 means that the value is in force.
A setting that only a start reads is saved too, but the exit code is 1 unless you pass --next-start.
Once set, fileReservedTime deletes unread messages, so the first time it needs --yes. gantryKeepConsumedHours spares them.
A lower value of either acts at once, so a terminal first gets a preview and a question.
So it does if another setting that is written for the first time would delete unread messages that the broker holds.
A lower gantryLocalReservedBytes or gantryBucketReservedHours deletes only after gantryRetentionGraceHours.`,
    examples: [
      'gantry config set gantryKeepConsumedHours 168',
      'gantry config set flushDiskType SYNC_FLUSH --next-start',
    ],
  }).action(onCluster(set));
  const unsetCommand = clusterCommand(config, 'unset <key>', 'Give a setting of running masters its default again.', {
    notes: `The setting then counts as not written, so fileReservedTime, for example, no longer deletes unread messages.
The broker removes the setting from its file, or says what its next start does. The rules are those of "config set".
If the default keeps consumed messages for a shorter time, a terminal first gets a preview.
A broker of RocketMQ, or of an older Gantry, cannot do this, and the command fails.`,
    examples: ['gantry config unset fileReservedTime', 'gantry config unset flushDiskType --next-start'],
  }).action(onCluster((cluster, key: string, options: ChangeOptions) => set(cluster, key, undefined, options)));
  for (const one of [setCommand, unsetCommand]) {
    one
      .option('--next-start', 'succeed also if the value is only saved for the next start')
      .option('--yes', 'agree to what the change deletes, and do not ask');
  }
  for (const one of [getCommand, setCommand]) {
    const controller = new Option('-a, --controller <addresses>', 'the settings of these controllers instead');
    one
      .addOption(new Option('--namesrv', 'the settings of the name servers instead').conflicts(['broker', 'cluster']))
      .addOption(controller.conflicts(['broker', 'cluster', 'namesrv']));
  }
  clientCommand(config, 'explain', 'Explain a setting: its meaning, value, origin, and whether it can change.', {
    notes: 'The value is that of the running masters, or with -c that of the file.',
    failsIf: 'the setting is unknown',
    examples: ['gantry config explain flushDiskType', 'gantry config explain fileReservedTime -c broker.conf --json'],
  })
    .argument('<key>', 'the setting')
    .option('-c, --configFile <file>', "read RocketMQ's configuration file")
    .option('-b, --broker <broker>', 'ask only this broker: its name, or host:port')
    .option('--namesrv', 'a setting of the name server')
    .action(async (key: string, options: ExplainOptions) => {
      const { explain } = await import('../explain.ts');
      process.stdout.write(await explain(key, options));
    });
}

/** Returns the name servers or controllers that a command is about, or undefined if it is about brokers. */
async function otherServers(cluster: Cluster, { controller, namesrv }: ServerChoice) {
  if (controller !== undefined) return { kind: 'CONTROLLER', addresses: controller.split(/[;,]/) } as const;
  return namesrv ? ({ kind: 'NAMESRV', addresses: await cluster.nameServers() } as const) : undefined;
}

async function get(cluster: Cluster, only: string | undefined, choice: ServerChoice): Promise<void> {
  const others = await otherServers(cluster, choice);
  if (others !== undefined) {
    const found = await askAll(cluster, others.addresses, async (address) =>
      [...(await cluster.settings(address, `GET_${others.kind}_CONFIG`))]
        .filter(([key]) => key === (only ?? key))
        .map(([key, value]) => ({ key, value })),
    );
    return printMerged(cluster, found, 'It is not a setting, or it has no value.', [
      { title: 'SETTING', text: (row) => row.key },
      { title: 'VALUE', text: (row) => row.value },
    ]);
  }
  const { BROKER_TABLES, nearestName } = await import('../../common/config/index.ts');
  const known = new Map(BROKER_TABLES.flatMap(({ settings }) => settings.map(({ key, live }) => [key, live === true])));
  const rows = [];
  for (const address of await cluster.addresses('broker')) {
    const { values, written } = await cluster.brokerSettings(address);
    for (const [key, value] of values) {
      if (key !== (only ?? key)) continue;
      rows.push({ address, key, value, needsRestart: !known.get(key), written: written?.has(key) ?? null });
    }
  }
  if (only !== undefined && rows.length === 0 && !known.has(only)) {
    const near = nearestName(only, known.keys());
    throw new CommandFailure(`${only} is not a setting${near === undefined ? '' : `; did you mean ${near}?`}`);
  }
  printRows(cluster, rows, 'It has no value.', [
    { title: 'BROKER', text: (row) => row.address },
    { title: 'SETTING', text: (row) => row.key },
    { title: 'CHANGES', text: (row) => (row.needsRestart ? 'at a start' : 'at once') },
    { title: 'SOURCE', text: ({ written }) => (written === null ? 'unknown' : written ? 'written' : 'default') },
    { title: 'VALUE', text: (row) => row.value },
  ]);
}

/** A server names each change that is not in force in the remark of its answer, after one of these phrases. It sends no code for it. */
const NOT_IN_FORCE = {
  'saved for the next start': ' for the next start, and the old value stays in force until then',
  'without effect in Gantry': ', but has no effect in Gantry',
};

/** Without a value, the setting is unset. */
async function set(cluster: Cluster, key: string, value: string | undefined, choice: ChangeOptions): Promise<void> {
  if (!/^[\w.]+$/.test(key)) throw new CommandFailure(`${key} is not a setting`);
  const { escapeValue } = await import('../../common/config/index.ts');
  const [saved, changed] = value === undefined ? ['unset', 'unset'] : ['saved', 'changed'];
  const others = await otherServers(cluster, choice);
  const onlySaved = new Map<string, string>();
  const { expectConsumedHours, warnOfShorterSetting } = await import('../shorter-retention.ts');
  const addresses = others?.addresses ?? (await cluster.addresses());
  const asks = process.stdin.isTTY && process.stderr.isTTY && choice.yes !== true && !cluster.options.json;
  if (others === undefined)
    await warnOfShorterSetting(cluster, addresses, { key, value, asks, yes: choice.yes === true });
  if (others === undefined && key === 'brokerPermission') await cluster.warnOfMovedKeys(cluster.options);
  const fields = { gantryExplain: true, gantryNextStart: choice.nextStart === true };
  const { saveSettings, unsetSetting } = await loadOperations();
  const send = (address: string): Promise<RemotingResponse> =>
    value === undefined
      ? unsetSetting(cluster, address, key, fields)
      : saveSettings(cluster, { address, kind: others?.kind ?? 'BROKER' }, `${key}=${escapeValue(value)}\n`, fields);
  const change = async (address: string): Promise<void> => {
    const { remark } = await send(address);
    if (!remark) return;
    warn(`${address}: ${remark}`);
    for (const [phrase, outcome] of Object.entries(NOT_IN_FORCE)) {
      if (remark.startsWith(`${phrase}: `)) onlySaved.set(address, saved + outcome);
    }
  };
  const done = (address: string): string => `${key} is ${onlySaved.get(address) ?? changed}`;
  if (others === undefined) await changeEach(cluster, addresses, done, change);
  else await changeAll(cluster, addresses, done, change);
  if (key === 'gantryKeepConsumedHours' && value !== undefined)
    await expectConsumedHours(cluster, addresses, Number(value));
  if (onlySaved.size > 0 && choice.nextStart !== true) {
    const where = [...onlySaved.keys()].join(', ');
    throw new CommandFailure(
      `${value === undefined ? `the default of ${key}` : key} is saved but not in force on ${where}; if that is enough, pass --next-start`,
    );
  }
}
