// Reads and checks the values of a request to the API.

import { isRecord } from '../../../common/index.ts';
import { type Expectations, isExpected } from '../../../protocol/index.ts';
import type { Listing, Place } from '../api.ts';

export const PAGE_ROWS = 50;
export const MAX_QUEUE_ID = 65_535;

/** The status of an action whose preview no longer holds, and of one that may or may not have been carried out. */
export const OUTDATED = 412;
export const UNKNOWN = 504;

/** Ends a request with an HTTP status and a sentence for the user. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** All other values are names, keys and ids, which people paste with blanks around them. */
const VERBATIM = ['body', 'text', 'password', 'kind', 'error', 'shardingKey'];

/** The values of a query or a JSON body. An empty one counts as missing. */
export class Input {
  readonly #values = new Map<string, unknown>();
  /** A query can repeat a name, and the last value then counts. */
  readonly #repeated = new Set<string>();

  constructor(values: Iterable<[string, unknown]>) {
    for (const [name, value] of values) {
      if (this.#values.has(name)) this.#repeated.add(name);
      this.#values.set(name, value);
    }
  }

  /** Refuses an unknown or repeated field. It is for requests that would mean more if such a field were ignored. */
  expectOnly(names: readonly string[]): void {
    const unknown = [...this.#values.keys()].find((name) => !names.includes(name));
    if (unknown !== undefined) {
      throw new Refusal(
        400,
        `There is no field ${JSON.stringify(unknown.slice(0, 100))}. The fields are: ${names.join(', ')}.`,
      );
    }
    this.expectOnce(names);
  }

  expectOnce(names: readonly string[]): void {
    const repeated = names.find((name) => this.#repeated.has(name));
    if (repeated !== undefined) throw new Refusal(400, `${repeated} is given more than once.`);
  }

  /** Returns a copy in which some values are replaced. */
  with(values: Readonly<Record<string, unknown>>): Input {
    return new Input([...this.#values, ...Object.entries(values)]);
  }

  toJSON(): Record<string, unknown> {
    return Object.fromEntries(this.#values);
  }

  text(name: string, maxLength = 1024): string | undefined {
    const value = this.#values.get(name) ?? '';
    if (typeof value === 'object') throw new Refusal(400, `${name} must be a text or a number.`);
    if (String(value).length > maxLength) throw new Refusal(400, `${name} may have at most ${maxLength} characters.`);
    return (VERBATIM.includes(name) ? String(value) : String(value).trim()) || undefined;
  }

  texts(name: string): string[] | undefined {
    const value = this.#values.get(name);
    if (value === undefined || (Array.isArray(value) && value.every((one) => typeof one === 'string'))) return value;
    throw new Refusal(400, `${name} must be a list of texts.`);
  }

  expectations(): Expectations | undefined {
    const value = this.#values.get('expected');
    if (value === undefined || (isRecord(value) && Object.values(value).every(isExpected)))
      return value as Expectations;
    throw new Refusal(400, 'expected must be what a preview has returned.');
  }

  required(name: string, maxLength?: number): string {
    return this.text(name, maxLength) ?? missing(name);
  }

  whole(name: string, max: number = Number.MAX_SAFE_INTEGER): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (/^\d+$/.test(text) && Number(text) <= max) return Number(text);
    throw new Refusal(400, `${name} must be a whole number from 0 to ${max}.`);
  }

  /** The first choice is the default. */
  oneOf<const Choice extends string>(name: string, choices: readonly Choice[]): Choice {
    const text = (this.text(name) ?? choices[0]) as Choice;
    if (choices.includes(text)) return text;
    throw new Refusal(400, `${name} must be one of: ${choices.join(', ')}.`);
  }

  flag(name: string): boolean {
    return this.oneOf(name, ['false', 'true']) === 'true';
  }

  place(): Place {
    return {
      topic: this.required('topic'),
      queue: this.whole('queue', MAX_QUEUE_ID) ?? missing('queue'),
      offset: this.whole('offset') ?? missing('offset'),
    };
  }

  /** Applies `filter` and `system`. */
  filtered<Row extends { name: string; system: boolean }>(rows: readonly Row[]): Row[] {
    const filter = this.text('filter')?.toLowerCase() ?? '';
    const withSystem = this.flag('system');
    return rows.filter((row) => (withSystem || !row.system) && row.name.toLowerCase().includes(filter));
  }

  pageOf<Row>(rows: readonly Row[]): Listing<Row> {
    const pages = Math.max(1, Math.ceil(rows.length / PAGE_ROWS));
    const page = Math.min(pages, this.whole('page') || 1);
    return { rows: rows.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS), total: rows.length, page, pages };
  }
}

export function missing(name: string): never {
  throw new Refusal(400, `${name} is missing.`);
}
