// This error reports an invalid JSON field. It holds the enclosing object, so a caller with the text can find the line.

import { GantryError } from '../errors.ts';
import { type JsonObject, JsonPlaces, type JsonValue, lineAt, parseJson } from './parse.ts';

export class FieldError extends GantryError {
  readonly object: object;
  readonly field: string;
  /** What the field should have been, such as "a list". */
  readonly expected: string;

  constructor(object: object, field: string, expected: string) {
    super('CONFIG_FILE', `field "${field}" is not ${expected}`, { responseCode: 1 });
    this.object = object;
    this.field = field;
    this.expected = expected;
  }

  /** Returns the line of the field in `text`. `root` must be the result of parsing `text`. */
  lineIn(text: string, root: JsonObject): number | undefined {
    const path = pathTo(this.object, root);
    if (path === undefined) return undefined;
    const places = new JsonPlaces();
    let at: JsonValue | undefined = parseJson(text, { places });
    for (const step of path) at = (at as JsonObject | undefined)?.[step];
    const place = typeof at === 'object' && at !== null ? places.placeOf(at, this.field) : undefined;
    return place === undefined ? undefined : lineAt(text, place);
  }
}

/** Returns the names that lead from `root` to an object in it. */
function pathTo(wanted: object, root: object): string[] | undefined {
  if (root === wanted) return [];
  for (const [name, value] of Object.entries(root)) {
    const rest = typeof value === 'object' && value !== null ? pathTo(wanted, value) : undefined;
    if (rest !== undefined) return [name, ...rest];
  }
  return undefined;
}
