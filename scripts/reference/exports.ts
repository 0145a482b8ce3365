// Lists what each entry point exports, with the first sentence of its docstring.

import { posix } from 'node:path';
import { page, plain, read, table } from './markdown.ts';

export const ENTRY_POINTS: Readonly<Record<string, string>> = {
  index: 'All of `gantry/client`, and a test broker that is loaded when you start it.',
  client: "Producers, consumers and an admin client, for Gantry's and Java's brokers.",
  testing:
    'A broker or a replicated cluster inside a test, with a clock that you advance and faults that you switch on.',
  store: 'The storage engine without a network, and checks of a stopped store.',
  broker: 'A broker in your process, and its state as one value.',
  namesrv: 'A name server.',
  proxy: 'The proxy for gRPC clients.',
  remoting: "RocketMQ's binary protocol: server, client, frames and codes.",
};

interface Declaration {
  readonly kind: string;
  readonly doc: string;
}

/** Returns the names that a file lists in its imports or exports, each with its source and its name there. */
function listed(path: string, keyword: string): Array<{ name: string; original: string; from: string }> {
  const statement = new RegExp(`^${keyword} (?:type )?\\{([^}]*)\\}(?: from '(\\.[^']+)')?;`, 'gm');
  return [...read(path).matchAll(statement)].flatMap(([, names, from]) =>
    Array.from(
      names!.replace(/\/\/.*|\/\*.*?\*\//g, '').matchAll(/(?:type )?(\w+)(?: as (\w+))?/g),
      ([, original, name]) => ({
        name: name ?? original!,
        original: original!,
        from: from === undefined ? path : posix.join(posix.dirname(path), from),
      }),
    ),
  );
}

/** Follows a name through re-exports to its declaration. */
function declarationOf(path: string, name: string): Declaration | undefined {
  const text = read(path);
  const start = `^(?:export )?(?:declare |abstract |async )*(class|function|const|interface|type|enum)\\*? ${name}\\b`;
  if (text.includes(` * as ${name} from`)) return { kind: 'namespace', doc: '' };
  const found = new RegExp(start, 'm').exec(text);
  if (found !== null) {
    const before = text.slice(0, found.index);
    const doc = before.endsWith('*/\n') ? before.slice(before.lastIndexOf('/**') + 3, -3) : '';
    return {
      kind: found[1]!,
      doc: doc
        .replace(/\s*\n\s*\*?/g, ' ')
        .replace(/ +/g, ' ')
        .trim(),
    };
  }
  const link = [...listed(path, 'export'), ...listed(path, 'import')].find(
    (one) => one.name === name && (one.from !== path || one.original !== name),
  );
  if (link !== undefined) return declarationOf(link.from, link.original);
  const others = Array.from(text.matchAll(/^export (?:type )?\* from '([^']+)'/gm), ([, from]) =>
    posix.join(posix.dirname(path), from!),
  );
  return others.map((other) => declarationOf(other, name)).find(Boolean);
}

function summaryOf(doc: string): string {
  const sentence = /^[^@].*?(\.(?= [A-Z`@]|$)|(?= @)|$)/.exec(doc)?.[0] ?? '';
  return plain(doc.includes('@deprecated') ? `Deprecated. ${doc.split('@deprecated')[1]!.trim()}` : sentence);
}

export function exportsPage(): string {
  const sections = Object.entries(ENTRY_POINTS).flatMap(([entry, text]) => {
    const path = `src/entry/${entry}.ts`;
    const own = Array.from(read(path).matchAll(/^export (?:async )?function (\w+)/gm), ([, name]) => name!);
    const rows = [...listed(path, 'export').map(({ name }) => name), ...own].sort().map((name) => {
      const { kind = '', doc = '' } = declarationOf(path, name) ?? {};
      return [`\`${name}\``, kind, summaryOf(doc)];
    });
    return [`## gantry${entry === 'index' ? '' : `/${entry}`}`, text, table(['name', 'kind', 'summary'], rows)];
  });
  return page(
    'Exports',
    'These are all names that the package exports. Their docstrings give units, defaults and errors, and [the library](library.md) has examples.',
    ...sections,
  );
}
