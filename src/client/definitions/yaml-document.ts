// Parses YAML up to its first mistake. The library alone would collect all mistakes, which for a file of another format
// takes more memory than a process has, and would search the whole document for each alias.

import { getHeapStatistics } from 'node:v8';
import { type Alias, Composer, type Document, isAlias, Lexer, type LineCounter, Parser, visit } from 'yaml';

export interface YamlDocument {
  readonly root: unknown;
  readonly targets: ReadonlyMap<Alias, unknown>;
}

type Refuse = (offset: number, reason: string) => never;

/** A token and its share of the nodes take less than this much of the heap. */
const TOKEN_BYTES = 350;
/** An alias is read as a copy of its anchor. All copies together may have this many characters. */
const MAX_ALIASED_LENGTH = 64 * 1024 * 1024;

export function parseYaml(text: string, lines: LineCounter, refuse: Refuse): YamlDocument {
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  // All scalars are text, so that the name 007 stays as it is. The library's own check of keys takes quadratic time.
  const composer = new Composer({ schema: 'failsafe', uniqueKeys: false });
  let first: [number, string] | undefined;
  // The composer has no option for this. It also reports what a nested call has thrown, so the first mistake is kept.
  composer['onError'] = (
    at: number | number[] | { offset: number },
    _code: string,
    reason: string,
    isWarning = false,
  ) => {
    if (isWarning) return;
    first ??= [typeof at === 'number' ? at : Array.isArray(at) ? at[0]! : at.offset, reason];
    refuse(...first);
  };
  let hasDocument = false;
  const documents: Document[] = [];
  for (const token of tokensOf(text, parser, refuse)) {
    if (token.type === 'error') refuse(token.offset, token.message);
    if (token.type === 'document' && hasDocument) {
      refuse(token.offset, 'a second document begins here; remove the line ---');
    }
    hasDocument ||= token.type === 'document';
    documents.push(...composer.next(token));
  }
  const [document] = [...documents, ...composer.end(true, text.length)];
  const [error] = document!.errors;
  if (error !== undefined) refuse(error.pos[0], error.message);
  return { root: document!.contents, targets: targetsIn(document!, refuse) };
}

function* tokensOf(text: string, parser: Parser, refuse: Refuse) {
  let room = getHeapStatistics().total_available_size / TOKEN_BYTES;
  for (const lexeme of new Lexer().lex(text)) {
    // A bracket opens a collection, which has several lists of its own.
    room -= lexeme === '{' || lexeme === '[' ? 4 : 1;
    if (room < 0) {
      refuse(
        parser.offset,
        'the rest does not fit into memory; split the file, or raise --max-old-space-size in NODE_OPTIONS',
      );
    }
    yield* parser.next(lexeme);
  }
  yield* parser.end();
}

function targetsIn(document: Document, refuse: Refuse): Map<Alias, unknown> {
  const anchors = new Map<string, { node: unknown; length: number }>();
  const targets = new Map<Alias, unknown>();
  let total = 0;
  visit(document, {
    Node(_key, node, path) {
      const [start = 0, end = 0] = node.range ?? [];
      if (node.anchor) anchors.set(node.anchor, { node, length: end - start });
      if (!isAlias(node)) return;
      const { length, node: target } = anchors.get(node.source) ?? refuse(start, 'this alias has no anchor');
      targets.set(node, target);
      total += length;
      if (total > MAX_ALIASED_LENGTH) refuse(start, 'the aliases stand for more than 64 MiB');
      for (const outer of path) if ('anchor' in outer && outer.anchor) anchors.get(outer.anchor)!.length += length;
    },
  });
  return targets;
}
