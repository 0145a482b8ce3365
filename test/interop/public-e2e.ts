// The command `npm run test:e2e-public -- CHECKOUT [CLASS…]`: the public end-to-end tests of apache/rocketmq-e2e, from a checkout that the
// user brings, first against RocketMQ's broker, then against Gantry, with the same settings. They are those for the Java remoting client,
// or with --suite grpc those for the gRPC client, through the brokers' proxies. Prints what each case did on both, and `N pass on both, M differ`; exits with 1 if a case
// that passes on Java fails on Gantry. --system runs one of them alone; --threads cases run at once; --disabled runs the
// cases that the tests switch off as well; --keep leaves the directory with logs and reports. With --brokers N, Gantry
// runs as `gantry start --brokers N`; Java still has one broker.

import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Child } from './child.ts';
import { GantrySystem } from './gantry-system.ts';
import { JavaSystem } from './java-system.ts';
import { Ports } from './ports.ts';
import { type Outcome, readReports, summary, table } from './public-e2e-report.ts';
import type { System, SystemKind } from './system.ts';
import { prepareTools, withJavaProxy } from './toolchain.ts';
import { InteropError } from './wait.ts';

/** What both brokers are started with: the defaults, with what the tests take for granted and files that fit a test machine. */
const SETTINGS = {
  brokerClusterName: 'DefaultCluster',
  enablePropertyFilter: true,
  mappedFileSizeCommitLog: 64 * 1024 * 1024,
  diskMaxUsedSpaceRatio: 95,
  fileReservedTime: 87_600,
};

/** The folders of the tests, below `java`. */
const MODULES: Record<string, string> = { remoting: 'e2e-v4', grpc: 'e2e' };

const LIMIT_MS = 45 * 60_000;

