// Reads the JSON bodies of requests.
//
// Unlike RocketMQ, missing or malformed fields are refused and named. RocketMQ sometimes continues with an empty name.
//
// Unlike RocketMQ, the names of a heartbeat's fields may have any case, as in RocketMQ 4.9. RocketMQ 5.5.0 registers no
// consumer of NewLife.RocketMQ, a .NET client that capitalises them.

import { GantryError, isJsonObject } from '../../../common/index.ts';
import { type JsonObject, parseJson } from '../../../remoting/index.ts';
import { readList, readObject } from '../../base/json-fields.ts';

/** Parses a body that must be a JSON object. @throws GantryError JSON or CONFIG_FILE. */
export function bodyObject(body: Uint8Array): JsonObject {
  const json = body.length === 0 ? undefined : parseJson(body);
  if (!isJsonObject(json)) {
    throw new GantryError('JSON', 'the body holds no JSON object', { responseCode: 1 });
  }
  return json;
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
