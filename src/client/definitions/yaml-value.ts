// A value in a YAML file that knows its line, so that each mistake can name it.

import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, stringify } from 'yaml';
import { errorText, GantryError, nearestName } from '../../common/index.ts';
import { parseYaml, type YamlDocument } from './yaml-document.ts';

interface Source {
  readonly path: string;
  readonly document: YamlDocument;
  readonly lines: LineCounter;
}

export class YamlValue {
  readonly name: string;
  readonly #source: Source;
  readonly #node: unknown;
  readonly #offset: number;

  /** @throws GantryError CONFIG_FILE, as all methods do. */
  static parse(text: string, path: string): YamlValue {
    const lines = new LineCounter();
    const document = parseYaml(normalized(text), lines, (offset, reason) => {
      throw new GantryError('CONFIG_FILE', `${path}, line ${lines.linePos(offset).line}: ${reason}`);
    });
    return new YamlValue({ path, document, lines }, 'the file', document.root, 0);
  }

  private constructor(source: Source, name: string, node: unknown, offset: number) {
    this.name = name;
    this.#source = source;
    this.#offset = offset;
    this.#node = isAlias(node) ? source.document.targets.get(node) : node;
  }

  get place(): string {
    return `${this.#source.path}, line ${this.#source.lines.linePos(this.#offset).line}`;
  }

  get isNull(): boolean {
    return isScalar(this.#node) && this.#node.type === 'PLAIN' && /^(~|null|Null|NULL)$/.test(this.text());
  }

  get isList(): boolean {
    return isSeq(this.#node);
  }

  get isMap(): boolean {
    return isMap(this.#node);
  }

  refuse(reason: string): never {
    throw new GantryError('CONFIG_FILE', `${this.place}: ${reason}`);
  }

  /** Gives this value's line to an error of `read`. */
  checked<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      return this.refuse(errorText(error));
    }
  }

  /** An empty value or null counts as an empty mapping. A `known` field that is null counts as not named. */
  fields(known?: readonly string[]): Map<string, YamlValue> {
    const node = this.#node;
    const fields = new Map<string, YamlValue>();
    if (node === null || this.isNull || (isScalar(node) && !node.value)) return fields;
    if (!isMap(node)) return this.refuse(`${this.name} must be a mapping of names to values`);
    for (const { key, value } of node.items) {
      const name = this.#child('a key', key, key).text();
      const field = this.#child(name, value, key);
      if (name === '<<') field.refuse('merge keys are not supported; use a plain alias, or repeat the fields');
      if (fields.has(name)) field.refuse(`${name} appears twice`);
      if (known !== undefined && !known.includes(name)) {
        const near = nearestName(name, [...known]);
        field.refuse(
          `${name} is not known in ${this.name}; ${near ? `did you mean ${near}?` : `use ${known.join(', ')}`}`,
        );
      }
      fields.set(name, field);
    }
    return known === undefined ? fields : new Map([...fields].filter(([, field]) => !field.isNull));
  }

  list(): YamlValue[] {
    if (!isSeq(this.#node)) return this.refuse(`${this.name} must be a list, as in [a, b]`);
    return this.#node.items.map((item) => this.#child(this.name, item, item));
  }

  text(): string {
    return isScalar(this.#node) ? String(this.#node.value ?? '') : this.refuse(`${this.name} must be a single value`);
  }

  oneOf(...words: string[]): string {
    const text = this.text().toLowerCase();
    return (
      words.find((word) => word.toLowerCase() === text) ??
      this.refuse(`${this.name} must be one of ${words.join(', ')}`)
    );
  }

  boolean(): boolean {
    return this.oneOf('true', 'false') === 'true';
  }

  whole(min: number, max: number = 2 ** 31 - 1): number {
    if (/^0\d/.test(this.text())) {
      this.refuse(`${this.name} has ${this.text()}; write numbers without separators and leading zeros`);
    }
    const value = /^-?\d+$/.test(this.text()) ? Number(this.text()) : Number.NaN;
    return value >= min && value <= max
      ? value
      : this.refuse(`${this.name} must be a whole number from ${min} to ${max}`);
  }

  #child(name: string, node: unknown, at: unknown): YamlValue {
    return new YamlValue(this.#source, name, node, (isNode(at) ? at.range?.[0] : undefined) ?? this.#offset);
  }
}

/** Undoes what editors and pasting add: other line ends, non-breaking spaces, and a last `---`. Lines keep their numbers. */
function normalized(text: string): string {
  return text
    .replace(/\r\n?/g, '\n')
    .replaceAll('\u00a0', ' ')
    .trimEnd()
    .replace(/\n---$/, '');
}

export function yamlText(content: object): string {
  return stringify(content, { aliasDuplicateObjects: false }).trimEnd();
}
