// Says which broker is responsible for a deduplication id. A broker knows only its own messages, so all sends of an id
// must reach the same one. The topic names the candidates, because a route lacks a broker while that is away.

import { crc32 } from '../common/index.ts';

/** A topic accepts deduplication ids only if it has this attribute. Its value names the brokers that share the ids. */
export const DEDUPLICATION_ATTRIBUTE = 'gantry.deduplication';
/** A comma would end the attribute. */
const SEPARATOR = ':';
export const DEDUPLICATION_FORMS: string = `the names of brokers, with "${SEPARATOR}" between them`;

/** A broker that refuses the id of another broker has the value of the attribute in this field of its answer. */
export const ID_BROKERS_FIELD = 'gantryIdBrokers';
/** The answer to a send has this field if a message was not stored again. */
export const DUPLICATE_FIELD = 'gantryDuplicate';
/** It has the UNIQ_KEY of the first message in this field, if that may differ from the repeated one's. */
export const FIRST_ID_FIELD = 'gantryFirstId';

export function idBrokersText(brokerNames: Iterable<string>): string {
  return [...new Set(brokerNames)].sort().join(SEPARATOR);
}

/** Returns undefined if the text is not a valid value of the attribute. */
export function parseIdBrokers(text: string | undefined): string[] | undefined {
  const names = (text ?? '').split(SEPARATOR);
  return names.some((name) => /^(true|false|)$/i.test(name)) ? undefined : names;
}

/** This is rendezvous hashing: a further broker takes over its share of the ids, and moves no others. */
export function brokerOfId(brokerNames: Iterable<string>, id: string): string {
  const ofId = crc32(Buffer.from(id));
  let chosen = '';
  let highest = -1;
  for (const name of brokerNames) {
    const weight = mixed(ofId ^ mixed(crc32(Buffer.from(name))));
    if (weight > highest || (weight === highest && name < chosen)) [chosen, highest] = [name, weight];
  }
  return chosen;
}

/** The last step of MurmurHash3. A CRC alone is linear, and would give some brokers far more ids than others. */
function mixed(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return (second ^ (second >>> 16)) >>> 0;
}
