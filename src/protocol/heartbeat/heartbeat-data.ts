// Reads the body of a heartbeat. The broker, the check of permissions and the proxy all use this reader, so that they
// agree on the groups that a client joins. RocketMQ has this in HeartbeatData, ConsumerData and ProducerData.
//
// Java and Go clients send enums as names. C++ clients send them as numbers, write numbers as text, and leave out empty
// sets. NewLife.RocketMQ, a .NET client, capitalises the names of fields, so case is ignored, as in RocketMQ 4.9.
//
// The broker trusts only the filter expression, and computes the tags and their hashes from it. These fields differ
// between clients:
//
// - all names: NewLife.RocketMQ, a .NET client, capitalises them. What the broker does: It ignores case, and refuses a
//   heartbeat that has two spellings of one name with different values.
// - all numbers: NewLife.RocketMQ leaves out a number that is 0, also the `queueId` of a lock. What the broker does: It
//   reads a missing number as 0, as Java does.
// - `codeSet`, `tagsSet`: C++, and so the classic Python packages, send each tag's value as a number, which is mostly
//   0. Go hashes the bytes of UTF-8, which is wrong outside ASCII. What the broker does: It ignores both.
// - `subString` of a pull consumer: Java's `DefaultMQPullConsumer`, C++ and NewLife.RocketMQ send `*` for a registered
//   topic, and the real filter in each pull. What the broker does: Lag, reports of losses and traces use the filter of
//   the pulls. If another member has a different filter, such a member counts as wanting every message.
// - `subVersion`: Go sends nanoseconds, and 0 in the pulls of a push consumer. The others send milliseconds. What the
//   broker does: It ignores the version, and drops a filter when the member that has it leaves.
// - `consumeFromWhere`: Pull consumers always send "last offset", wherever they really begin. What the broker does: It
//   uses the field only if the client is a push consumer.
// - `messageModel` of Go before 2.1.0: always `CLUSTERING`. What the broker does: It can't tell that such a group
//   broadcasts, so members with different filters wait for each other.

import { isDeepStrictEqual } from 'node:util';
import {
  FieldError,
  GantryError,
  type JsonObject,
  readBoolean,
  readInteger,
  readList,
  readObject,
  readStringMap,
  readText,
} from '../../common/index.ts';
import { buildSubscription, type SubscriptionData } from '../filter/index.ts';

/** The values are RocketMQ's, and so is their order, since some clients send the index instead of the name. */
const CONSUME_TYPES = ['CONSUME_ACTIVELY', 'CONSUME_PASSIVELY', 'CONSUME_POP'] as const;
const MESSAGE_MODELS = ['BROADCASTING', 'CLUSTERING', 'LITE_SELECTIVE'] as const;
const CONSUME_FROM = [
  'CONSUME_FROM_LAST_OFFSET',
  'CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST',
  'CONSUME_FROM_MIN_OFFSET',
  'CONSUME_FROM_MAX_OFFSET',
  'CONSUME_FROM_FIRST_OFFSET',
  'CONSUME_FROM_TIMESTAMP',
] as const;
/** A client's description of itself is limited to 4 KiB, so a proxy never sends more than this. */
const MAX_PROPERTY_CHARS = 4096;

/** How a group's clients consume. A field is undefined if the client sent an unknown name. */
export interface ConsumeBehaviour {
  readonly consumeType: (typeof CONSUME_TYPES)[number] | undefined;
  readonly messageModel: (typeof MESSAGE_MODELS)[number] | undefined;
  readonly consumeFromWhere: (typeof CONSUME_FROM)[number] | undefined;
}

export interface ConsumerData {
  readonly groupName: string;
  readonly behaviour: ConsumeBehaviour;
  readonly unitMode: boolean;
  readonly subscriptions: readonly SubscriptionData[];
}

export interface HeartbeatData {
  /** A gRPC client's description of itself, which Gantry's proxy passes on. */
  readonly properties?: ReadonlyMap<string, string>;
  readonly clientId: string;
  /** Gantry's proxy marks the heartbeats of gRPC clients. */
  readonly isGrpc?: boolean;
  /** This is 0 in version 1 of the heartbeat. */
  readonly heartbeatFingerprint: number;
  /** True if the heartbeat leaves out the subscriptions; the known ones stay valid. */
  readonly withoutSub: boolean;
  readonly producerGroups: readonly string[];
  readonly consumers: readonly ConsumerData[];
}

