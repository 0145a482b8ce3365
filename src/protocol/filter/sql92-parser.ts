// Parses SQL92 by recursive descent, with the grammar of RocketMQ 5.5 (rocketmq-filter, SelectorParser.jj). The result is
// a plain tree, whose operands sql92-tree.ts then checks.
//
// That grammar does not require the text to end after the expression. Whatever follows a complete expression and cannot
// continue it is ignored, as long as it begins with a valid token. It also never backtracks: once an operator appears
// where one is allowed, its operands must follow.
//
// A syntax error has RocketMQ's message, because users search for that text. It lists the tokens that Java's parser
// expected. So at each decision, the parser notes the kinds of tokens that would have been accepted, and it clears that
// set whenever it takes a token. After a failure, the set holds what was expected at that place.

import { GantryError } from '../../common/index.ts';
import { Kind, type Token, tokenAt } from './sql92-lexer.ts';

export type Order = '>' | '>=' | '<' | '<=';
export type Part = 'CONTAINS' | 'STARTSWITH' | 'ENDSWITH';

/** An expression whose types are not checked yet. */
export type Raw =
  | { kind: 'text' | 'decimal' | 'float'; text: string }
  | { kind: 'boolean'; value: boolean }
  | { kind: 'null' }
  | { kind: 'property'; name: string }
  | { kind: 'negate' | 'not'; of: Raw }
  | { kind: 'and' | 'or'; items: Raw[] }
  | { kind: 'equal' | 'notEqual'; left: Raw; right: Raw }
  | { kind: 'isNull' | 'isNotNull'; left: Raw }
  | { kind: 'order'; op: Order; left: Raw; right: Raw }
  | { kind: 'part'; what: Part; not: boolean; left: Raw; text: string }
  | { kind: 'between'; not: boolean; left: Raw; low: Raw; high: Raw }
  | { kind: 'in'; not: boolean; left: Raw; texts: string[] };

/** RocketMQ's error texts name the kinds of tokens like this. */
const NAMES = [
  ...['<EOF>', '" "', '"\\t"', '"\\n"', '"\\r"', '"\\f"', '<LINE_COMMENT>', '<BLOCK_COMMENT>'],
  ...['"NOT"', '"AND"', '"OR"', '"BETWEEN"', '"IN"', '"TRUE"', '"FALSE"', '"NULL"', '"IS"'],
  ...['"CONTAINS"', '"STARTSWITH"', '"ENDSWITH"'],
  ...['<DECIMAL_LITERAL>', '<FLOATING_POINT_LITERAL>', '<EXPONENT>', '<STRING_LITERAL>', '<ID>'],
  ...['"="', '"<>"', '">"', '">="', '"<"', '"<="', '"("', '","', '")"', '"+"', '"-"'],
];
const { EOF, NOT, AND, OR, BETWEEN, IN, TRUE, FALSE, NULL, IS, CONTAINS, STARTSWITH, ENDSWITH } = Kind;
const { DECIMAL, FLOAT, STRING, ID, EQ, NE, GT, GE, LT, LE, OPEN, COMMA, CLOSE, PLUS, MINUS } = Kind;

/** Returns a set of kinds as a bit mask. The kinds before NOT are never expected, so the others fit into 32 bits. */
function setOf(...kinds: number[]): number {
  return kinds.reduce((set, kind) => set | (1 << (kind - NOT)), 0);
}

function has(set: number, kind: number): boolean {
  return kind >= NOT && (set & (1 << (kind - NOT))) !== 0;
}

const ORDERS = setOf(GT, GE, LT, LE);
/** The tokens that may follow NOT in a comparison. */
const NEGATED = setOf(CONTAINS, STARTSWITH, ENDSWITH, BETWEEN, IN);
const COMPARISONS = setOf(NOT) | NEGATED | ORDERS;
const EQUALITIES = setOf(IS, EQ, NE);
const OPERANDS = setOf(MINUS, NOT, OPEN, ID, TRUE, FALSE, NULL, DECIMAL, FLOAT, STRING);

