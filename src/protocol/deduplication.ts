// Says which broker is responsible for a deduplication id. A broker knows only its own messages, so all sends of an id
// must reach the same one. The topic names the candidates, because a route lacks a broker while that is away.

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
  let chosen = '';
  let highest = -1;
  for (const name of brokerNames) {
    const weight = hashOf(`${name} ${id}`);
    if (weight > highest || (weight === highest && name < chosen)) [chosen, highest] = [name, weight];
  }
  return chosen;
}

/** Every client and broker must compute the same, so it must never change. It is FNV-1a, with MurmurHash3's last step. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
