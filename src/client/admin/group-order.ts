// Turns a group's `order` into what a broker stores: `consumeMessageOrderly`, and an attribute.

import { isRecord } from '../../common/index.ts';
import { ORDER_ATTRIBUTE } from '../../protocol/index.ts';

type Settings = Record<string, unknown>;

/** `present` fetches the group's settings. It is needed because a broker refuses to remove a missing attribute. */
export async function withOrder(
  { order, ...settings }: Settings,
  present: () => Promise<Settings | undefined>,
): Promise<Settings> {
  const given = settings['attributes'];
  if (order !== 'key' && order !== 'queue') return settings;
  const attributes: Settings = given instanceof Map ? Object.fromEntries(given) : { ...(given as Settings) };
  if (order === 'key') attributes[`+${ORDER_ATTRIBUTE}`] = 'key';
  else if (!(`+${ORDER_ATTRIBUTE}` in attributes)) {
    const stored = (await present())?.['attributes'];
    if (isRecord(stored) && ORDER_ATTRIBUTE in stored) attributes[`-${ORDER_ATTRIBUTE}`] = '';
  }
  return { ...settings, attributes, consumeMessageOrderly: true };
}
