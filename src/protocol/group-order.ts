// Says in which order an orderly group gets its messages.

/** With the value `key`, an orderly group is ordered by key. A broker that doesn't know it orders by queue. */
export const ORDER_ATTRIBUTE = 'gantry.order';

export type GroupOrderKind = 'key' | 'queue';

interface OrderSettings {
  readonly consumeMessageOrderly: boolean;
  readonly attributes: ReadonlyMap<string, string>;
}

/** A group that reads lite topics is ordered by those, whatever its attribute says. */
export function isOrderedByKey(group: OrderSettings | undefined): boolean {
  if (group === undefined || !group.consumeMessageOrderly) return false;
  return group.attributes.get(ORDER_ATTRIBUTE) === 'key' && !group.attributes.has('lite.bind.topic');
}
