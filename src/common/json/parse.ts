// Parses JSON as RocketMQ's peers write it. Java's bodies hold what JSON.parse refuses: bare numeric keys ({0:"a"}),
// objects as keys ({{"topic":"T"}:1}), references to an object that occurred before ({"$ref":"$.a.b"}, fastjson 1),
// longs beyond 2^53. Plain text goes through JSON.parse; the parser in this file is used only for text that JSON.parse
// refuses or cannot represent.

import { GantryError } from '../errors.ts';
import { setOwn } from '../own-property.ts';
import { resolveReferences } from './references.ts';

export interface JsonObject {
  [key: string]: JsonValue;
}
/**
 * The result of parsing. An object with object keys becomes a Map. On request, an integer beyond 2^53 becomes a
 * bigint.
 */
export type JsonValue =
  null | boolean | number | bigint | string | JsonValue[] | JsonObject | Map<JsonValue, JsonValue>;

export interface ParseJsonOptions {
  /** Whole numbers beyond 2^53 - 1 become bigint instead of being rounded. The default is false. */
  exactLongs?: boolean;
  /** With this, JSON.parse is never tried. The default is false. */
  lenientOnly?: boolean;
  /** Whether references are replaced by what they name. The default is true. */
  references?: boolean;
  /** Receives the position at which each field name ends. */
  places?: JsonPlaces;
  /** Called with the name and line of each duplicate field. The last one wins. */
  repeated?: (field: string, line: number) => void;
}

/** Remembers the position in the text at which the name of each field ends, so that an error can name its line. */
export class JsonPlaces {
  readonly #places = new Map<object, Map<string, number>>();

  note(object: object, field: string, at: number): void {
    this.#places.set(object, (this.#places.get(object) ?? new Map<string, number>()).set(field, at));
  }

  placeOf(object: object, field: string): number | undefined {
    return this.#places.get(object)?.get(field);
  }
}

/** Returns the line of a place in a text; the first one is 1. */
export function lineAt(text: string, place: number): number {
  let line = 1;
  for (let at = text.indexOf('\n'); at >= 0 && at < place; at = text.indexOf('\n', at + 1)) line++;
  return line;
}

