// The package as others get it: packed, installed in a folder outside this repository, and used as
// docs/develop/testing.md says. Every recipe of that page is run as it stands there, and so is the code of
// docs/develop/client.md.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Subprocess } from '../../../src/common/subprocess.test.support.ts';
import { clientPage } from '../../manual/client-page.test.support.ts';
import { Child } from '../child.ts';
import type { Env, Suite } from '../runner.ts';
import { ROOT } from '../toolchain.ts';
import { until } from '../wait.ts';

const TOOLS = ['typescript@7', '@types/node@26', 'vitest', 'jest'];
const STRICT = [
  '--strict',
  '--exactOptionalPropertyTypes',
  '--skipLibCheck',
  'false',
  '--target',
  'es2022',
  '--types',
  'node',
];
const LIMIT_MS = 300_000;
/** The limits of a plain install, with Gantry itself. Each file and folder counts in whole blocks, as on a disk. */
const MAX_BYTES = 40_000_000;
const MAX_PACKAGES = 50;
const BLOCK_BYTES = 4096;

/** Runs a command to its end, which must be a good one; its output. */
async function run(cwd: string, command: string, ...args: string[]): Promise<string> {
  const env = { ...process.env };
  // What an npm that runs this suite tells its scripts is not for others.
  for (const name of Object.keys(env)) if (name.startsWith('npm_') || name === 'NODE_TEST_CONTEXT') delete env[name];
  const program = new Subprocess(command, args, { cwd, env, timeoutMs: LIMIT_MS });
  return (await program.succeeded()) + program.stderr;
}

/** An empty project with the package and some tools installed, and the recipes in their folders. */
async function project(env: Env, ...tools: string[]): Promise<string> {
  const folder = join(env.dir, 'project');
  mkdirSync(folder);
  await run(ROOT, 'npm', 'pack', '--ignore-scripts', '--pack-destination', env.dir);
  const tarball = readdirSync(env.dir).find((name) => name.endsWith('.tgz'))!;
  writeFileSync(join(folder, 'package.json'), '{ "private": true }\n');
  await run(folder, 'npm', 'install', '--no-audit', '--no-fund', join(env.dir, tarball), ...tools);
  const page = readFileSync(join(ROOT, 'docs/develop/testing.md'), 'utf8');
  for (const [, name, text] of page.matchAll(/<!-- file: (\S+) -->\n```\w+\n([\s\S]*?)```/g)) {
    mkdirSync(join(folder, dirname(name!)), { recursive: true });
    writeFileSync(join(folder, name!), text!);
  }
  return folder;
}

async function recipes(env: Env): Promise<void> {
  const folder = await project(env, ...TOOLS);
  const tsc = (...args: string[]): Promise<string> => run(folder, 'npx', 'tsc', ...STRICT, ...args);
  // As modules, and once more as CommonJS, each by its own rules.
  await tsc(
    '--module',
    'esnext',
    '--moduleResolution',
    'bundler',
    '--noEmit',
    'node/orders.test.ts',
    'vitest/orders.test.ts',
    'vitest/timers.test.ts',
  );
  for (const words of [['nodenext'], ['node16'], ['commonjs', '--moduleResolution', 'bundler', '--esModuleInterop']]) {
    await tsc('--module', ...words, '--outDir', words[0]!, 'node/orders.test.ts');
    assert.match(await run(folder, 'node', '--test', `${words[0]}/orders.test.js`), /pass 1\b/);
  }
  const { program, printed } = clientPage(ROOT);
  writeFileSync(join(folder, 'client-page.mts'), program);
  await tsc('--module', 'nodenext', '--outDir', 'page', 'client-page.mts');
  assert.equal(await run(folder, 'node', 'page/client-page.mjs'), printed);
  assert.equal(await run(folder, 'node', 'client-page.mts'), printed);
  writeFileSync(join(folder, 'service-page.mts'), clientPage(ROOT, 'service').program);
  await tsc('--module', 'nodenext', '--noEmit', 'service-page.mts');
  // Every entry point, in a project that doesn't load Node's types.
  const entries = Object.keys(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).exports);
  const imports = entries
    .filter((entry) => !entry.endsWith('.json'))
    .map((entry) => `import 'gantry${entry.slice(1)}';`);
  writeFileSync(join(folder, 'bare.mts'), imports.join('\n'));
  await tsc('--types', 'null', '--module', 'nodenext', '--noEmit', 'bare.mts');
  assert.match(await run(folder, 'npx', 'vitest', 'run', '--dir', 'vitest'), /2 passed/);
  assert.match(await run(folder, 'npx', 'jest', '--detectOpenHandles', '--rootDir', 'jest'), /2 passed/);
  assert.match(await run(folder, 'npx', 'gantry', '--version'), /^\d+\.\d+\.\d+$/m);
}

