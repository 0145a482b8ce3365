// The command `npm run bench` measures Gantry and, where it can be had, RocketMQ's own broker in turn, and prints the
// ratios. Both have all their defaults; only addresses and directories are set. The machine should do nothing else
// meanwhile, because generator and broker share its cores.

import { mkdtempSync, rmSync } from 'node:fs';
import { cpus, release, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Ports } from '../src/common/free-ports.test.support.ts';
import { errorText } from '../src/common/index.ts';
import { GantrySystem } from '../test/interop/gantry-system.ts';
import { JavaSystem } from '../test/interop/java-system.ts';
import type { System } from '../test/interop/system.ts';
import { hasCommand, prepareJava, ROOT, withJavaProxy } from '../test/interop/toolchain.ts';
import { DAY_SETUPS } from './day/rounds.ts';
import { AGAINST_ROWS, compareWith } from './method/against.ts';
import { SharedBrokers } from './method/shared-brokers.ts';
import { PROGRAM_ROWS } from './programs.ts';
import { writePage } from './report/page.ts';
import { addRow, type RowRecord, readRecord } from './report/record.ts';
import { linesOf, table } from './report/report.ts';
import { ROWS, TABLE } from './rows.ts';
import { DIMENSION_NAMES, measureScale } from './scale/main.ts';
import { type Effort, workloads } from './throughput/workloads.ts';

const USAGE = `usage: npm run bench -- [options] [ROW…] [-- ARGUMENT…]
  --table            the rows of docs/reference/performance.md in five rounds, or only the named ones.
                     After each row, it updates the record and that page
  --against COMMIT   compare the CPU time for a message with that of a commit, or with \`release\`, the latest one.
                     OLD..NEW compares two commits.
                     The exit code is 1 if a row takes over 5 % more in three rounds of four
  --page             measure nothing, only write the page from the record
  --record FILE      add each row to this JSON file when it is done (with --table or --page: bench/results.json)
  --quick            2 s a run, one round and little data: to see that it works
  --rounds N         runs against each broker (default 3)
  --seconds N        measured seconds of a run (default 10), after --warmup N (default 5)
  --jvm-warmup N     the least seconds of load for a new JVM, which is warm when its rate stops rising (default 30)
  --topics N         topics of many-topics (default 2000)
  --no-java          Gantry alone; otherwise also RocketMQ's broker, from ROCKETMQ_HOME (needs Java) or by Maven (needs a JDK, too)
  --java-options S   options of the broker's JVM, with blanks (default: none, so the JVM's own heap size)
  --loadgen PATH     another load generator with the same flags, to check this one
  --json             JSON instead of the table
A row that fails doesn't stop the others, but makes the exit code 1.
rows: ${ROWS.map(({ name }) => name).join(' ')}
The rows from ${PROGRAM_ROWS[0]!.name} on are programs with reports of their own. Of the options above they take only --quick.
Their own follow a second --, as in \`npm run bench -- job-outage -- --jobs 1000\`; the head of each file lists them.

usage: npm run bench -- scale [--quick | --full-size] [DIMENSION…]
  runs each dimension at a tenth of its size and at its size, or with these options only at one of them. The exit code is 1
  if a turn of the event loop takes over 250 ms of CPU time, or a cost grows much faster than the size. With
  GANTRY_BENCH_PROFILE=1 it names the functions of such a turn.
dimensions: ${DIMENSION_NAMES.join(' ')}`;

