// Reads the body of a heartbeat. Java and Go clients send enums as names. C++ clients send them as numbers, write
// numbers as text, and leave out empty sets. RocketMQ has this in HeartbeatData, ConsumerData and ProducerData.

import { GantryError, isJsonObject } from '../../../common/index.ts';
import { buildSubscription, type SubscriptionData } from '../../../protocol/filter/index.ts';
import { type JsonObject, parseJson } from '../../../remoting/index.ts';
import { readBoolean, readInteger, readList, readObject, readStringMap, readText } from '../../base/json-fields.ts';
import { CONSUME_FROM, CONSUME_TYPES, type ConsumeBehaviour, MESSAGE_MODELS } from './consumer-group-info.ts';

export interface ConsumerData {
  readonly groupName: string;
  readonly behaviour: ConsumeBehaviour;
  readonly unitMode: boolean;
  readonly subscriptions: readonly SubscriptionData[];
}

/** A client's description of itself is limited to 4 KiB, so a proxy never sends more than this. */
const MAX_PROPERTY_CHARS = 4096;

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

/** Reads a name, a number, or a number as text. Anything else gives undefined. */
function readEnum<T extends string>(json: JsonObject, field: string, names: readonly T[]): T | undefined {
  const text = readText(json, field);
  if (text === undefined) return undefined;
  return /^\d+$/.test(text) ? names[Number(text)] : names.find((name) => name === text);
}

/** Parses a body that must be a JSON object. @throws GantryError JSON or CONFIG_FILE. */
export function bodyObject(body: Uint8Array): JsonObject {
  const json = body.length === 0 ? undefined : parseJson(body);
  if (!isJsonObject(json)) {
    throw new GantryError('JSON', 'the body holds no JSON object', { responseCode: 1 });
  }
  return json;
}

/** @throws GantryError JSON or CONFIG_FILE (both answered with code 1) if the body is not a heartbeat. */
export function readHeartbeat(body: Uint8Array): HeartbeatData {
  const json = bodyObject(body);
  const groups = objects(json, 'producerDataSet').map((producer) => readText(producer, 'groupName'));
  return {
    clientId: readText(json, 'clientID') ?? '',
    ...readProperties(json),
    ...(readBoolean(json, 'gantryGrpc') && { isGrpc: true }),
    heartbeatFingerprint: readInteger(json, 'heartbeatFingerprint') ?? 0,
    withoutSub: readBoolean(json, 'withoutSub') ?? false,
    producerGroups: groups.filter((group) => group !== undefined),
    consumers: objects(json, 'consumerDataSet').map(readConsumer),
  };
}

function readProperties(json: JsonObject): Pick<HeartbeatData, 'properties'> {
  const properties = readStringMap(json, 'gantryClientProperties');
  if ([...properties].flat().join('').length <= MAX_PROPERTY_CHARS) return properties.size > 0 ? { properties } : {};
  throw new GantryError('BODY', `gantryClientProperties may have ${MAX_PROPERTY_CHARS} characters`, {
    responseCode: 1,
  });
}

function readConsumer(json: JsonObject): ConsumerData {
  return {
    groupName: readText(json, 'groupName') ?? '',
    behaviour: {
      consumeType: readEnum(json, 'consumeType', CONSUME_TYPES),
      messageModel: readEnum(json, 'messageModel', MESSAGE_MODELS),
      consumeFromWhere: readEnum(json, 'consumeFromWhere', CONSUME_FROM),
    },
    unitMode: readBoolean(json, 'unitMode') ?? false,
    subscriptions: objects(json, 'subscriptionDataSet').map(readSubscription),
  };
}

/**
 * Unlike RocketMQ, this ignores the client's `tagsSet` and `codeSet`. The C++ client sends each tag's value as a number
 * in place of its hash, and the Go client hashes the bytes of UTF-8.
 */
export function readSubscription(json: JsonObject): SubscriptionData {
  const data = buildSubscription(
    readText(json, 'topic') ?? '',
    readText(json, 'subString'),
    readText(json, 'expressionType'),
    readInteger(json, 'subVersion'),
  );
  return { ...data, classFilterMode: readBoolean(json, 'classFilterMode') ?? false };
}

/** Same as `objects`, but the field is required. @throws GantryError JSON. */
export function objectsOf(json: JsonObject, field: string): JsonObject[] {
  if (readList(json, field) === undefined) {
    throw new GantryError('JSON', `the body has no list ${field}`, { responseCode: 1 });
  }
  return objects(json, field);
}

/** Returns the objects in a list field; null becomes an empty object. */
export function objects(json: JsonObject, field: string): JsonObject[] {
  return (readList(json, field) ?? []).map((value) => readObject({ [field]: value } as JsonObject, field) ?? {});
}