async function plainInstall(env: Env): Promise<void> {
  const folder = await project(env);
  const modules = join(folder, 'node_modules');
  const sizes = readdirSync(modules, { recursive: true, encoding: 'utf8' }).map(
    (name) => lstatSync(join(modules, name)).size,
  );
  const bytes = sizes.reduce((sum, size) => sum + Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES, 0);
  const packages = Object.keys(JSON.parse(readFileSync(join(modules, '.package-lock.json'), 'utf8')).packages);
  assert.ok(bytes <= MAX_BYTES && packages.length <= MAX_PACKAGES, `${bytes} bytes in ${packages.length} packages`);
  assert.match(
    readFileSync(join(modules, 'gantry/dist/lib/LICENSES.txt'), 'utf8'),
    /^@grpc\/grpc-js .*\n+Apache License/m,
  );

  // Each bundled library has to work without the packages that it was built from.
  const exports: string[] = [];
  const collector = createServer((request, response) => {
    exports.push(request.url);
    response.setHeader('content-type', 'application/grpc');
    response.addTrailers({ 'grpc-status': '0' });
    request.resume().on('end', () => response.end(Buffer.alloc(5)));
  }).unref();
  await once(collector.listen(0, '127.0.0.1'), 'listening');
  const target = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`;
  const start = async (type: string, settings: string): Promise<Child> => {
    writeFileSync(join(folder, `${type}.conf`), `metricsExporterType=${type}\nhaListenPort=0\n${settings}`);
    const words = `start -c ${type}.conf --store ${type} --host 127.0.0.1 --port 0 --namesrv-port 0 --proxy-port 0 --no-dashboard --json`;
    const options = { cwd: folder, env: {}, logFile: join(env.dir, `${type}.log`) };
    const program = join(modules, 'gantry/dist/lib/gantry.js');
    const gantry = Child.client(type, process.execPath, [program, ...words.split(' ')], options);
    assert.ok((await gantry.until('it is ready', (rows) => rows[0]))['grpcAddr']);
    return gantry;
  };
  const pushing = await start(
    'OTLP_GRPC',
    `metricsGrpcExporterTarget=${target}\nmetricGrpcExporterIntervalInMills=500\n`,
  );
  await until('a report', () => exports.some((url) => url.endsWith('MetricsService/Export')));
  await pushing.kill();
  collector.close();
  const scraped = await start('PROM', 'metricsPromExporterPort=0\n');
  // The log is written in the background, and may lag behind the line that says that the server is ready.
  await until('the address of the metrics', () => scraped.hasLogged('metrics are at'));
  const page = await (await fetch(/metrics are at (\S+)/.exec(scraped.tail())![1]!)).text();
  assert.match(page, /^gantry_build_info\{.*version="\d+\.\d+\.\d+",commit="[0-9a-f]{8}.*store_format="\d+".* 1$/m);
  await scraped.kill();
}

async function junit(env: Env): Promise<void> {
  const folder = await project(env);
  const artifact = 'org.junit.platform:junit-platform-console-standalone:1.10.5';
  const copy = 'org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy';
  await run(folder, 'mvn', '-q', '-B', copy, `-Dartifact=${artifact}`, `-DoutputDirectory=${folder}`);
  const console = readdirSync(folder).find((name) => name.endsWith('.jar'))!;
  const classPath = `java:${console}:${env.javaClassPath}`;
  await run(folder, 'javac', '-cp', classPath, 'java/OrdersTest.java');
  const launcher = 'org.junit.platform.console.ConsoleLauncher';
  const output = await run(folder, 'java', '-cp', classPath, launcher, 'execute', '--select-class', 'OrdersTest');
  assert.match(output, /1 tests successful/);
}

export const packed: Suite = {
  name: 'package',
  needs: [],
  shared: 'none',
  scenarios: [
    { name: 'recipes for node:test, Vitest and Jest', run: recipes },
    { name: 'a plain install is light, and its bundled libraries work', run: plainInstall },
  ],
};

export const packedJava: Suite = {
  name: 'package-java',
  needs: ['java'],
  shared: 'none',
  scenarios: [{ name: 'recipe for JUnit', run: junit }],
};

/** npm clones the last commit and builds it. */
async function fromGit(env: Env): Promise<void> {
  const repository = process.env['GANTRY_INTEROP_GIT'] ?? `git+${pathToFileURL(ROOT)}`;
  writeFileSync(join(env.dir, 'package.json'), '{ "private": true }\n');
  // npm 12 refuses a git URL without the manual's option.
  const npm = (...words: string[]) => run(env.dir, 'npx', '--yes', '--package=npm@12', '--', 'npm', ...words);
  assert.match(await npm('version'), /npm: '12\./);
  await npm('install', '--allow-git=all', '--no-audit', '--no-fund', repository);
  assert.match(await run(env.dir, 'npx', '--no', '--', 'gantry', '--version'), /^\d+\.\d+\.\d+\ncommit [0-9a-f]{8},/m);
  const use = `startBroker().then(async (broker) => {
    await broker.publish('orders', 'first');
    console.log((await broker.messages('orders'))[0].text());
    await broker.stop();
  })`;
  for (const [type, load] of [
    ['module', "await import('gantry/testing')"],
    ['commonjs', "require('gantry/testing')"],
  ]) {
    assert.match(await run(env.dir, 'node', `--input-type=${type}`, '-e', `(${load}).${use}`), /^first$/m);
  }
}

export const packedGit: Suite = {
  name: 'package-git',
  needs: [],
  shared: 'none',
  long: true,
  scenarios: [{ name: 'installed from a git URL', run: fromGit }],
};