/** @throws GantryError SUBSCRIPTION (code 23) for a syntax error, RangeError if the text is nested too deeply. */
export function parse(text: string): Raw {
  return new Parser(text).or();
}

/** Returns the error that refuses an expression. `text` is in RocketMQ's words. */
export function refusal(text: string): GantryError {
  return new GantryError('SUBSCRIPTION', text, { responseCode: 23 });
}

class Parser {
  readonly #text: string;
  /** The next token, which is not taken yet. */
  #token: Token;
  #expected = 0;
  #isInPlus = false;

  constructor(text: string) {
    this.#text = text;
    this.#token = tokenAt(text, 0);
  }

  or(): Raw {
    const items = [this.#and()];
    while (this.#accept(OR)) items.push(this.#and());
    return items.length === 1 ? items[0]! : { kind: 'or', items };
  }

  #and(): Raw {
    const items = [this.#equality()];
    while (this.#accept(AND)) items.push(this.#equality());
    return items.length === 1 ? items[0]! : { kind: 'and', items };
  }

  #equality(): Raw {
    let left = this.#comparison();
    while (this.#isOneOf(EQUALITIES)) {
      const { kind } = this.#advance();
      if (kind !== IS) left = { kind: kind === EQ ? 'equal' : 'notEqual', left, right: this.#comparison() };
      else {
        const not = this.#token.kind !== NULL;
        if (not && !this.#accept(NOT)) this.#fail(NULL);
        this.#take(NULL);
        left = { kind: not ? 'isNotNull' : 'isNull', left };
      }
    }
    return left;
  }

  #comparison(): Raw {
    let left = this.#unary();
    while (this.#isOneOf(COMPARISONS)) {
      const not = this.#token.kind === NOT;
      if (not && !has(NEGATED, this.#following().kind)) {
        this.#expected |= NEGATED | ORDERS;
        this.#fail();
      }
      if (not) this.#advance();
      const { kind, image } = this.#advance();
      if (has(ORDERS, kind)) left = { kind: 'order', op: image as Order, left, right: this.#unary() };
      else if (kind === BETWEEN) {
        const low = this.#unary();
        this.#take(AND);
        left = { kind: 'between', not, left, low, high: this.#unary() };
      } else if (kind === IN) {
        this.#take(OPEN);
        const texts = [unquoted(this.#take(STRING))];
        while (this.#accept(COMMA)) texts.push(unquoted(this.#take(STRING)));
        this.#take(CLOSE);
        left = { kind: 'in', not, left, texts };
      } else left = { kind: 'part', what: image.toUpperCase() as Part, not, left, text: unquoted(this.#take(STRING)) };
    }
    return left;
  }

  #unary(): Raw {
    if (this.#token.kind === PLUS) return this.#plus();
    if (!this.#isOneOf(OPERANDS)) this.#fail(PLUS);
    const token = this.#advance();
    switch (token.kind) {
      case MINUS:
      case NOT:
        return { kind: token.kind === MINUS ? 'negate' : 'not', of: this.#unary() };
      case OPEN: {
        const inner = this.or();
        this.#take(CLOSE);
        return inner;
      }
      case ID:
        return { kind: 'property', name: token.image };
      case STRING:
        return { kind: 'text', text: unquoted(token) };
      case DECIMAL:
      case FLOAT:
        return { kind: token.kind === DECIMAL ? 'decimal' : 'float', text: token.image };
      default:
        return token.kind === NULL ? { kind: 'null' } : { kind: 'boolean', value: token.kind === TRUE };
    }
  }

  /** Java's parser looks ahead over the whole operand of a plus sign, so it reports an error there at the outermost sign. */
  #plus(): Raw {
    const sign = this.#token;
    const expected = this.#expected;
    const wasInPlus = this.#isInPlus;
    this.#isInPlus = true;
    try {
      this.#advance();
      return this.#unary();
    } catch (error) {
      if (wasInPlus || !(error instanceof GantryError)) throw error;
      this.#token = sign;
      this.#expected = expected | OPERANDS;
      return this.#fail();
    } finally {
      this.#isInPlus = wasInPlus;
    }
  }

  #isOneOf(kinds: number): boolean {
    if (this.#token.kind === Kind.NOTHING) throw refusal(lexicalComplaint(this.#text, this.#token.at));
    if (has(kinds, this.#token.kind)) return true;
    this.#expected |= kinds;
    return false;
  }

  /** Takes the next token if it is of this kind. */
  #accept(kind: number): boolean {
    const isNext = this.#isOneOf(1 << (kind - NOT));
    if (isNext) this.#advance();
    return isNext;
  }

  #take(kind: number): Token {
    const token = this.#token;
    return this.#accept(kind) ? token : this.#fail();
  }

  /** Takes the next token, whatever it is. An invalid token after it is reported only once it is examined. */
  #advance(): Token {
    const token = this.#token;
    this.#token = tokenAt(this.#text, token.at + token.image.length);
    this.#expected = 0;
    return token;
  }

  /** Returns the token after the next one. */
  #following(): Token {
    const token = tokenAt(this.#text, this.#token.at + this.#token.image.length);
    if (token.kind === Kind.NOTHING) throw refusal(lexicalComplaint(this.#text, token.at));
    return token;
  }

  /** @param lookedFor a kind that Java's parser tries by looking ahead. Its message lists that after the others. */
  #fail(lookedFor?: number): never {
    const token = this.#token;
    const names = NAMES.filter((_, kind) => has(this.#expected, kind));
    if (lookedFor !== undefined) names.push(NAMES[lookedFor]!);
    const found = token.kind === EOF ? NAMES[EOF]! : ` ${NAMES[token.kind]} "${escaped(token.image)} "`;
    const { line, column } = place(this.#text, Math.min(token.at, this.#text.length - 1));
    throw refusal(
      `org.apache.rocketmq.filter.parser.ParseException: Encountered "${found}" at line ${line}, column ${column}.\n` +
        `Was expecting${names.length === 1 ? '' : ' one of'}:\n    ${names.map((name) => `${name} ...\n    `).join('')}`,
    );
  }
}

function unquoted({ image }: Token): string {
  return image.slice(1, -1).replaceAll("''", "'");
}

/** Returns the error text for an invalid character, or for an unterminated string or comment. */
function lexicalComplaint(text: string, at: number): string {
  const open = text[at] === "'" || text.startsWith('/*', at);
  const last = open ? text.length - 1 : at;
  let { line, column } = place(text, last);
  const before = 'org.apache.rocketmq.filter.parser.TokenMgrError: Lexical error at line';
  const after = `after : "${open && last > at ? escaped(text.slice(at)) : ''}"`;
  if (last < text.length - 1) {
    return `${before} ${line}, column ${column}.  Encountered: "${escaped(text[at]!)}" (${text.charCodeAt(at)}), ${after}`;
  }
  if (text[last] === '\n' || text[last] === '\r') {
    line++;
    column = 0;
  } else column++;
  return `${before} ${line}, column ${column}.  Encountered: <EOF> ${after}`;
}

/** Returns the line and column of a character, from 1; a tab goes to the next multiple of eight. */
function place(text: string, at: number): { line: number; column: number } {
  let line = text === '' ? 0 : 1;
  let column = 0;
  for (let i = 0; i <= at; i++) {
    column++;
    const before = text[i - 1];
    if (before === '\n' || (before === '\r' && text[i] !== '\n')) {
      line++;
      column = 1;
    }
    if (text[i] === '\t') column += 7 - ((column - 1) % 8);
  }
  return { line, column };
}

const ESCAPES: Record<string, string> = {
  '\0': '',
  '\b': '\\b',
  '\t': '\\t',
  '\n': '\\n',
  '\f': '\\f',
  '\r': '\\r',
  '"': '\\"',
  "'": "\\'",
  '\\': '\\\\',
};

function escaped(text: string): string {
  let result = '';
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    const code = text.charCodeAt(i);
    result += ESCAPES[char] ?? (code < 0x20 || code > 0x7e ? `\\u${code.toString(16).padStart(4, '0')}` : char);
  }
  return result;
}
