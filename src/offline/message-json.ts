// Turns a message into one line of JSON, and back (docs/operate/store.md).

import { isUtf8 } from 'node:buffer';
import { errorText, GantryError, isJsonObject, type JsonObject, type JsonValue } from '../common/index.ts';
import { hostField, PropertyName, type StoredMessage, SysFlag } from '../message/index.ts';
import { canBeFolder } from '../store/index.ts';

/** What is kept when a message is copied into another store. */
export type CopiedMessage = Omit<
  StoredMessage,
  'physicalOffset' | 'storeSize' | 'bodyCrc' | 'offsetMessageId' | 'messageId'
>;

const INT = 2 ** 31;
const LONG = 2 ** 63;
/** Gives the lowest value of each number, and the first one that is too high. */
const NUMBERS = {
  queueId: [0, 65_536],
  queueOffset: [0, 2 ** 47],
  flag: [-INT, INT],
  sysFlag: [-INT, INT],
  reconsumeTimes: [-INT, INT],
  bornTimestamp: [-LONG, LONG],
  storeTimestamp: [0, 2 ** 48],
  preparedTransactionOffset: [-LONG, LONG],
} as const;
const FIELDS = new Set([
  ...Object.keys(NUMBERS),
  ...'topic bornHost storeHost properties body bodyBase64 msgId offsetMsgId commitLogOffset storeSize'.split(' '),
]);

/** Field names are those of RocketMQ's MessageExt. */
export function messageToJson(message: StoredMessage): JsonObject {
  const { topic, bornHost, storeHost, storeSize } = message;
  const json: JsonObject = { topic };
  for (const name in NUMBERS) {
    const value = message[name as keyof typeof NUMBERS];
    json[name] = Number.isSafeInteger(value) ? value : String(BigInt(value));
  }
  const body = Buffer.from(message.body);
  const isText = (message.sysFlag & (SysFlag.COMPRESSED | SysFlag.INNER_BATCH)) === 0 && isUtf8(body);
  return Object.assign(
    json,
    { msgId: message.messageId, offsetMsgId: message.offsetMessageId, commitLogOffset: message.physicalOffset },
    { storeSize, bornHost, storeHost, properties: Object.fromEntries(message.properties) },
    isText ? { body: body.toString() } : { bodyBase64: body.toString('base64') },
  );
}

/** Only topic and body are needed, and with `defaultTopic` only the body. @throws GantryError MESSAGE, ADDRESS. */
export function messageFromJson(line: string, now: number, defaultTopic?: string): CopiedMessage {
  const json = parseLine(line);
  const unknown = Object.keys(json).find((name) => !FIELDS.has(name));
  if (unknown !== undefined) refuse(`the field ${JSON.stringify(unknown.slice(0, 50))} is unknown`);
  const topic = textOf(json, 'topic', defaultTopic);
  if (!/^[\w%|$+.@-]+$/.test(topic) || !canBeFolder(topic)) {
    refuse('"topic" is not a valid name: use ASCII letters, digits, _ and -');
  }
  const numbers = Object.entries(NUMBERS).map(([name, [min, limit]]) => {
    const given = json[name] ?? (name.endsWith('Timestamp') ? now : 0);
    const value = typeof given !== 'object' && /^-?\d+$/.test(String(given)) ? Number(given) : Number.NaN;
    if (!(value >= min && value < limit)) refuse(`"${name}" must be a whole number from ${min} to ${limit - 1}`);
    return [name, value];
  });
  return {
    ...(Object.fromEntries(numbers) as Record<keyof typeof NUMBERS, number>),
    topic,
    bornHost: textOf(json, 'bornHost', '127.0.0.1:0'),
    storeHost: textOf(json, 'storeHost', '127.0.0.1:10911'),
    properties: propertiesOf(json['properties'] ?? {}),
    body: bodyOf(json),
  };
}

/** Returns the bytes of `ip:port` or `[ip]:port`. */
export function hostBytes(text: string): Uint8Array {
  const [, ip, port] =
    /^\[?([^\]]{1,45})\]?:(\d{1,5})$/.exec(text) ?? refuse('a host must be an IP address with a port');
  return hostField(ip!, Number(port));
}

/** Returns the number of queue offsets that a record takes. */
export function offsetsTaken({ sysFlag, properties }: CopiedMessage): number {
  if ((sysFlag & SysFlag.INNER_BATCH) === 0) return 1;
  const count = Number(properties.get(PropertyName.INNER_NUM) ?? 1);
  return Number.isInteger(count) && count >= 1 && count < 2 ** 15 ? count : 1;
}

function parseLine(line: string): JsonObject {
  let json: JsonValue;
  try {
    json = JSON.parse(line);
  } catch (error) {
    refuse(`each line must be one JSON object (${errorText(error)})`);
  }
  return isJsonObject(json) ? json : refuse('it must be one JSON object');
}

function textOf(json: JsonObject, name: string, otherwise?: string): string {
  const value = json[name] ?? otherwise;
  return typeof value === 'string'
    ? value
    : refuse(`"${name}" ${json[name] === undefined ? 'is missing' : 'must be text'}`);
}

function propertiesOf(json: JsonValue): Map<string, string> {
  if (!isJsonObject(json)) refuse('"properties" must be an object');
  const properties = new Map(Object.keys(json).map((name) => [name, textOf(json, name)]));
  for (const [name, value] of properties) {
    if (name.includes('\x01') || `${name}${value}`.includes('\x02')) {
      refuse('a property has the separator U+0001 or U+0002');
    }
  }
  return properties;
}

function bodyOf(json: JsonObject): Uint8Array {
  if (json['bodyBase64'] === undefined) return Buffer.from(textOf(json, 'body'));
  if (json['body'] !== undefined) refuse('it has both "body" and "bodyBase64"');
  const text = textOf(json, 'bodyBase64');
  const body = Buffer.from(text, 'base64');
  return body.toString('base64').startsWith(text) ? body : refuse('"bodyBase64" is not Base64');
}

function refuse(reason: string): never {
  throw new GantryError('MESSAGE', reason);
}
