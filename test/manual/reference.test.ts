// The generated pages of the reference are current, and the tables from which they take descriptions are complete.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { API_FOLDER, apiPages } from '../../scripts/reference/api.ts';
import { ERROR_PAGE } from '../../scripts/reference/error-codes.ts';
import { REPORTED_WHEN } from '../../scripts/reference/findings.ts';
import { renderReference } from '../../scripts/reference/index.ts';
import { read, sources } from '../../scripts/reference/markdown.ts';
import { LABELS, metrics } from '../../scripts/reference/metrics.ts';
import { commandNotes } from '../../scripts/reference/notes.ts';
import { succeed } from '../../src/cli/run.test.support.ts';
import { RUNBOOKS, withRunbook } from '../../src/common/runbooks.ts';
import { AdminClient } from '../../src/entry/client.ts';

const pages = renderReference();
const captured = (text: string, pattern: RegExp): string[] => Array.from(text.matchAll(pattern), ([, part]) => part!);

for (const [path, text] of Object.entries(pages)) {
  test(`${path} is current`, () => assert.ok(read(path) === text, 'it is stale; run: npm run conf'));
}

test('each note on a command is on the page of commands', () => {
  const page = pages['docs/reference/commands.md']!;
  const lost = [...commandNotes()].filter(([, text]) => !page.includes(text)).map(([heading]) => heading);
  assert.deepEqual(lost, []);
});

/** In a file that makes findings, an id is the value of `id`, of a constant, or the first argument of a helper. */
function findingIds(): string[] {
  const id = /(?:\bid:[^,\n]*?|\b(?:[A-Z_]+|id) = |\b(?:problem|finding)\(\s*)'([a-z]+(?:-[a-z]+)*)'/g;
  // `gantry migrate` has remarks of the same shape, but no runbooks.
  const paths = sources().filter((path) => !/dashboard\/web|cli\/migration/.test(path));
  const texts = paths.map(read).filter((text) => /findings\.raise|severity|Finding/.test(text));
  return [...new Set(texts.flatMap((text) => captured(text, id)))].sort();
}

test('each finding has one runbook in src/common/runbooks.ts, and a description in scripts/reference', () => {
  const ids = findingIds();
  for (const listed of [Object.values(RUNBOOKS).flatMap((list) => list.split(/\s+/)), Object.keys(REPORTED_WHEN)]) {
    const missing = ids.filter((id) => !listed.includes(id));
    const needless = listed.filter((id, at) => !ids.includes(id) || listed.indexOf(id) !== at);
    assert.deepEqual({ missing, needless }, { missing: [], needless: [] });
  }
});

test('each finding is named by a test that raises it', () => {
  const files = ['src', 'test'].flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`),
  );
  const words = new Set(
    files.filter((path) => path.endsWith('.test.ts')).flatMap((path) => read(path).split(/[^a-z-]+/)),
  );
  assert.deepEqual(
    findingIds().filter((id) => !words.has(id)),
    [],
  );
});

test('each finding has a Chinese name on the dashboard', () => {
  const [, names = ''] = read('src/monitoring/dashboard/web/chinese-events.ts').split('CHINESE_FINDINGS');
  assert.deepEqual(captured(names, /^ {2}'?([a-z-]+)'?: /gm).sort(), findingIds());
});

test('each runbook is a section of the page that the package ships', () => {
  for (const id of findingIds()) {
    const [path, anchor] = withRunbook({ id }).runbook.split('#');
    assert.match(read(path!), new RegExp(`^## ${anchor!.replaceAll('-', ' ')}$`, 'im'), id);
  }
  assert.ok(JSON.parse(read('package.json')).files.includes('docs'));
});

test('each error code is described once', () => {
  const tables = ERROR_PAGE.filter((part) => typeof part !== 'string');
  const kinds = new Set(tables.map(({ codes }) => codes));
  assert.equal(kinds.size, 4);
  for (const kind of kinds) {
    const rows = tables.filter(({ codes }) => codes === kind).flatMap((one) => one.rows);
    assert.deepEqual(rows.flatMap(([names]) => names.split(' ')).sort(), Object.keys(kind).sort());
  }
});

test('each metric is found, and has its labels listed', () => {
  const all = metrics();
  // Only the metrics of rocketmq-exporter have computed names.
  const calls = sources().flatMap((path) =>
    captured(read(path), /(?<![\w.#])(gauge|counter|histogram)\((?!`rocketmq_\$)/g),
  );
  assert.equal(all.length, calls.length);
  assert.deepEqual(
    all.filter(({ name }) => !LABELS.some(([names]) => names.test(name))),
    [],
  );
  assert.deepEqual(
    LABELS.filter(([names]) => !all.some(({ name }) => names.test(name))),
    [],
  );
});

test('each option that a client checks is in the API reference', () => {
  const rules = sources()
    .filter((path) => path.startsWith('src/client/'))
    .flatMap((path) => captured(read(path), /: (?:Rules<\w+(?:Options|Limits|Message)>) =>? \(?\{\n([\s\S]*?)^\}/gm));
  const names = new Set(rules.flatMap((text) => captured(text, /^ {2}(\w+):/gm)));
  assert.ok(names.size > 70);
  const ofClient = Object.entries(apiPages()).filter(([path]) => !/\/(test-\w+|store)\.md$/.test(path));
  const listed = captured(ofClient.map(([, text]) => text).join(''), /^\| `(\w+)\??`/gm);
  const missing = [...names].filter((name) => !listed.includes(name));
  // A proxy shares its reporters with its client, and the simulations pass a network of their own.
  assert.deepEqual(missing, ['findings', 'failStop', 'network']);
});

test('each method of AdminClient is on its page', () => {
  const headings = captured(pages[`${API_FOLDER}/admin-client.md`]!, /^### (\w+)/gm);
  const missing = Object.getOwnPropertyNames(AdminClient.prototype).filter((name) => !headings.includes(name));
  assert.deepEqual(missing, []);
});

test('gantry help prints the notes on a command and on its parent, with links as paths', async () => {
  const purge = await succeed(['help', 'topics', 'purge']);
  assert.match(purge, /^Usage: gantry topics purge[\s\S]*first computes the preview/);
  const retry = await succeed(['help', 'jobs', 'retry']);
  assert.match(retry, /Selecting jobs[\s\S]*\(docs\/reference\/commands\.md#kinds-of-errors\)/);
});
