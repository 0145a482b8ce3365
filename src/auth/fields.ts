// Reads parsed JSON or YAML of an unknown shape. A value of the wrong type is refused, never skipped.

import {
  FieldError,
  GantryError,
  isJsonObject,
  type JsonObject,
  parseJson,
  readList,
  readText,
} from '../common/index.ts';
import { type HeartbeatData, readHeartbeat } from '../protocol/heartbeat/index.ts';
import { ResponseCode } from '../remoting/index.ts';

export type Fields = Readonly<Record<string, unknown>>;

/** Throws an error that is answered with NO_PERMISSION. RocketMQ uses that code for invalid users and ACLs, too. */
export function refuse(reason: string): never {
  throw new GantryError('BODY', reason, { responseCode: ResponseCode.NO_PERMISSION });
}

/** Reads a field with one of the common readers, and turns its error into a refusal. */
function readOrRefuse<T>(read: (json: JsonObject, name: string) => T, fields: Fields, name: string): T {
  try {
    return read(fields as JsonObject, name);
  } catch (error) {
    if (error instanceof FieldError) refuse(`${error.field} is not ${error.expected}`);
    throw error;
  }
}

export function objectOf(value: unknown, name: string): Fields {
  if (value === undefined || value === null) return {};
  return isJsonObject(value) ? (value as Fields) : refuse(`${name} is not an object`);
}

export function parseObject(json: Uint8Array | string, references = true): Fields {
  return json.length === 0 ? {} : objectOf(parseJson(json, { references }), 'the JSON text');
}

export function listIn(fields: Fields, name: string): readonly unknown[] {
  return readOrRefuse(readList, fields, name) ?? [];
}

export function objectsIn(fields: Fields, name: string): Fields[] {
  return listIn(fields, name).map((value) => objectOf(value, `an item of ${name}`));
}

/** Returns a text field, or the empty text if it is missing. */
export function textIn(fields: Fields, name: string): string {
  return readOrRefuse(readText, fields, name) ?? '';
}

export function textsIn(fields: Fields, name: string): string[] {
  return listIn(fields, name).map((value) => textIn({ [name]: value }, name));
}

export function heartbeatIn(fields: Fields): HeartbeatData {
  return readOrRefuse(readHeartbeat, fields, 'the heartbeat');
}