/** @throws GantryError CONFIG_FILE or BODY (both answered with code 1), or SUBSCRIPTION for an invalid expression. */
export function readHeartbeat(json: JsonObject): HeartbeatData {
  const groups = field(json, 'producerDataSet', readObjects).map(groupOf);
  return {
    clientId: field(json, 'clientID', readText) ?? '',
    ...readProperties(json),
    ...(field(json, 'gantryGrpc', readBoolean) && { isGrpc: true }),
    heartbeatFingerprint: field(json, 'heartbeatFingerprint', readInteger) ?? 0,
    withoutSub: field(json, 'withoutSub', readBoolean) ?? false,
    producerGroups: groups.filter((group) => group !== undefined),
    consumers: field(json, 'consumerDataSet', readObjects).map(readConsumer),
  };
}

/**
 * Unlike RocketMQ, this ignores the client's `tagsSet` and `codeSet`. The C++ client sends each tag's value as a number
 * in place of its hash, and the Go client hashes the bytes of UTF-8.
 */
export function readSubscription(json: JsonObject): SubscriptionData {
  const data = buildSubscription(
    field(json, 'topic', readText) ?? '',
    field(json, 'subString', readText),
    field(json, 'expressionType', readText),
    field(json, 'subVersion', readInteger),
  );
  return { ...data, classFilterMode: field(json, 'classFilterMode', readBoolean) ?? false };
}

/** Returns a heartbeat without the given groups. All else stays as the client wrote it. @throws GantryError */
export function withoutGroups(json: JsonObject, consumerGroup?: string, producerGroup?: string): JsonObject {
  const rest = { ...json };
  for (const [list, group] of Object.entries({ consumerDataSet: consumerGroup, producerDataSet: producerGroup })) {
    for (const name of spellingsOf(json, list))
      rest[name] = readObjects(json, name).filter((one) => groupOf(one) !== group);
  }
  return rest;
}

function groupOf(json: JsonObject): string | undefined {
  return field(json, 'groupName', readText);
}

function readConsumer(json: JsonObject): ConsumerData {
  return {
    groupName: groupOf(json) ?? '',
    behaviour: {
      consumeType: readEnum(json, 'consumeType', CONSUME_TYPES),
      messageModel: readEnum(json, 'messageModel', MESSAGE_MODELS),
      consumeFromWhere: readEnum(json, 'consumeFromWhere', CONSUME_FROM),
    },
    unitMode: field(json, 'unitMode', readBoolean) ?? false,
    subscriptions: field(json, 'subscriptionDataSet', readObjects).map(readSubscription),
  };
}

function readProperties(json: JsonObject): Pick<HeartbeatData, 'properties'> {
  const properties = field(json, 'gantryClientProperties', readStringMap);
  if ([...properties].flat().join('').length <= MAX_PROPERTY_CHARS) return properties.size > 0 ? { properties } : {};
  throw new GantryError('BODY', `gantryClientProperties may have ${MAX_PROPERTY_CHARS} characters`, {
    responseCode: 1,
  });
}

/** Reads a name, a number, or a number as text. Anything else gives undefined. */
function readEnum<T extends string>(json: JsonObject, name: string, values: readonly T[]): T | undefined {
  const text = field(json, name, readText);
  if (text === undefined) return undefined;
  return /^\d+$/.test(text) ? values[Number(text)] : values.find((value) => value === text);
}

/** Returns the objects in a list field; null becomes an empty object. */
function readObjects(json: JsonObject, name: string): JsonObject[] {
  return (readList(json, name) ?? []).map((value) => readObject({ [name]: value } as JsonObject, name) ?? {});
}

/**
 * Reads a field whatever the case of its name. Two spellings with different values are refused: a proxy passes the body
 * on, and a broker of another version could read the value that the proxy has not checked.
 */
function field<T>(json: JsonObject, name: string, read: (json: JsonObject, name: string) => T): T {
  const [first = name, ...others] = spellingsOf(json, name);
  if (others.some((other) => !isDeepStrictEqual(json[other], json[first]))) {
    throw new FieldError(json, name, 'the same in all its spellings');
  }
  return read(json, first);
}

function spellingsOf(json: JsonObject, name: string): string[] {
  const wanted = name.toLowerCase();
  return Object.keys(json).filter((key) => key.length === wanted.length && key.toLowerCase() === wanted);
}
