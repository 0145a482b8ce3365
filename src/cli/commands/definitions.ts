import { createReadStream } from 'node:fs';
import type { Command } from 'commander';
import { countOf } from '../../common/index.ts';
import { CommandFailure, failureLine, print, printJson, safeText } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, clusterCommand, onCluster } from './cluster-command.ts';
import { command } from './frame.ts';

export function addDefinitions(program: Command): void {
  const definitions = command(program, 'definitions', 'Keep topics, groups, users and quotas in a YAML file.');
  clusterCommand(definitions, 'export', 'Print the topics, groups, users and quotas of the masters as YAML.', {
    notes: 'Passwords become references to variables. A warning names each difference between the masters.',
    examples: ['gantry definitions export > definitions.yaml'],
  }).action(onCluster(exportAll));
  clusterCommand(definitions, 'apply <file>', 'Create and change what a file defines, on every master.', {
    notes: 'It never deletes, and what the file does not name stays as it is. The file - is the standard input.',
    failsIf: 'the file has a mistake, or a server refused or did not answer',
    examples: ['gantry definitions apply definitions.yaml', 'gantry definitions apply definitions.yaml --yes'],
  })
    .option('--yes', 'make the changes; without it this is a preview')
    .action(onCluster(apply));
}

async function exportAll(cluster: Cluster): Promise<void> {
  const { exportOf, readDefinitions, yamlOf } = await import('../../client/definitions/index.ts');
  const read = async (address: string) => [await readDefinitions(cluster, { address, brokerName: address })];
  const { content, warnings } = exportOf(await cluster.fromMasters(read));
  for (const warning of warnings) warn(warning);
  if (cluster.options.json) printJson(content);
  else print(await yamlOf(content));
}

async function apply(cluster: Cluster, file: string, { yes = false }: { yes?: boolean }): Promise<void> {
  const { changeText, loadDefinitions, makeChanges, planFile } = await import('../../client/definitions/index.ts');
  const { nodeFileSystem } = await import('../../io/index.ts');
  const { options } = cluster;
  const stream = (path: string) => (path === '-' || path === '/dev/stdin' ? process.stdin : createReadStream(path));
  const entries = await loadDefinitions(file, { fs: nodeFileSystem, environment: process.env, stream });
  const scope = { ...(await cluster.scope()), nowMs: Date.now(), caller: process.env['ROCKETMQ_ACCESS_KEY'] };
  for (const { brokers, place } of (options.broker ?? options.cluster) === undefined ? entries : []) {
    const unknown = brokers?.find((name) => !scope.masters.some(({ brokerName }) => brokerName === name));
    if (unknown !== undefined) throw new CommandFailure(`${place}: the name server knows no master named ${unknown}`);
  }
  const { changes, risks: warnings } = await planFile(scope, entries);
  if (!options.json) for (const change of changes) print(safeText(changeText(change)));
  for (const warning of warnings) warn(warning);
  let made = 0;
  await makeChanges(cluster, yes ? changes : [], {
    made: () => made++,
    failed(change, error) {
      const { place } = entries.find(({ kind, name }) => kind === change.kind && name === change.name)!;
      throw new Error(`${place}: ${failureLine(error)}`);
    },
  }).catch(({ message }: Error) => {
    throw new CommandFailure(`${message}; ${made} of ${changes.length} changes were made`);
  });
  if (options.json) {
    const rows = changes.map((change) => {
      const { before, broker, kind, name } = change;
      return { brokerName: broker.brokerName, kind, name, isNew: before === undefined, text: changeText(change) };
    });
    printJson({ isApplied: yes, changes: rows, warnings });
  } else if (changes.length === 0) print('Nothing to change.');
  else if (yes) print(`Made ${countOf(changes.length, 'change')}.`);
  else print(`Nothing was changed. Add --yes to make ${countOf(changes.length, 'change')}.`);
}
