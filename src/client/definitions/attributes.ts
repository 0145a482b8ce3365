// Defines the attributes of topics and groups: which ones exist, which values they accept, and how a request changes
// them (`+name=value` sets one, `-name` removes one). RocketMQ has this in AttributeUtil. Error texts are RocketMQ's,
// since mqadmin shows them.

import { GantryError, javaStringHash } from '../../common/index.ts';
import {
  DEDUPLICATION_ATTRIBUTE,
  DEDUPLICATION_FORMS,
  KEEP_ATTRIBUTE,
  KEEP_FORMS,
  ORDER_ATTRIBUTE,
  parseIdBrokers,
  parseKeep,
  RESERVE_TIME_ATTRIBUTE,
} from '../../protocol/index.ts';

export interface Attribute {
  /** Whether it may still be set after the topic or group was created. */
  readonly changeable: boolean;
  readonly verify: (value: string) => string | undefined;
}

function oneOf(values: readonly string[], changeable: boolean): Attribute {
  // RocketMQ prints the names of a Java HashSet. This reproduces its order for up to 12 names (16 slots).
  const slot = (value: string): number => {
    const hash = javaStringHash(value);
    return (hash ^ (hash >>> 16)) & 15;
  };
  const shown = [...values].sort((a, b) => slot(a) - slot(b)).join(', ');
  return {
    changeable,
    verify: (value) => (values.includes(value) ? undefined : `value is not in set: [${shown}]`),
  };
}

const LONG_MAX = 2n ** 63n - 1n;

function inRange(min: bigint, max: bigint): Attribute {
  return {
    changeable: true,
    verify(value) {
      if (!/^[+-]?\d+$/.test(value)) return `For input string: "${value}"`;
      const number = BigInt(value);
      return number < min || number > max ? `value is not in range(${min}, ${max})` : undefined;
    },
  };
}

const ANY_TEXT: Attribute = { changeable: true, verify: () => undefined };
const BOOLEAN: Attribute = {
  changeable: true,
  verify: (value) => (/^(true|false)$/i.test(value) ? undefined : 'boolean attribute format is wrong.'),
};

const KEEP: Attribute = {
  changeable: true,
  verify: (value) => (parseKeep(value) === undefined ? `${KEEP_ATTRIBUTE} must be ${KEEP_FORMS}` : undefined),
};

const DEDUPLICATION: Attribute = {
  changeable: true,
  verify: (value) => (parseIdBrokers(value) ? undefined : `${DEDUPLICATION_ATTRIBUTE} must be ${DEDUPLICATION_FORMS}`),
};

export const TOPIC_ATTRIBUTES: ReadonlyMap<string, Attribute> = new Map([
  ['queue.type', oneOf(['BatchCQ', 'SimpleCQ'], false)],
  ['cleanup.policy', oneOf(['DELETE', 'COMPACTION'], false)],
  ['message.type', oneOf(['UNSPECIFIED', 'NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'PRIORITY', 'LITE', 'MIXED'], true)],
  [RESERVE_TIME_ATTRIBUTE, inRange(-1n, LONG_MAX)],
  [KEEP_ATTRIBUTE, KEEP],
  [DEDUPLICATION_ATTRIBUTE, DEDUPLICATION],
  ['lite.topic.expiration', inRange(-1n, 43_200n)],
]);

export const GROUP_ATTRIBUTES: ReadonlyMap<string, Attribute> = new Map([
  ['priority.factor', inRange(0n, 100n)],
  [ORDER_ATTRIBUTE, oneOf(['key', 'queue'], true)],
  ['lite.bind.topic', ANY_TEXT],
  ['lite.sub.client.quota', inRange(-1n, LONG_MAX)],
  ['lite.sub.model', oneOf(['Shared', 'Exclusive'], true)],
  ['lite.sub.reset.offset.exclusive', BOOLEAN],
  ['lite.sub.reset.offset.unsubscribe', BOOLEAN],
  ['lite.sub.client.max.event.cnt', inRange(10n, LONG_MAX)],
  ['lite.sub.wildcard', ANY_TEXT],
]);

function refuse(text: string): GantryError {
  return new GantryError('CONFIG_VALUE', text, { responseCode: 1 });
}

/**
 * Parses `+name=value,-name` from the header of a topic request.
 * @throws GantryError CONFIG_VALUE (responseCode 1) on anything else.
 */
export function parseAttributes(text: string | undefined): Map<string, string> {
  const changes = new Map<string, string>();
  if (text === undefined || text.length === 0) return changes;
  for (const part of text.split(',')) {
    const at = part.indexOf('=');
    let name = part;
    let value = '';
    if (at >= 0) {
      name = part.slice(0, at);
      value = part.slice(at + 1);
      if (!name.includes('+')) throw refuse(`add/alter attribute format is wrong: ${name}`);
    } else if (!name.includes('-')) {
      throw refuse(`delete attribute format is wrong: ${name}`);
    }
    if (changes.has(name)) throw refuse(`key duplication: ${name}`);
    changes.set(name, value);
  }
  return changes;
}

/**
 * Returns the attributes after applying a request's changes.
 * @param create true for a new topic or group, which accepts only `+`
 * @throws GantryError CONFIG_VALUE (responseCode 1) on an unknown name, a wrong value or a change that is not allowed.
 */
export function alterAttributes(
  create: boolean,
  known: ReadonlyMap<string, Attribute>,
  current: ReadonlyMap<string, string>,
  changes: ReadonlyMap<string, string>,
): Map<string, string> {
  const result = new Map(current);
  const seen = new Set<string>();
  for (const [key, value] of changes) {
    const sign = key.charAt(0);
    const name = key.slice(1);
    if (name.length === 0 || name.includes('+') || name.includes('-')) throw refuse('kv string format wrong.');
    if (seen.has(name)) throw refuse(`alter duplication key. key: ${name}`);
    seen.add(name);
    if (create && sign !== '+') {
      throw refuse(`only add attribute is supported while creating topic. key: ${name}`);
    }
    if (sign !== '+' && sign !== '-') throw refuse(`wrong format key: ${name}`);
    if (sign === '-' && !current.has(name)) throw refuse(`attempt to delete a nonexistent key: ${name}`);
    const attribute = known.get(name);
    if (attribute === undefined) throw refuse(`unsupported key: ${name}`);
    if (!create && !attribute.changeable) {
      throw refuse(`attempt to update an unchangeable attribute. key: ${name}`);
    }
    if (sign === '-') {
      result.delete(name);
      continue;
    }
    const fault = attribute.verify(value);
    if (fault !== undefined) throw refuse(fault);
    result.set(name, value);
  }
  return result;
}
