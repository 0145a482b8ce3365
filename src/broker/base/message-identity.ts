// An offset is no identity: after a truncation, another message can lie there. So a request that acts on a message by its
// physical offset also names its id, and the two are compared here. RocketMQ does not check this.

import { PropertyName, type StoredMessage } from '../../message/index.ts';

/** The ids that clients and brokers generate have this form. */
const GENERATED_ID = /^[0-9A-F]{32,}$/;
/** An offset id ends with the physical offset. Clients may encode the host before it in different ways. */
const OFFSET_DIGITS = 16;

/**
 * Returns whether a request has an id that is more than the offset, and none of its ids is that of `message`. A client
 * without the id leaves it out, or sends "null" or the offset id. Such a request proves nothing, and passes.
 */
export function namesOtherMessage(message: StoredMessage, ...ids: Array<string | undefined>): boolean {
  const named = ids.filter((id) => isMoreThanOffset(message, id)).map((id) => id.toUpperCase());
  const own = [message.messageId, message.properties.get(PropertyName.ORIGIN_MESSAGE_ID) ?? ''];
  return named.length > 0 && !named.some((id) => own.some((stored) => matches(stored.toUpperCase(), id)));
}

/** Returns whether the id in a request says more than where `message` is stored. */
export function isMoreThanOffset({ offsetMessageId }: StoredMessage, id: string | undefined): id is string {
  const upper = id?.toUpperCase() ?? '';
  return upper !== '' && upper !== 'NULL' && !upper.endsWith(offsetMessageId.slice(-OFFSET_DIGITS));
}

/** Whether an id can be filler for a field that RocketMQ ignores: the message has a generated id, and this is none. */
export function mayBePlaceholder(message: StoredMessage, id = ''): boolean {
  return GENERATED_ID.test(message.messageId.toUpperCase()) && !GENERATED_ID.test(id.toUpperCase());
}

/** The stored id of a batch may join those of its members. */
function matches(stored: string, id: string): boolean {
  return GENERATED_ID.test(id) ? stored.includes(id) : stored === id;
}
