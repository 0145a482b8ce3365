// Runs a release's own tests of the client and the test broker against today's package.
//
// Those tests import source files, not entry points. Each such import is led through a module that takes the public
// names from today's package, and leaves the others, such as the fake broker's record writer, as the release had them.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { transformSync } from 'esbuild';
import type { Check, Outcome, Subject } from './check.ts';
import { CHANGED_TESTS } from './exceptions.ts';
import { Run } from './process.ts';

const FOLDERS = ['dist/src/client', 'dist/src/testing'];
const IMPORT = /(?<=from ')\.[^']+\.js(?=')/g;
const isTestFile = (path: string): boolean => /\.test(\.support)?\.js$/.test(path);

/** A test file that names none of these tests only parts that no program can reach. */
const PUBLIC_USE =
  /\b(startBroker|startCluster|AdminClient|\w*Producer|(Push|Pull|Simple)Consumer|ClientInstance|encodeMessage|allocateAveragely|MessageSelector|decompressBody)\b/;

/** These take many seconds, or test the broker more than the calls of a program. */
const SLOW =
  /^(dead-letters|restarts|start-broker|start-cluster|wrong-values|grpc-faults|message-rows|queue-kinds|sql-filter|static-topics|transactions-by-proxy|worker)\./;

function sourceOf(subject: Subject, path: string): string {
  let text = readFileSync(path, 'utf8');
  for (const { release, source, instead = source.replace('test', 'test.skip') } of CHANGED_TESTS) {
    if (release === subject.release.commit) text = text.replaceAll(source, instead);
  }
  return text;
}

/** Returns the code of a test file and its helpers, without comments, layout and imports. */
function codeOf(subject: Subject, file: string): string {
  const paths = new Set([file]);
  const codes: string[] = [];
  for (const path of paths) {
    const text = sourceOf(subject, path);
    for (const [specifier] of text.matchAll(IMPORT)) {
      if (isTestFile(specifier)) paths.add(resolve(dirname(path), specifier));
    }
    codes.push(transformSync(text.replaceAll(/^import [^;]+;/gm, ''), { minifyWhitespace: true }).code);
  }
  return codes.sort().join();
}

class Redirection {
  readonly #subject: Subject;
  readonly #folder: string;
  /** The entry point of today's package that exports each name. */
  readonly #homes = new Map<string, string>();
  readonly #copies = new Map<string, string>();

  constructor(subject: Subject, folder: string) {
    this.#subject = subject;
    this.#folder = folder;
  }

  /** Returns the path of a copy of the test file, whose imports are redirected. */
  async of(test: string): Promise<string> {
    const { current } = this.#subject;
    for (const specifier of current.entries.keys()) {
      for (const name of Object.keys(await current.load(specifier))) this.#homes.set(name, current.urlOf(specifier));
    }
    return this.#copy(test);
  }

  async #copy(path: string): Promise<string> {
    let copy = this.#copies.get(path);
    if (copy !== undefined) return copy;
    copy = join(this.#folder, `${this.#copies.size}-${basename(path, '.js')}.mjs`);
    this.#copies.set(path, copy);
    writeFileSync(copy, isTestFile(path) ? await this.#redirected(path) : await this.#standIn(path));
    return copy;
  }

  async #redirected(path: string): Promise<string> {
    const text = sourceOf(this.#subject, path)
      .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href))
      .replaceAll('import.meta.dirname', JSON.stringify(dirname(path)));
    const urls = new Map<string, string>();
    for (const [specifier] of text.matchAll(IMPORT)) {
      urls.set(specifier, pathToFileURL(await this.#copy(resolve(dirname(path), specifier))).href);
    }
    return text.replaceAll(IMPORT, (specifier) => urls.get(specifier)!);
  }

  async #standIn(path: string): Promise<string> {
    const url = pathToFileURL(path).href;
    const names = Object.keys(await import(url)).filter((name) => this.#homes.has(name));
    // A named export takes precedence over `export *`.
    return [
      `export * from '${url}';`,
      ...names.map((name) => `export { ${name} } from '${this.#homes.get(name)}';`),
    ].join('\n');
  }
}

/** Reads the tests that have no subtests, and the errors of those that failed, from the output of `node --test`. */
function outcomeOf(file: string, tap: string): Outcome {
  const results = [...tap.matchAll(/^( *)(not )?ok \d+ - (.*)\n\1 {2}---\n([\s\S]*?)^\1 {2}\.\.\.$/gm)];
  const breaks = results
    .filter(([, , not, , fields]) => not !== undefined && !fields!.includes('subtestsFailed'))
    .map(([, , , name, fields]) => ({
      id: `test ${basename(file, '.test.js')}: ${name}`,
      detail: /error: ([\s\S]*?)\n *(code|stack):/.exec(fields!)?.[1]?.slice(0, 800) ?? '',
    }));
  return { compared: results.filter(([, , , name]) => !name!.includes('# SKIP')).length, breaks };
}

export function oldTests(subject: Subject): Check[] {
  const { root } = subject.released;
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(root, folder, name)),
  ).filter((path) => path.endsWith('.test.js') && PUBLIC_USE.test(readFileSync(path, 'utf8')));
  return files.sort().map((file) => ({
    name: `tests ${relative(join(root, 'dist/src'), file).replace(/\.test\.js$/, '')}`,
    isSlow: SLOW.test(basename(file)),
    identity: () => codeOf(subject, file),
    async run(folder) {
      const copy = await new Redirection(subject, folder).of(file);
      const run = new Run(process.execPath, ['--test-reporter=tap', copy], { cwd: root });
      const code = await run.ended;
      const outcome = outcomeOf(file, run.stdout);
      if (code !== 0 && outcome.breaks.length === 0) throw new Error(`it has ended with ${code}: ${run.output}`);
      return outcome;
    },
  }));
}