const print = (line: string): void => void process.stdout.write(`${line}\n`);

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    suite: { type: 'string', default: 'remoting' },
    system: { type: 'string', default: 'both' },
    threads: { type: 'string', default: '8' },
    brokers: { type: 'string', default: '1' },
    disabled: { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
const [checkout, ...classes] = positionals;
const module = MODULES[values.suite];
const isGrpc = values.suite === 'grpc';

if (
  values.help ||
  checkout === undefined ||
  module === undefined ||
  !['both', 'java', 'gantry'].includes(values.system)
) {
  print(
    `usage: npm run test:e2e-public -- [--suite remoting|grpc] [--system both|java|gantry] [--threads N] [--disabled] [--keep]
       [--brokers N] CHECKOUT [CLASS…]`,
  );
  process.exit(values.help ? 0 : 2);
}
process.exit(await main(checkout, module));

async function main(source: string, folder: string): Promise<number> {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-e2e-public-'));
  const kinds: SystemKind[] = values.system === 'both' ? ['java', 'gantry'] : [values.system as SystemKind];
  let status = 1;
  try {
    const tests = copyTests(source, folder, join(dir, 'tests'));
    const tools = prepareTools(new Set(['java']), print);
    if (tools.java === undefined) throw new InteropError(tools.missing.java ?? 'no Java');
    const java = isGrpc && kinds.includes('java') ? withJavaProxy(tools.java, print) : tools.java;
    print('compiling the tests');
    await maven(tests, folder, join(dir, 'compile.log'), ['test-compile']);
    const ports = new Ports();
    const outcomes = new Map<SystemKind, Map<string, Outcome>>();
    for (const kind of kinds) {
      const home = join(dir, kind);
      const system = kind === 'java' ? new JavaSystem(java, ports, home) : new GantrySystem(ports, home);
      outcomes.set(kind, await runTests(system, tests, folder, home));
    }
    print('');
    for (const line of table(kinds.map((kind) => [kind, outcomes.get(kind)!]))) print(line);
    const reference = outcomes.get('java');
    const gantry = outcomes.get('gantry');
    if (reference !== undefined && gantry !== undefined) {
      const result = summary(reference, gantry);
      print(`${result.both} pass on both, ${result.differ} differ`);
      status = result.both === 0 || result.worse > 0 ? 1 : 0;
    } else {
      status = [...outcomes.values()].every((cases) => ![...cases.values()].includes('fail')) ? 0 : 1;
    }
  } catch (error) {
    print(error instanceof Error ? error.message : String(error));
  }
  if (values.keep) print(`directory: ${dir}`);
  else rmSync(dir, { recursive: true, force: true });
  return status;
}

/**
 * Copies the tests for building, with only these changes. Lombok and JVM options suit current JDKs. Deliberately
 * invalid server addresses point to a closed local port, not a foreign host. gRPC timeouts are longer, since dozens of
 * clients start at once on a possibly busy machine. The check of order tells queues apart by their broker too, and not
 * only by their number.
 */
function copyTests(source: string, folder: string, target: string): string {
  const java = join(source, 'java');
  if (!existsSync(join(java, folder, 'pom.xml'))) throw new InteropError(`${source} is no checkout of rocketmq-e2e`);
  mkdirSync(target, { recursive: true });
  for (const name of ['pom.xml', 'style', `${folder}/pom.xml`, `${folder}/src`]) {
    cpSync(join(java, name), join(target, name), { recursive: true });
  }
  edit(join(target, 'pom.xml'), (text) =>
    text
      .replace('<version>1.18.8</version>', '<version>1.18.38</version>')
      .replace(/<module>(.*)<\/module>/g, (line, name) => (name === folder ? line : '')),
  );
  edit(join(target, folder, 'pom.xml'), (text) => text.replace(' -XX:MaxPermSize=256m', ''));
  for (const name of readdirSync(join(target, folder, 'src'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.java')) continue;
    edit(join(target, folder, 'src', name), (text) =>
      text
        .replaceAll('https://www.aliyun.com', 'http://127.0.0.1:1')
        .replace('String.valueOf(receivedMessage.getQueueId())', 'receivedMessage.getStoreHost() + "/" + $&')
        // Half of this time is added to an empty receive of 10 s, which one case expects back within 20 s.
        .replaceAll('setRequestTimeout(Duration.ofSeconds(10))', 'setRequestTimeout(Duration.ofSeconds(16))'),
    );
  }
  return target;
}

function edit(file: string, change: (text: string) => string): void {
  const text = readFileSync(file, 'utf8');
  const changed = change(text);
  if (changed !== text) writeFileSync(file, changed);
}

/** One run of all cases on one broker. */
async function runTests(system: System, tests: string, folder: string, home: string): Promise<Map<string, Outcome>> {
  const started = performance.now();
  mkdirSync(home, { recursive: true });
  const reports = join(tests, folder, 'target', 'surefire-reports');
  rmSync(reports, { recursive: true, force: true });
  const broker = await system.startBroker({
    storeDir: join(home, 'store'),
    brokerName: 'broker-a',
    plain: true,
    ...(system.kind === 'gantry' && { brokers: Number(values.brokers) }),
    ...(isGrpc ? { grpcPort: 0 } : {}),
    conf: SETTINGS,
  });
  print(`running the tests on ${system.kind}`);
  try {
    await maven(tests, folder, join(home, 'maven.log'), [
      'surefire:test',
      `-DnamesrvAddr=${broker.namesrvAddr}`,
      ...(isGrpc ? [`-DendPoint=${broker.grpcAddr}`] : []),
      ...(classes.length > 0 ? [`-Dtest=${classes.join(',')}`, '-DfailIfNoTests=false'] : []),
      ...(values.disabled ? ['-Djunit.jupiter.conditions.deactivate=org.junit.*DisabledCondition'] : []),
      '-Djunit.jupiter.execution.parallel.config.strategy=fixed',
      `-Djunit.jupiter.execution.parallel.config.fixed.parallelism=${values.threads}`,
      '-Dmaven.test.failure.ignore=true',
      '-Dmaven.test.redirectTestOutputToFile=true',
    ]);
  } finally {
    await broker.stop().catch((error: unknown) => print(String(error)));
  }
  cpSync(reports, join(home, 'reports'), { recursive: true });
  print(`${system.kind}: ${((performance.now() - started) / 60_000).toFixed(1)} min`);
  return readReports(join(home, 'reports'));
}

async function maven(tests: string, folder: string, logFile: string, words: readonly string[]): Promise<void> {
  const child = Child.server('mvn', 'mvn', ['-B', '-pl', folder, ...words], {
    cwd: tests,
    env: { ...process.env, cluster: SETTINGS.brokerClusterName },
    logFile,
  });
  await child.finish(LIMIT_MS);
}