const words = process.argv.slice(2);
const programArguments = words.includes('--') ? words.splice(words.indexOf('--')).slice(1) : [];
const { values, positionals } = parseArgs({
  args: words,
  allowPositionals: true,
  options: {
    table: { type: 'boolean', default: false },
    against: { type: 'string' },
    page: { type: 'boolean', default: false },
    record: { type: 'string' },
    quick: { type: 'boolean', default: false },
    'full-size': { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    warmup: { type: 'string' },
    'jvm-warmup': { type: 'string' },
    topics: { type: 'string' },
    'no-java': { type: 'boolean', default: false },
    'java-options': { type: 'string', default: '' },
    loadgen: { type: 'string' },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

const say = (line: string): void => void process.stderr.write(`${line}\n`);
const recordFile = values.record ?? (values.table || values.page ? join(ROOT, 'bench/results.json') : undefined);
const isScale = positionals[0] === 'scale';
const known = isScale ? DIMENSION_NAMES : ROWS.map(({ name }) => name);
const unknown = positionals.slice(isScale ? 1 : 0).find((word) => !known.includes(word));
if (unknown !== undefined) refuse(`there is no row ${unknown}`);
const chosen = ROWS.filter(({ name }) =>
  positionals.length > 0 ? positionals.includes(name) : !values.table || name in TABLE,
);
if (programArguments.length > 0 && !(chosen.length === 1 && PROGRAM_ROWS.includes(chosen[0]!))) {
  refuse('the arguments after -- need exactly one row that is a program');
}
const processor = `${cpus().length} × ${cpus()[0]?.model}`;
const machine = `${processor}, ${Math.round(totalmem() / 2 ** 30)} GiB, Linux ${release()}, Node ${process.version}`;

if (values.help) process.stdout.write(`${USAGE}\n`);
else if (isScale) {
  process.stdout.write(`${machine}\n`);
  const divisors = values.quick ? [10] : values['full-size'] ? [1] : [10, 1];
  process.exit((await measureScale({ names: positionals.slice(1), base: temporaryFolder(), divisors })) ? 0 : 1);
} else if (values.page) writePage(readRecord(recordFile!), join(ROOT, 'docs/reference'));
else if (values.against !== undefined) {
  const names = positionals.length > 0 ? positionals : AGAINST_ROWS;
  const other = names.find((name) => !(name in DAY_SETUPS) && !workloads.some((workload) => workload.name === name));
  if (other !== undefined) refuse(`the row ${other} cannot be compared with a commit`);
  process.stdout.write(`${machine}\n`);
  process.exit((await compareWith(values.against, names, temporaryFolder(), effortOf(), say)) ? 0 : 1);
} else {
  const rows = await measureAll();
  const results = rows.flatMap((row) => row.results);
  const withLines = results.map((result) => ({ ...result, lines: linesOf(result) }));
  const report = results.length === 0 ? machine : `${machine}\n${table(results)}`;
  const text = values.json ? JSON.stringify({ machine, results: withLines }, null, 2) : report;
  const failed = rows.filter(({ error }) => error !== undefined).map(({ name }) => name);
  if (failed.length > 0) say(`failed: ${failed.join(' ')}`);
  process.stdout.write(`${text}\n`, () => process.exit(failed.length === 0 ? 0 : 1));
}

function temporaryFolder(): string {
  const base = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
  // On exit all servers are killed, paused ones too. A signal alone would leave them.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1));
  process.once('exit', () => rmSync(base, { recursive: true, force: true, maxRetries: 5 }));
  return base;
}

async function measureAll(): Promise<RowRecord[]> {
  const base = temporaryFolder();
  const ports = new Ports();
  const gantry = new GantrySystem(ports, join(base, 'gantry'));
  const systems = [...javaSystem(ports, base), gantry];
  const shared = new SharedBrokers(systems, base);
  const records: RowRecord[] = [];
  for (const [i, row] of chosen.entries()) {
    const { name, setup } = row;
    const began = new Date();
    const effort = effortOf(TABLE[name]);
    const record: RowRecord = { name, began: began.toISOString(), seconds: 0, effort, warmUps: [], results: [] };
    try {
      const brokers = setup === undefined ? [] : await shared.get(setup);
      const deps = {
        systems,
        gantry,
        brokers,
        ports,
        base,
        effort,
        isQuick: values.quick,
        programArguments,
        reportFd: (values.json ? process.stderr : process.stdout).fd,
        warmUps: record.warmUps,
        say,
      };
      record.results = [await row.run(deps)].flat();
      for (const { error } of record.results) if (error !== undefined) record.error = error;
    } catch (error) {
      record.error = errorText(error);
    }
    // After a failure the brokers may be broken, so the next row gets new ones.
    const isNeeded = record.error === undefined && chosen.slice(i + 1).some((later) => later.setup === setup);
    if (setup !== undefined && !isNeeded) await shared.remove(setup);
    record.seconds = Math.round((Date.now() - began.getTime()) / 1000);
    records.push(record);
    if (recordFile !== undefined) addRow(recordFile, machine, record);
    if (values.table) writePage(readRecord(recordFile!), join(ROOT, 'docs/reference'));
    const outcome = record.error === undefined ? '' : `, and FAILED: ${record.error}`;
    say(`== row ${i + 1} of ${chosen.length}, ${name}, took ${record.seconds} s${outcome}`);
  }
  return records;
}

function effortOf(tableSeconds = 3): Effort {
  const usual = { rounds: 3, seconds: 10, warmup: 5, jvmWarmSeconds: 30, manyTopics: 2000 };
  const quick = { rounds: 1, seconds: 2, warmup: 1, jvmWarmSeconds: 1, manyTopics: 100 };
  const forTable = { ...usual, rounds: 5, seconds: tableSeconds, warmup: 0.5, jvmWarmSeconds: 60 };
  const against = { ...usual, rounds: 12, seconds: 1.5, warmup: 0.3 };
  const preset = values.quick ? quick : values.table ? forTable : values.against === undefined ? usual : against;
  return {
    rounds: number(values.rounds, preset.rounds),
    seconds: number(values.seconds, preset.seconds),
    warmup: number(values.warmup, preset.warmup),
    jvmWarmSeconds: number(values['jvm-warmup'], preset.jvmWarmSeconds),
    manyTopics: number(values.topics, preset.manyTopics),
    loadgen: values.loadgen,
  };
}

/** Returns the Java system in a list, which is empty if it cannot be had here. */
function javaSystem(ports: Ports, base: string): System[] {
  if (values['no-java'] || chosen.every((row) => PROGRAM_ROWS.includes(row))) return [];
  const home = process.env['ROCKETMQ_HOME'];
  if (!(home === undefined ? ['java', 'javac', 'mvn'] : ['java']).every(hasCommand)) {
    say('neither a JDK and Maven nor Java and ROCKETMQ_HOME are here: Gantry alone');
    return [];
  }
  let tools = home === undefined ? prepareJava(say) : { java: 'java', classPath: join(home, 'lib/*') };
  if (home === undefined && chosen.some(({ name }) => name.endsWith('grpc') || name === 'production')) {
    // The proxy's jars also bring the native TLS library that a release of RocketMQ has.
    const withProxy = withJavaProxy(tools, say);
    tools = { ...withProxy, classPath: withProxy.proxyClassPath! };
  }
  const jvm = values['java-options'].split(' ').filter((option) => option !== '');
  return [new JavaSystem(tools, ports, join(base, 'java'), jvm)];
}

function number(text: string | undefined, other: number): number {
  if (text !== undefined && !(Number(text) >= 0)) refuse(`not a number: ${text}`);
  return Number(text ?? other);
}

function refuse(text: string): never {
  say(`${text}; see --help`);
  process.exit(2);
}
