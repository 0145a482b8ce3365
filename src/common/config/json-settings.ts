// Reads a JSON configuration file such as rmq-proxy.json. As in RocketMQ, comments and trailing commas are allowed.

import { errorText, GantryError } from '../index.ts';
import type { PropertyEntry } from './properties.ts';

/** Each pattern matches strings too, so that comment marks and commas inside a string are left alone. */
const COMMENTS = /"(?:\\.|[^"\\])*"|\/\/[^\n]*|\/\*[\s\S]*?\*\//g;
const TRAILING_COMMAS = /"(?:\\.|[^"\\])*"|,(?=\s*[}\]])/g;

const blankUnlessString = (token: string): string => (token[0] === '"' ? token : token.replace(/[^\n]/g, ' '));

/**
 * Whether a file is read as JSON: either it begins like JSON, or it is named *.json and contains a brace. Without the
 * second rule, JSON with stray text before it would be read as properties, and would set nothing.
 */
export function isJsonSettings(text: string, path: string): boolean {
  return /^\uFEFF?\s*(\/\/|\/\*|\{)/.test(text) || (/\.json$/i.test(path) && text.includes('{'));
}

/**
 * Returns all entries, with their values as texts. `name` stands for the file in errors.
 * @throws GantryError CONFIG_FILE
 */
export function parseJsonSettings(text: string, name: string): PropertyEntry[] {
  // Removed text is replaced with blanks, so positions don't change.
  const plain = text
    .replace(/^\uFEFF/, ' ')
    .replace(COMMENTS, blankUnlessString)
    .replace(TRAILING_COMMAS, blankUnlessString);
  let object: unknown;
  try {
    object = JSON.parse(plain);
  } catch (error) {
    throw new GantryError('CONFIG_FILE', `${name} is not JSON: ${errorText(error)}`, { cause: error });
  }
  if (typeof object !== 'object' || object === null || Array.isArray(object)) {
    throw new GantryError('CONFIG_FILE', `${name} is not a JSON object`);
  }
  return Object.entries(object).map(([key, value]) => {
    const start = Math.max(0, plain.lastIndexOf(JSON.stringify(key)));
    const line = plain.slice(0, start).split('\n').length;
    return {
      key,
      value: value === null ? '' : typeof value === 'object' ? JSON.stringify(value) : String(value),
      line,
      start,
      end: start,
    };
  });
}
