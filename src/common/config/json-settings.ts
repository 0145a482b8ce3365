// Reads a JSON configuration file such as rmq-proxy.json. As in RocketMQ, comments and trailing commas are allowed.

import { getNodeValue, type ParseError, parseTree, printParseErrorCode } from 'jsonc-parser';
import { GantryError, lineAt } from '../index.ts';
import type { PropertyEntry } from './properties.ts';

/**
 * Whether a file is read as JSON: either it begins like JSON, or it is named *.json and contains a brace. Without the
 * second rule, JSON with stray text before it would be read as properties, and would set nothing.
 */
export function isJsonSettings(text: string, path: string): boolean {
  return /^\s*(\/\/|\/\*|\{)/.test(text) || (/\.json$/i.test(path) && text.includes('{'));
}

/**
 * Returns all entries, with their values as texts. `name` stands for the file in errors.
 * @throws GantryError CONFIG_FILE
 */
export function parseJsonSettings(text: string, name: string): PropertyEntry[] {
  const errors: ParseError[] = [];
  const root = parseTree(text, errors, { allowTrailingComma: true });
  // The parser goes on after an error, and what it returns then is a guess.
  if (errors[0] !== undefined) {
    const { error, offset } = errors[0];
    throw new GantryError(
      'CONFIG_FILE',
      `${name} is not JSON: ${printParseErrorCode(error)} in line ${lineAt(text, offset)}`,
    );
  }
  if (root?.type !== 'object') throw new GantryError('CONFIG_FILE', `${name} is not a JSON object`);
  return root.children!.map(({ children, offset: start }) => {
    const [key, value] = children!.map(getNodeValue);
    const asText = typeof value === 'object' ? JSON.stringify(value) : String(value);
    return { key, value: value === null ? '' : asText, line: lineAt(text, start), start, end: start };
  });
}
