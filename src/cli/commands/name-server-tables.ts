// These commands change what name servers keep. Name servers don't talk to each other, so every name server in -n is
// asked.

import type { Command } from 'commander';
import { type Cluster, loadOperations, onBroker, onCluster, withTarget } from './cluster-command.ts';
import { askAll, changeAll, printMerged } from './every-server.ts';
import { clientCommand, command } from './frame.ts';

function nameServerCommand(parent: Command, name: string, description: string, example: string, notes?: string) {
  const failsIf = 'a name is unknown, or a name server refused or did not answer';
  return clientCommand(parent, name, description, { failsIf, examples: [example], notes });
}

export function addKv(program: Command): void {
  const kv = command(program, 'kv', 'Read and change the keys and values that name servers keep.');
  nameServerCommand(
    kv,
    'get <namespace> [key]',
    'Print one or all values of a namespace.',
    'gantry kv get ORDER_TOPIC_CONFIG',
  ).action(onCluster(get));
  nameServerCommand(
    kv,
    'set <namespace> <key> <value>',
    'Save a value.',
    "gantry kv set ORDER_TOPIC_CONFIG orders 'broker-a:4;broker-b:4'",
  ).action(
    onCluster((cluster, namespace: string, key: string, value: string) => save(cluster, { namespace, key, value })),
  );
  nameServerCommand(
    kv,
    'delete <namespace> <key>',
    'Delete a value.',
    'gantry kv delete ORDER_TOPIC_CONFIG orders',
  ).action(onCluster((cluster, namespace: string, key: string) => save(cluster, { namespace, key })));
}

async function save(cluster: Cluster, entry: { namespace: string; key: string; value?: string }): Promise<void> {
  const { saveKeyValue } = await loadOperations();
  const done = `${entry.key} is ${entry.value === undefined ? 'deleted' : 'saved'}`;
  await changeAll(cluster, await cluster.nameServers(), done, (address) => saveKeyValue(cluster, address, entry));
}

export function addWrites(program: Command): void {
  const writes = command(program, 'writes', 'Steer producers away from a broker, and back.');
  const stop = nameServerCommand(
    writes,
    'stop',
    'Take the write permission out of all routes to a broker. Consumers continue reading.',
    'gantry writes stop -b broker-a',
    `Producers follow when they next ask for routes, within 30 s by default. It lasts until the broker restarts or
its topics change. "gantry config set brokerPermission 4" lasts beyond that.`,
  );
  const resume = nameServerCommand(
    writes,
    'resume',
    'Give the routes to a broker their write permission back.',
    'gantry writes resume -b broker-a',
  );
  withTarget(stop).action(onBroker((cluster, name) => setWrites(cluster, name, false)));
  withTarget(resume).action(onBroker((cluster, name) => setWrites(cluster, name, true)));
}

async function get(cluster: Cluster, namespace: string, only: string | undefined): Promise<void> {
  const found = await askAll(cluster, await cluster.nameServers(), async (address) => {
    type Values = { table?: Record<string, string> };
    const values = await cluster.json<Values>(address, 'GET_KVLIST_BY_NAMESPACE', { namespace });
    const rows = Object.entries(values?.table ?? {}).map(([key, value]) => ({ key, value }));
    return rows.filter(({ key }) => key === (only ?? key)).sort((a, b) => (a.key < b.key ? -1 : 1));
  });
  printMerged(cluster, found, 'No values.', [
    { title: 'KEY', text: (row) => row.key },
    { title: 'VALUE', text: (row) => row.value },
  ]);
}

async function setWrites(cluster: Cluster, brokerName: string, isOn: boolean): Promise<void> {
  const done = `producers ${isOn ? 'may write' : 'are no longer sent'} to ${brokerName}`;
  const { setRoutedWrites } = await loadOperations();
  await changeAll(cluster, await cluster.nameServers(), done, (address) =>
    setRoutedWrites(cluster, address, brokerName, isOn),
  );
  // The broker may hang, and the change must not wait for it.
  await cluster.warnOfMovedKeys({ broker: brokerName });
}
