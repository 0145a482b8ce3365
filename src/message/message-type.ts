// Derives the type of a message from its properties. A topic declares the type that it accepts in its attribute
// `message.type`. RocketMQ calls both TopicMessageType.
//
// As in RocketMQ, the proxy checks that the type of a message matches that of its topic. The broker does so only with
// `gantryTopicMessageTypeCheck`. Neither checks retry and dead-letter topics, which take messages of every type.

import { nameBytes, type PropertyTable } from './properties.ts';
import { PropertyName } from './property-names.ts';

/**
 * Each type has a bit, so that a reader can collect them in one pass over the properties. If several bits are set, the
 * lowest one decides.
 */
const TypeBit = { TRANSACTION: 1, DELAY: 2, FIFO: 4, PRIORITY: 8, LITE: 16 } as const;
export type MessageTypeName = keyof typeof TypeBit | 'NORMAL';
const TYPES = Object.keys(TypeBit) as MessageTypeName[];

const BIT_OF_PROPERTY: ReadonlyMap<string, number> = new Map([
  [PropertyName.TRAN_MSG, TypeBit.TRANSACTION],
  [PropertyName.DELAY, TypeBit.DELAY],
  [PropertyName.TIMER_DELIVER_MS, TypeBit.DELAY],
  [PropertyName.TIMER_DELAY_SEC, TypeBit.DELAY],
  [PropertyName.TIMER_DELAY_MS, TypeBit.DELAY],
  [PropertyName.SHARDING_KEY, TypeBit.FIFO],
  [PropertyName.PRIORITY, TypeBit.PRIORITY],
  [PropertyName.LITE_TOPIC, TypeBit.LITE],
]);
const TYPE_PROPERTIES = [...BIT_OF_PROPERTY.keys()].map((name) => ({ name, bytes: nameBytes(name) }));

/**
 * Returns the bit of the type that a property indicates, or 0. Only TRAN_MSG depends on its value, which must be
 * "true". If no value is given, "true" is assumed.
 */
export function typeBitOf(name: string, value: { toString(): string } = 'true'): number {
  const bit = BIT_OF_PROPERTY.get(name) ?? 0;
  return bit === TypeBit.TRANSACTION && value.toString().toLowerCase() !== 'true' ? 0 : bit;
}

export function typeOfBits(bits: number): MessageTypeName {
  return bits === 0 ? 'NORMAL' : TYPES[31 - Math.clz32(bits & -bits)]!;
}

export function messageTypeOf(properties: ReadonlyMap<string, string>): MessageTypeName {
  let bits = 0;
  for (const [name, value] of properties) bits |= typeBitOf(name, value);
  return typeOfBits(bits);
}

export function messageTypeIn(table: PropertyTable): MessageTypeName {
  let bits = 0;
  for (const { name, bytes } of TYPE_PROPERTIES) {
    if (table.find(bytes) < 0) continue;
    // Only the value of TRAN_MSG matters. The others are not read, because that would create strings.
    bits |= name === PropertyName.TRAN_MSG ? typeBitOf(name, table.get(bytes)) : typeBitOf(name);
  }
  return typeOfBits(bits);
}

/** Returns the type that the attributes of a topic declare. A topic of the type MIXED takes every message. */
export function topicTypeOf(attributes: ReadonlyMap<string, string>): string {
  return attributes.get('message.type') ?? 'NORMAL';
}
