// Reads the options of a sub-command as RocketMQ's tool does. Its parser, Apache Commons CLI, takes spellings that ours
// would refuse or misread: `-t=orders`, `-topic orders`, and the beginning of a long name. Of two values it uses the first.

import { InvalidArgumentError } from 'commander';
import { usage } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';

export interface OptionRule {
  readonly letter?: string;
  /** Without a kind, the option takes a value and may be left out. */
  readonly kind?: 'required' | 'switch';
  readonly text: string;
}

/** The keys are the long names. */
export type OptionRules = Readonly<Record<string, OptionRule>>;

export class CommandLine {
  readonly #rules: OptionRules;
  readonly #values = new Map<string, string>();

  /** @throws CommandFailure if an option is unknown or lacks its value. */
  constructor(rules: OptionRules, words: readonly string[]) {
    this.#rules = rules;
    const rest = [...words];
    for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
      if (!/^--?[^-]/.test(word)) {
        warn(`"${word}" belongs to no option, and is ignored`);
        continue;
      }
      const { attached, name } = this.#optionIn(word) ?? usage(`unknown option '${word}'; see --help`);
      const value =
        rules[name]!.kind === 'switch' ? this.#switchValue(word, attached) : (attached ?? this.#take(name, rest));
      if (this.has(name)) warn(`${this.flag(name)} is given twice, and the first one counts`);
      else this.#values.set(name, value.replace(/^"([^"]*)"$/, '$1').trim());
    }
  }

  /** @throws CommandFailure if a required option is missing. */
  checkRequired(): void {
    for (const [name, { kind }] of Object.entries(this.#rules)) {
      if (kind === 'required' && !this.text(name)) usage(`${this.flag(name)} (--${name}) is required; see --help`);
    }
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  text(name: string): string | undefined {
    return this.#values.get(name);
  }

  /** As RocketMQ, this takes every word but "true" for false. */
  boolean(name: string): boolean | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (!/^(true|false)$/i.test(text)) warn(`${this.flag(name)} "${text}" is read as false, as in RocketMQ`);
    return text.toLowerCase() === 'true';
  }

  /** The default range is that of Java's `int`. */
  integer(name: string, min: number = -(2 ** 31), max: number = 2 ** 31 - 1): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (/^[+-]?\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    return usage(`${this.flag(name)} must be a whole number from ${min} to ${max}, not "${text}"`);
  }

  /** Reads a value with a parser of Gantry's own commands. */
  parsed<T>(name: string, parse: (text: string) => T): T | undefined {
    const text = this.text(name);
    try {
      return text === undefined ? undefined : parse(text);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      return usage(`${this.flag(name)} "${text}" is invalid. ${error.message}`);
    }
  }

  /** Returns the shortest spelling of an option. */
  flag(name: string): string {
    const { letter } = this.#rules[name]!;
    return letter === undefined ? `--${name}` : `-${letter}`;
  }

  #switchValue(word: string, attached: string | undefined): string {
    return attached === undefined ? '' : usage(`unknown option '${word}'; see --help`);
  }

  /** An empty shell variable leaves an option without its value, and the next option must not pass for that. */
  #take(name: string, rest: string[]): string {
    const value = rest.shift();
    // The name of an attribute has a dot, so its removal is no option.
    const isOption = value !== undefined && /^--?\w+(=|$)/.test(value) && this.#optionIn(value) !== undefined;
    return value === undefined || isOption ? usage(`${this.flag(name)} needs a value; see --help`) : value;
  }

  #optionIn(word: string): { name: string; attached: string | undefined } | undefined {
    const [, dashes, given = '', attached] = /^(--?)([^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (given === '') return undefined;
    const names = Object.keys(this.#rules);
    const short = dashes === '-' ? names.find((name) => this.#rules[name]!.letter === given[0]) : undefined;
    if (short !== undefined && given.length === 1) return { name: short, attached };
    if (names.includes(given)) return { name: given, attached };
    const begun = names.filter((name) => name.startsWith(given));
    if (begun.length === 1) return { name: begun[0]!, attached };
    return short === undefined ? undefined : { name: short, attached: word.slice(2) };
  }
}
