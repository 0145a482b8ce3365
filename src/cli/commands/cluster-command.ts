// These helpers serve the commands that ask running brokers.

import { type Command, InvalidArgumentError } from 'commander';
import type { Plan, Start } from '../../client/index.ts';
import { countText } from '../../common/index.ts';
import { type Column, print, printJson, safeText, table } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import type { Cluster, ClusterOptions } from '../cluster.ts';
import { clientCommand, type Help } from './frame.ts';

export { durationOption, pointInTime, timeSpan, wholeSeconds, zeroOrMore } from './store/options.ts';
export type { Cluster, ClusterOptions };

/** Every start of the program defines all commands, so only the one that runs loads the client. */
export function loadOperations(): Promise<typeof import('../../client/index.ts')> {
  return import('../../client/index.ts');
}

export function clusterCommand(
  parent: Command,
  name: string,
  description: string,
  help: Partial<Help> & Pick<Help, 'examples'>,
): Command {
  const failsIf = 'a name is unknown, or a server refused or did not answer';
  return clientCommand(parent, name, description, { failsIf, ...help })
    .option('-b, --broker <broker>', 'only this broker: its name, or host:port')
    .option('--cluster <name>', 'only the brokers of this cluster');
}

/** Makes `-b` the required target of a command. `argumentsUsage` describes the arguments that may follow. */
export function withTarget(of: Command, argumentsUsage?: string): Command {
  const description = 'the broker: its name, or host:port';
  const option = of.options.find(({ short }) => short === '-b');
  if (option === undefined) of.requiredOption('-b, --broker <broker>', description);
  else option.makeOptionMandatory().description = description;
  return of.usage(['-b <broker> [options]', argumentsUsage ?? []].flat().join(' '));
}

/**
 * Wraps the action of a command `withTarget`, so that it gets the cluster and the name of the broker, followed by the
 * arguments and options.
 */
export function onBroker<Args extends unknown[]>(
  act: (cluster: Cluster, name: string, ...args: Args) => Promise<void>,
) {
  return async function (this: Command, ...args: Args): Promise<void> {
    const { Cluster } = await import('../cluster.ts');
    const options: ClusterOptions & { broker: string } = this.opts();
    const { broker, ...anywhere } = options;
    const settings = broker.includes(':') ? await Cluster.use(options, (one) => one.settings(broker)) : undefined;
    const name = settings?.get('brokerName') ?? broker;
    // A broker that is down must be found through the others, so a name does not narrow the search.
    await Cluster.use(name === broker ? anywhere : options, (cluster) => act(cluster, name, ...args));
  };
}

/**
 * Wraps a command's action, so that it gets the cluster as its first parameter, followed by the arguments and options.
 */
export function onCluster<Args extends unknown[]>(act: (cluster: Cluster, ...args: Args) => Promise<void>) {
  return async function (this: Command, ...args: Args): Promise<void> {
    const { Cluster } = await import('../cluster.ts');
    await Cluster.use(this.opts(), (cluster) => act(cluster, ...args));
  };
}

export function printRows<Row>(
  { options }: Cluster,
  rows: readonly Row[],
  ifNone: string,
  columns: readonly Column<Row>[],
): void {
  if (options.json) printJson(rows);
  else print(rows.length === 0 ? ifNone : table(rows, columns));
}

/** Makes a change on one broker after the other. If one fails, the output shows where it is done already. */
export function changeEach(
  cluster: Cluster,
  addresses: readonly string[],
  done: string | ((address: string) => string),
  change: (address: string) => Promise<unknown>,
): Promise<void> {
  return printChanges(cluster, done, async (note) => {
    for (const address of addresses) {
      await change(address);
      note(address);
    }
  });
}

/** Prints each server that `apply` notes as changed, also if it fails later. */
export async function printChanges(
  { options }: Cluster,
  done: string | ((address: string) => string),
  apply: (note: (address: string) => void) => Promise<void>,
): Promise<void> {
  const changed: string[] = [];
  try {
    await apply((address) => {
      changed.push(address);
      if (!options.json) print(safeText(`${address}: ${typeof done === 'string' ? done : done(address)}`));
    });
  } finally {
    if (options.json) printJson({ changed });
  }
}

/** Warns of a plan's risks, and makes its changes. `subject` is the topic or group, with that word. */
export async function applyPlan<Change extends Start>(
  cluster: Cluster,
  subject: string,
  { changes, risks }: Plan<Change>,
  apply: (cluster: Cluster, change: Change) => Promise<void>,
): Promise<void> {
  for (const risk of risks) warn(risk);
  const at = new Map(changes.map((change) => [change.address, change]));
  const done = (address: string): string => `${subject} is ${at.get(address)!.before ? 'saved' : 'created'}`;
  await changeEach(cluster, [...at.keys()], done, (address) => apply(cluster, at.get(address)!));
}

export function numberColumn<Row>(
  title: string,
  value: (row: Row) => number | undefined,
  unit: (value: number | undefined) => string = countText,
): Column<Row> {
  return { title, right: true, text: (row) => unit(value(row)) };
}

/** Groups the rows by their keys, and sorts the groups by key. */
export function grouped<Row>(rows: readonly Row[], keyOf: (row: Row) => string): Array<[Row, ...Row[]]> {
  const groups = new Map<string, [Row, ...Row[]]>();
  for (const row of rows) if (!groups.get(keyOf(row))?.push(row)) groups.set(keyOf(row), [row]);
  return [...groups.keys()].sort().map((key) => groups.get(key)!);
}

export function trueOrFalse(value: string): boolean {
  if (!/^(true|false)$/i.test(value)) throw new InvalidArgumentError('It must be true or false.');
  return value.toLowerCase() === 'true';
}