/** Deeper nesting is refused, because the parser recurses. No real request or answer comes near this depth. */
const MAX_DEPTH = 256;
const LONG_NUMBER = /[:,[\s]-?[0-9]{16}/;

/**
 * Parses a text or its UTF-8 bytes.
 * @throws GantryError JSON if it is not JSON in any dialect that RocketMQ writes.
 */
export function parseJson(source: string | Uint8Array, options: ParseJsonOptions = {}): JsonValue {
  const text =
    typeof source === 'string'
      ? source
      : Buffer.from(source.buffer, source.byteOffset, source.byteLength).toString('utf8');
  const value = parseText(text, options);
  return options.references !== false && text.includes('"$ref"') ? resolveReferences(value) : value;
}

function parseText(text: string, options: ParseJsonOptions): JsonValue {
  const { lenientOnly, exactLongs, places, repeated } = options;
  const isPlain = places === undefined && repeated === undefined && !(exactLongs && LONG_NUMBER.test(text));
  if (isPlain && lenientOnly !== true) {
    try {
      return JSON.parse(text) as JsonValue;
    } catch {
      // The lenient parser decides, and says what is wrong.
    }
  }
  return new LenientParser(text, options).parse();
}

/** Matches white space and comments. */
const SPACE = /(?:[\s\uFEFF]|\/\/.*|\/\*[\s\S]*?\*\/)*/y;
const BARE_KEY = /[-+\w.$]+/y;
const NUMBER = /(-?(?:0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?)L?/y;

class LenientParser {
  readonly #text: string;
  readonly #exactLongs: boolean;
  readonly #places: JsonPlaces | undefined;
  readonly #repeated: ParseJsonOptions['repeated'];
  #at = 0;
  #depth = 0;

  constructor(text: string, options: ParseJsonOptions) {
    this.#text = text;
    this.#exactLongs = options.exactLongs === true;
    this.#places = options.places;
    this.#repeated = options.repeated;
  }

  parse(): JsonValue {
    const value = this.#value();
    this.#skipSpace();
    if (this.#at < this.#text.length) throw this.#error('text after the end');
    return value;
  }

  #value(): JsonValue {
    this.#skipSpace();
    const char = this.#text[this.#at];
    switch (char) {
      case '{':
        return this.#object();
      case '[':
        return this.#array();
      case '"':
      case "'":
        return this.#string(char);
      case 't':
        return this.#word('true', true);
      case 'f':
        return this.#word('false', false);
      case 'n':
        return this.#word('null', null);
      case 'N':
        return this.#word('NaN', null);
      default:
        return this.#number();
    }
  }

  #object(): JsonValue {
    this.#enter();
    const object: JsonObject = {};
    let map: Map<JsonValue, JsonValue> | undefined;
    this.#skipSpace();
    while (this.#text[this.#at] !== '}') {
      const key = this.#key();
      this.#places?.note(object, String(key), this.#at);
      if (this.#repeated !== undefined && typeof key === 'string' && Object.hasOwn(object, key)) {
        this.#repeated(key, lineAt(this.#text, this.#at));
      }
      this.#skipSpace();
      this.#expect(':');
      const value = this.#value();
      if (map === undefined && typeof key === 'object') map = new Map(Object.entries(object));
      if (map !== undefined) map.set(key, value);
      else setOwn(object, String(key), value);
      if (!this.#more('}')) break;
    }
    this.#expect('}');
    this.#depth--;
    return map ?? object;
  }

  /** Reads a key, which is a string, a bare number or word, or an object. */
  #key(): JsonValue {
    this.#skipSpace();
    const char = this.#text[this.#at];
    if (char === '"' || char === "'") return this.#string(char);
    if (char === '{') return this.#object();
    if (char === '[') return this.#array();
    BARE_KEY.lastIndex = this.#at;
    const match = BARE_KEY.exec(this.#text);
    if (match === null) throw this.#error('a key was expected');
    this.#at = BARE_KEY.lastIndex;
    return match[0];
  }

  #array(): JsonValue {
    this.#enter();
    const array: JsonValue[] = [];
    this.#skipSpace();
    while (this.#text[this.#at] !== ']') {
      array.push(this.#value());
      if (!this.#more(']')) break;
    }
    this.#expect(']');
    this.#depth--;
    return array;
  }

  #string(quote: string): string {
    const start = this.#at + 1;
    let end = this.#text.indexOf(quote, start);
    const plain = this.#text.slice(start, end < 0 ? start : end);
    const isEscaped = plain.includes('\\');
    if (isEscaped) {
      end = start;
      while (end < this.#text.length && this.#text[end] !== quote) end += this.#text[end] === '\\' ? 2 : 1;
    }
    if (end < 0 || end >= this.#text.length) throw this.#error('a string does not end');
    this.#at = end + 1;
    return isEscaped ? this.#unescape(this.#text.slice(start, end)) : plain;
  }

  #unescape(raw: string): string {
    return raw.replace(/\\(?:u([0-9a-fA-F]{4})|([\s\S]))/g, (_all, digits: string | undefined, letter: string) => {
      if (digits !== undefined) return String.fromCharCode(Number.parseInt(digits, 16));
      const index = `"\\/bfnrt'`.indexOf(letter);
      if (index < 0) throw this.#error(`the escape \\${letter} means nothing`);
      return `"\\/\b\f\n\r\t'`[index]!;
    });
  }

  #word<T>(word: string, value: T): T {
    if (!this.#text.startsWith(word, this.#at)) throw this.#error('a value was expected');
    this.#at += word.length;
    return value;
  }

  #number(): number | bigint {
    NUMBER.lastIndex = this.#at;
    const match = NUMBER.exec(this.#text);
    if (match === null) throw this.#error('a value was expected');
    this.#at = NUMBER.lastIndex;
    const [, digits, fraction, exponent] = match;
    const value = Number(digits);
    const isWhole = fraction === undefined && exponent === undefined;
    if (this.#exactLongs && isWhole && !Number.isSafeInteger(value) && digits!.length < 100) return BigInt(digits!);
    return value;
  }

  /** Moves to the next entry, and returns false at the end. fastjson accepts missing commas and a trailing comma. */
  #more(close: string): boolean {
    this.#skipSpace();
    if (this.#text[this.#at] === ',') this.#at++;
    this.#skipSpace();
    return this.#text[this.#at] !== close;
  }

  #enter(): void {
    if (++this.#depth > MAX_DEPTH) throw this.#error(`nested deeper than ${MAX_DEPTH}`);
    this.#at++;
  }

  #expect(char: string): void {
    if (this.#text[this.#at] !== char) throw this.#error(`${char} was expected`);
    this.#at++;
  }

  #skipSpace(): void {
    let code = this.#text.charCodeAt(this.#at);
    while (code === 0x20 || (code >= 0x09 && code <= 0x0d)) code = this.#text.charCodeAt(++this.#at);
    // A slash begins a comment.
    if (code !== 0x2f && code < 0x80) return;
    SPACE.lastIndex = this.#at;
    SPACE.test(this.#text);
    this.#at = SPACE.lastIndex;
  }

  #error(what: string): GantryError {
    const column = this.#at - this.#text.lastIndexOf('\n', this.#at - 1);
    return new GantryError('JSON', `not JSON at line ${lineAt(this.#text, this.#at)}, character ${column}: ${what}`, {
      responseCode: 1,
    });
  }
}

/** Arrays, and the maps that stand for objects with keys other than strings, are not JSON objects. */
export function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Map);
}
