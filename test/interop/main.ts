// The command `npm run test:interop [-- FILTER…]`: runs Gantry against the Java, Go and Python clients, the Java broker and
// the Java store, and ends with one line `N passed, N failed`.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Ports } from '../../src/common/free-ports.test.support.ts';
import { errorText } from '../../src/common/index.ts';
import { useClassArchives } from './class-archive.ts';
import { runSuite, type Suite, type SuiteResult, selected } from './runner.ts';
import { SMOKE, suites } from './scenarios/index.ts';
import type { SystemKind } from './system.ts';
import { type Need, prepareTools, withJavaProxy } from './toolchain.ts';

const USAGE = `usage: npm run test:interop -- [options] [PART OF A SCENARIO NAME…]
  --smoke        each real client, each kind of message, and the Java broker, briefly
  --long         adds the suites that take minutes
  --only-long    runs those alone
  --list         names the scenarios
  --prepare      only downloads and builds what the scenarios need
  --system java  puts a Java broker in Gantry's place, which tells whether a scenario itself is right
  --lanes N      runs so many suites side by side (default 3)
  --keep         leaves the directories`;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    system: { type: 'string', default: 'gantry' },
    lanes: { type: 'string', default: '3' },
    smoke: { type: 'boolean', default: false },
    long: { type: 'boolean', default: false },
    'only-long': { type: 'boolean', default: false },
    prepare: { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
    list: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

if (values.help || (values.system !== 'gantry' && values.system !== 'java')) {
  print(USAGE);
  process.exit(values.help ? 0 : 2);
}

const filters = values.smoke ? [...SMOKE, ...positionals] : positionals;
const matching = suites.filter((suite) => selected(suite, filters).length > 0);
const chosen = matching.filter((suite) => values.long || (suite.long === true) === values['only-long']);
if (chosen.length === 0) print(matching.length > 0 ? 'these scenarios run with --long' : 'no scenario has such a name');
if (values.list) {
  for (const suite of chosen) for (const scenario of selected(suite, filters)) print(`${suite.name}/${scenario.name}`);
  process.exit(0);
}
process.exit(await main());

async function main(): Promise<number> {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-interop-'));
  const began = performance.now();
  const results: SuiteResult[] = [];
  let failed = 0;
  try {
    const needs = new Set<Need>(chosen.flatMap((suite) => suite.needs));
    if (values.system === 'java') needs.add('java');
    const tools = prepareTools(needs, print);
    const isProxied = (suite: Suite): boolean => values.system === 'java' && suite.broker?.grpcPort !== undefined;
    if (tools.java !== undefined && chosen.some((suite) => suite.hasJavaProxy === true || isProxied(suite))) {
      tools.java = withJavaProxy(tools.java, print);
    }
    const prepared: Suite[] = [];
    for (const suite of chosen) {
      try {
        if (suite.needs.every((need) => tools.missing[need] === undefined)) await suite.prepare?.(print);
        prepared.push(suite);
      } catch (error) {
        print(`FAIL ${suite.name} cannot be prepared: ${errorText(error)}`);
        failed++;
      }
    }
    const ports = new Ports();
    const options = { dir, sutKind: values.system as SystemKind, tools, ports, filters, print };
    await useClassArchives(tools, options);
    const waiting = values.prepare ? [] : prepared;
    const lane = async (): Promise<void> => {
      for (let suite = waiting.shift(); suite !== undefined; suite = waiting.shift()) {
        results.push(await runSuite(suite, options));
      }
    };
    await Promise.all(Array.from({ length: Math.max(1, Number(values.lanes) || 1) }, lane));
  } catch (error) {
    print(error instanceof Error ? error.message : String(error));
    failed++;
  }
  print('');
  for (const result of results) {
    const skipped = result.skipped > 0 ? `, ${result.skipped} skipped` : '';
    print(
      `${result.name}: ${result.passed} passed, ${result.failed} failed${skipped}, ${result.minutes.toFixed(1)} min`,
    );
  }
  print(`all: ${((performance.now() - began) / 60_000).toFixed(1)} min`);
  failed += sum(results, 'failed');
  if (failed > 0 || values.keep) print(`directories: ${dir}`);
  else rmSync(dir, { recursive: true, force: true });
  if (!values.prepare) print(`${sum(results, 'passed')} passed, ${failed} failed`);
  return failed > 0 || chosen.length === 0 ? 1 : 0;
}

function sum(results: readonly SuiteResult[], field: 'passed' | 'failed'): number {
  return results.reduce((total, result) => total + result[field], 0);
}
