// `topics set` and `groups set` create a topic or group on a further broker as the cluster has it already.

import { type Definition, only, productOf } from '../client/definitions/index.ts';
import type { AdminRequests } from '../client/index.ts';
import { ANSWER_MS, routesAt } from '../monitoring/survey/index.ts';
import { GROUP_PAGES, MASTER_ID } from '../remoting/index.ts';
import { failureLine } from '../server/terminal/index.ts';
import { warn } from './client-side.ts';
import type { Cluster } from './cluster.ts';

export interface Existing {
  /** The topic or group in RocketMQ's form. */
  readonly settings: Definition;
  /** Only those that the new broker can keep. */
  readonly attributes: Definition;
  readonly handlerMs: number;
}

/** Asks the other masters in the cluster of the broker at `address`, also those that -b leaves out. */
export async function existingDefinition(
  cluster: Cluster,
  address: string,
  kind: 'topics' | 'groups',
  name: string,
): Promise<Existing | undefined> {
  const requests = cluster.within(ANSWER_MS);
  const answers = await Promise.all(
    (await otherMasters(cluster, address)).map((other) =>
      definitionAt(requests, other, kind, name).catch((error: unknown) => {
        warn(`how ${other} defines ${name} is unknown: ${failureLine(error)}`);
        return undefined;
      }),
    ),
  );
  const count = ({ attributes }: Existing): number => Object.keys(attributes).length;
  const [found] = answers.filter((answer) => answer !== undefined).sort((a, b) => count(b) - count(a));
  if (found === undefined) return undefined;
  // A user may be allowed to create a topic, but not to read the broker's settings.
  const product = await requests.settings(address).then(productOf, () => 'Gantry');
  if (product === 'Gantry') return found;
  return { ...found, attributes: only(found.attributes, (key) => !key.startsWith('gantry.')), handlerMs: 0 };
}

/** Joins inherited attributes and changes (`+name=value`, `-name`). Something new accepts only additions. */
export function withInherited(existing: Existing | undefined, changes: readonly string[]): string[] {
  const inherited = new Map(Object.entries(existing?.attributes ?? {}));
  const own = changes.filter((change) => {
    const replaces = inherited.delete(change.slice(1).split('=')[0]!);
    return !(replaces && change.startsWith('-'));
  });
  return [...Array.from(inherited, ([name, value]) => `+${name}=${value}`), ...own];
}

/** With `-b host:port` there may be no name server, and then no other master is known. */
async function otherMasters(cluster: Cluster, address: string): Promise<string[]> {
  const requests = cluster.within(ANSWER_MS);
  const { brokers } = await cluster
    .nameServers()
    .then((all) => Promise.any(all.map((one) => routesAt(requests, one))))
    .catch(() => ({ brokers: [] }));
  const own = brokers.find((broker) => broker.address === address);
  return brokers
    .filter((broker) => broker.brokerId === MASTER_ID && broker.cluster === own?.cluster && broker !== own)
    .map((broker) => broker.address);
}

async function definitionAt(
  requests: AdminRequests,
  address: string,
  kind: 'topics' | 'groups',
  name: string,
): Promise<Existing | undefined> {
  const groups = kind === 'groups' ? await requests.table(address, GROUP_PAGES) : undefined;
  const entryIn = (table: string): unknown => new Map(Object.entries(groups?.[table] ?? {})).get(name);
  const settings = (groups ? entryIn('subscriptionGroupTable') : await requests.topicConfig(address, name)) as
    | Definition
    | undefined;
  if (settings === undefined) return undefined;
  return {
    settings,
    attributes: (settings['attributes'] ?? {}) as Definition,
    handlerMs: Number(entryIn('gantryHandlerMs') ?? 0),
  };
}
