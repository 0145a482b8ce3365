// Reads how the masters store one topic or group. A master that lacks it gets it as its cluster has it already.

import { errorText } from '../../common/index.ts';
import { TOPIC_PAGES } from '../../remoting/index.ts';
import { type AdminRequests, ANSWER_MS } from './admin-requests.ts';
import type { BrokerPlace, Scope } from './masters.ts';

const GANTRY_CHANGES_IN_FLIGHT = 64;

export type Product = 'Gantry' | 'RocketMQ 5' | 'RocketMQ 4';

/** A topic or group in RocketMQ's form. */
export type Stored = Readonly<Record<string, unknown>>;

/** What a change on one master starts from. */
export interface Start {
  readonly address: string;
  readonly before?: Stored | undefined;
  /**
   * The definition on another broker. If `before` is missing, it supplies the settings that the change does not name.
   */
  readonly model?: Stored | undefined;
}

export interface Plan<Change> {
  readonly changes: readonly Change[];
  readonly risks: readonly string[];
}

export type Holder = BrokerPlace & Start;

/** RocketMQ also reports the unknown settings of its file, so one setting of Gantry would prove nothing. */
export function productOf(settings: ReadonlyMap<string, string>): Product {
  if (settings.has('gantrySpreadNewTopics') && settings.has('gantryYoungQueueFromZero')) return 'Gantry';
  return settings.has('enableSlaveActingMaster') ? 'RocketMQ 5' : 'RocketMQ 4';
}

/**
 * Returns how many changes a tool sends to one broker without waiting for an answer. Gantry saves the changes that
 * arrive together with one sync. RocketMQ saves and registers each by itself, so its answers would only come later.
 */
export function changesInFlight(product: Product): number {
  return product === 'Gantry' ? GANTRY_CHANGES_IN_FLIGHT : 1;
}

export function attributesOf(stored: Stored | undefined): Map<string, string> {
  return new Map(Object.entries(stored?.['attributes'] ?? {}));
}

/** A master outside the choice that does not answer is named in `risks`. */
export async function readStarts(
  { masters, others, requests }: Scope,
  name: string,
  read: (requests: AdminRequests, address: string) => Promise<Stored | undefined>,
): Promise<{ chosen: Holder[]; all: Holder[]; risks: string[] }> {
  const quick = requests.within(ANSWER_MS);
  const risks = [] as string[];
  const readOther = (address: string) =>
    read(quick, address).catch(
      (error) => void risks.push(`how ${address} defines ${name} is unknown: ${errorText(error)}`),
    );
  const all = await Promise.all([
    ...masters.map(async (master) => ({ ...master, before: await read(requests, master.address) })),
    ...others.map(async (master) => ({ ...master, before: await readOther(master.address) })),
  ]);
  const fullest = all.toSorted((a, b) => attributesOf(b.before).size - attributesOf(a.before).size);
  const chosen = all.slice(0, masters.length).map(async (one): Promise<Holder> => {
    const model = fullest.find(({ before, cluster }) => before && cluster === one.cluster)?.before;
    if (one.before !== undefined || model === undefined) return one;
    // A user may be allowed to create a topic, but not to read the broker's settings.
    if ((await quick.settings(one.address).then(productOf, () => 'Gantry')) === 'Gantry') return { ...one, model };
    const shared = [...attributesOf(model)].filter(([key]) => !key.startsWith('gantry.'));
    return { ...one, model: { ...model, attributes: Object.fromEntries(shared), gantryHandlerMs: undefined } };
  });
  return { chosen: await Promise.all(chosen), all, risks };
}

/** Returns all topics of a master that a plan can do without. If it does not answer, `risks` says so. */
export async function topicsIfKnown(
  requests: AdminRequests,
  address: string,
  risks: string[],
): Promise<Map<string, Stored>> {
  const unknown = (error: unknown) => void risks.push(`The topics of ${address} are unknown: ${errorText(error)}`);
  const tables = await requests.within(ANSWER_MS).table(address, TOPIC_PAGES).catch(unknown);
  return new Map(Object.entries(tables?.['topicConfigTable'] ?? {}));
}

/**
 * Joins inherited attributes and changes (`+name=value`, `-name`). A topic or group that is being created accepts only
 * additions.
 */
export function withInherited({ model }: Start, changes: readonly string[]): string[] {
  const inherited = attributesOf(model);
  const own = changes.filter((change) => {
    const replaces = inherited.delete(change.slice(1).split('=')[0]!);
    return !(replaces && change.startsWith('-'));
  });
  return [...Array.from(inherited, ([name, value]) => `+${name}=${value}`), ...own];
}

/** Sets an attribute, or removes it. A broker refuses to remove one that is not there. */
export function attributeChange({ before, model }: Start, name: string, value: string | undefined): string[] {
  if (value !== undefined) return [`+${name}=${value}`];
  return attributesOf(before ?? model).has(name) ? [`-${name}`] : [];
}
