import type { Command } from 'commander';
import { CommandFailure } from '../exit.ts';
import type { ExplainOptions } from '../explain.ts';
import { safeText } from '../output/index.ts';
import { type Cluster, changeEach, clusterCommand, onCluster, printRows } from './cluster-command.ts';
import { clientCommand, command } from './frame.ts';

export function addConfig(program: Command): void {
  const config = command(program, 'config', 'Explain, read and change settings.');
  clusterCommand(config, 'get [key]', 'Print one or all settings of running brokers.', {
    examples: ['gantry config get fileReservedTime'],
  }).action(onCluster(get));
  clusterCommand(
    config,
    'set <key> <value>',
    'Change a setting of running masters, or of the broker at -b host:port.',
    {
      notes: 'The broker changes that one line of its file. It says so if the change counts only from the next start.',
      examples: ['gantry config set fileReservedTime 168'],
    },
  ).action(onCluster(set));
  clientCommand(
    config,
    'explain',
    'Say what a setting means, its value, where that comes from, and whether it can be changed.',
  )
    .argument('<key>', 'the setting')
    .option('-c, --configFile <file>', "read RocketMQ's configuration file")
    .option('-b, --broker <broker>', 'ask only this broker: its name, or host:port')
    .option('--namesrv', 'a setting of the name server')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
The value is that of the running masters, or with -c that of the file.

Examples:
  gantry config explain flushDiskType
  gantry config explain fileReservedTime -c broker.conf --json`,
    )
    .action(async (key: string, options: ExplainOptions) => {
      const { explain } = await import('../explain.ts');
      process.stdout.write(await explain(key, options));
    });
}

async function get(cluster: Cluster, only: string | undefined): Promise<void> {
  const { BROKER_TABLES, nearestName } = await import('../../common/config/index.ts');
  const known = new Map(BROKER_TABLES.flatMap(({ settings }) => settings.map(({ key, live }) => [key, live === true])));
  const rows = [];
  for (const address of await cluster.addresses('broker')) {
    for (const [key, value] of await cluster.settings(address)) {
      if (key === (only ?? key)) rows.push({ address, key, value, needsRestart: !known.get(key) });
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
    { title: 'VALUE', text: (row) => row.value },
  ]);
}

async function set(cluster: Cluster, key: string, value: string): Promise<void> {
  if (!/^[\w.]+$/.test(key)) throw new CommandFailure(`${key} is not a setting`);
  const { escapeValue } = await import('../../common/config/index.ts');
  const body = `${key}=${escapeValue(value)}\n`;
  await changeEach(cluster, await cluster.addresses(), `${key} is changed`, async (address) => {
    const { remark } = await cluster.ask(address, 'UPDATE_BROKER_CONFIG', null, { body });
    if (remark) process.stderr.write(`gantry: ${safeText(`${address}: ${remark}`)}\n`);
  });
}
