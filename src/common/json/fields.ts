// Reads fields of a JSON object as RocketMQ does: null counts as missing, numbers may be given as text, and unknown
// fields are ignored. A field of another type is an error, because a partly understood table must not replace a good
// one.

import { FieldError } from './field-error.ts';
import type { JsonObject } from './parse.ts';
import { toJson } from './write.ts';

/** Returns an object, or undefined if missing. @throws GantryError CONFIG_FILE if it has another type. */
export function readObject(json: JsonObject, name: string): JsonObject | undefined {
  const value = json[name];
  if (value === undefined || value === null) return undefined;
  if (typeof value !== 'object' || Array.isArray(value)) throw new FieldError(json, name, 'an object');
  return value as JsonObject;
}

/**
 * Reads a table of objects, each converted by `read`. A missing table is empty. As in RocketMQ, the key identifies an
 * entry, not the name inside it.
 */
export function readTable<T>(
  json: JsonObject,
  name: string,
  read: (entry: JsonObject, key: string) => T,
): Array<[key: string, entry: T]> {
  const table = readObject(json, name) ?? {};
  const entries: Array<[string, T]> = [];
  for (const key of Object.keys(table)) {
    const entry = readObject(table, key);
    if (entry !== undefined) entries.push([key, read(entry, key)]);
  }
  return entries;
}

/** Returns a list, or undefined if missing. @throws GantryError CONFIG_FILE if it has another type. */
export function readList(json: JsonObject, name: string): readonly unknown[] | undefined {
  const value = json[name];
  if (value === undefined || value === null) return undefined;
  if (!Array.isArray(value)) throw new FieldError(json, name, 'a list');
  return value;
}

/**
 * Returns an integer, possibly given as text, or undefined if missing.
 * @throws GantryError CONFIG_FILE if it has another type.
 */
export function readInteger(json: JsonObject, name: string): number | undefined {
  const value = json[name];
  if (value === undefined || value === null) return undefined;
  return toInteger(value, name, json);
}

/**
 * Returns an i32, or undefined if missing.
 * @throws GantryError CONFIG_FILE otherwise: a Java broker could not load a file with a larger number.
 */
export function readInt32(json: JsonObject, name: string): number | undefined {
  const value = readInteger(json, name);
  if (value !== undefined && value !== (value | 0)) throw new FieldError(json, name, 'a 32-bit number');
  return value;
}

/**
 * Converts a value that is an i64 in RocketMQ. A number beyond ±(2^53 - 1) is clamped to that limit. JavaScript would
 * otherwise round it, and the rounded number might not fit into an i64 when it is saved again.
 */
export function toInteger(value: unknown, name: string, json: object = {}): number {
  const text = typeof value === 'string' && /^\s*[+-]?\d+\s*$/.test(value);
  const number = typeof value === 'bigint' || text ? Number(value) : value;
  if (typeof number !== 'number' || !Number.isInteger(number) || Math.abs(number) > 2 ** 63) {
    throw new FieldError(json, name, 'a whole number');
  }
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, number));
}

/** Returns a text, or undefined if missing. @throws GantryError CONFIG_FILE if it is an object or a list. */
export function readText(json: JsonObject, name: string): string | undefined {
  const value = json[name];
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'object') throw new FieldError(json, name, 'a text');
  return String(value);
}

/**
 * Returns a boolean, possibly given as text, or undefined if missing.
 * @throws GantryError CONFIG_FILE if it has another type.
 */
export function readBoolean(json: JsonObject, name: string): boolean | undefined {
  const value = json[name];
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'boolean') return value;
  if (value === 1 || /^true$/i.test(String(value))) return true;
  if (value === 0 || /^false$/i.test(String(value))) return false;
  throw new FieldError(json, name, 'true or false');
}

/**
 * Returns a map of texts; other values are converted to JSON. A missing map is empty.
 * @throws GantryError CONFIG_FILE if it has another type.
 */
export function readStringMap(json: JsonObject, name: string): Map<string, string> {
  const map = new Map<string, string>();
  for (const [key, value] of Object.entries(readObject(json, name) ?? {})) {
    if (value !== null) map.set(key, typeof value === 'string' ? value : toJson(value));
  }
  return map;
}

/**
 * Returns a map from integers to integers, which is empty if missing.
 * @throws GantryError CONFIG_FILE if it has another type.
 */
export function readIntegerMap(json: JsonObject, name: string): Map<number, number> {
  const map = new Map<number, number>();
  const object = readObject(json, name) ?? {};
  for (const key of Object.keys(object)) {
    const value = readInteger(object, key);
    if (value !== undefined) map.set(toInteger(key, key, object), value);
  }
  return map;
}
