// Installs the packed package with npm, pnpm and Yarn, and uses it in each project as the manual says: as a command, in
// Jest and Vitest, in a bundle, and in NestJS. It needs a registry, and takes the newest release of each tool.
//
//   npm run tool-chains [-- WORD…]    the checks whose name has a word, such as `yarn`, `bundle` or `npm-jest`

import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { until } from '../../src/common/until.test.support.ts';
import { startBroker } from '../../src/testing/index.ts';
import { Run, succeed } from '../promises/process.ts';

const LIMIT_MS = 600_000;
const PAGES = ['docs/develop/testing.md', 'docs/develop/service.md'];
const PROGRAMS = 'test/tool-chains/programs';

interface Manager {
  /** The package that has the manager. npm comes with Node. */
  readonly from?: string;
  readonly add: readonly string[];
  /** These words go before a command of the project. */
  readonly exec: readonly string[];
}

const MANAGERS: Readonly<Record<string, Manager>> = {
  npm: { add: ['install', '--no-audit', '--no-fund'], exec: ['exec', '--no', '--'] },
  pnpm: { from: 'pnpm', add: ['add'], exec: ['exec'] },
  yarn: { from: '@yarnpkg/cli-dist', add: ['add'], exec: ['exec'] },
};

const scratch = mkdtempSync(join(tmpdir(), 'gantry-tool-chains-'));
process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }));
const registry = new URL((await succeed('npm', ['config', 'get', 'registry'])).trim());
// What an npm that runs this program tells its scripts is not for others.
for (const name of Object.keys(process.env)) if (name.startsWith('npm_')) delete process.env[name];
const ENVIRONMENT = {
  npm_config_registry: registry.href,
  YARN_NPM_REGISTRY_SERVER: registry.href,
  YARN_UNSAFE_HTTP_WHITELIST: registry.hostname,
  YARN_ENABLE_TELEMETRY: '0',
  YARN_ENABLE_IMMUTABLE_INSTALLS: '0',
  YARN_GLOBAL_FOLDER: join(scratch, 'yarn-cache'),
  NO_COLOR: '1',
};

/** A project that has Gantry, the manual's files and our programs. */
class Project {
  readonly folder: string;
  readonly #manager: Manager;
  readonly #program: string;

  constructor(name: string) {
    this.folder = join(scratch, name);
    this.#manager = MANAGERS[name]!;
    this.#program = this.#manager.from === undefined ? name : join(scratch, 'tools/node_modules/.bin', name);
  }

  async create(tarball: string): Promise<this> {
    const { from } = this.#manager;
    if (from !== undefined) {
      await succeed('npm', ['install', '--prefix', join(scratch, 'tools'), from], { env: ENVIRONMENT });
    }
    cpSync(PROGRAMS, this.folder, { recursive: true });
    const pages = PAGES.map((page) => readFileSync(page, 'utf8')).join('');
    for (const [, name, text] of pages.matchAll(/<!-- file: (\S+) -->\n```\w+\n([\s\S]*?)```/g)) {
      this.#write(name!, text!);
    }
    this.#write('package.json', '{ "name": "shop", "private": true }\n');
    // This must succeed with the manager's defaults, under which pnpm fails over an install script.
    await this.add(`gantry@file:${tarball}`);
    // Some of the other tools have such scripts, and work without them.
    this.#write('pnpm-workspace.yaml', 'strictDepBuilds: false\n');
    return this;
  }

  async add(...packages: string[]): Promise<void> {
    await this.#ended(this.#start([...this.#manager.add, ...packages], {}));
  }

  start(line: string, env: Record<string, string> = {}): Run {
    return this.#start([...this.#manager.exec, ...line.split(' ')], env);
  }

  /** Returns all that the command prints. @throws unless its exit code is 0 */
  run(line: string, env: Record<string, string> = {}): Promise<string> {
    return this.#ended(this.start(line, env));
  }

  #start(args: readonly string[], env: Record<string, string>): Run {
    return new Run(this.#program, args, { cwd: this.folder, env: { ...ENVIRONMENT, ...env }, timeoutMs: LIMIT_MS });
  }

  async #ended(run: Run): Promise<string> {
    assert.equal(await run.ended, 0, run.output);
    return run.stdout + run.stderr;
  }

  #write(name: string, text: string): void {
    mkdirSync(dirname(join(this.folder, name)), { recursive: true });
    writeFileSync(join(this.folder, name), text);
  }
}

type Check = (project: Project) => Promise<void>;

const CHECKS: Readonly<Record<string, Check>> = {
  async broker(project) {
    assert.match(await project.run('gantry --version'), /^\d+\.\d+\.\d+$/m);
    assert.match(await project.run('node broker.mjs'), /^stored hello, and koffi calls C$/m);
  },
  async jest(project) {
    await project.add('jest');
    assert.match(await project.run('jest --rootDir jest --testTimeout 60000'), /Tests: +2 passed/);
  },
  async vitest(project) {
    await project.add('vitest', 'vite');
    assert.match(
      await project.run('vitest run --dir vitest --testTimeout 60000 --hookTimeout 60000'),
      /Tests +2 passed/,
    );
  },
  async bundle(project) {
    await project.add('esbuild', 'zod', '@opentelemetry/api', '@opentelemetry/sdk-trace-node');
    await project.run('node bundle/build.mjs');
    // The bundles run where they find no package.
    const alone = mkdtempSync(join(scratch, 'bundle-'));
    cpSync(join(project.folder, 'out'), alone, { recursive: true });
    for (const name of ['service.cjs', 'service.mjs']) {
      await using broker = await startBroker({ topics: ['orders'] });
      const run = new Run(process.execPath, [name], { cwd: alone, env: { NAMESRV_ADDR: broker.namesrvAddress } });
      const printed = 'order 17\ncheckout > send orders > process orders\n';
      assert.deepEqual([await run.ended, run.stdout, run.stderr], [0, printed, '']);
    }
  },
};

/** The framework is the same under every manager, so one of them tries it. */
const nest: Check = async (project) => {
  await project.add('@nestjs/common', '@nestjs/core', 'reflect-metadata', 'rxjs', 'typescript', '@types/node');
  const options = '--strict --experimentalDecorators --skipLibCheck --module nodenext --target es2022 --types node';
  writeFileSync(join(project.folder, 'nest/package.json'), '{ "type": "module" }\n');
  await project.run(`tsc ${options} nest/orders.service.ts`);
  await using broker = await startBroker({ topics: ['orders', 'invoices'] });
  await broker.publish('orders', { json: { id: 17 } });
  const app = new Run(process.execPath, ['nest/main.mjs'], {
    cwd: project.folder,
    env: { NAMESRV_ADDR: broker.namesrvAddress },
  });
  const isWorking = async () =>
    app.stdout.includes('handles SIGTERM') && (await broker.messages('invoices')).length > 0;
  await until(async () => app.hasEnded || (await isWorking()), { everyMs: 50 });
  await app.stop();
  assert.deepEqual(
    [(await broker.messages('invoices'))[0]?.json(), broker.lag('GID_orders', 'orders')],
    [{ id: 17 }, 0],
    app.output,
  );
};

const words = process.argv.slice(2);
const counts = { passed: 0, failed: 0 };
assert.ok(existsSync('dist/lib/gantry.js'), 'the package is not built');
// npm 10 runs `prepare` in spite of --ignore-scripts, and would build again. So a copy without that script is packed.
const staged = join(scratch, 'package');
const manifest = JSON.parse(readFileSync('package.json', 'utf8'));
for (const path of manifest.files) cpSync(path, join(staged, path), { recursive: true });
delete manifest.scripts.prepare;
writeFileSync(join(staged, 'package.json'), JSON.stringify(manifest));
await succeed('npm', ['pack', '--pack-destination', scratch], { cwd: staged });
const tarball = join(scratch, readdirSync(scratch).find((name) => name.endsWith('.tgz'))!);
for (const manager of Object.keys(MANAGERS)) {
  let project: Promise<Project> | undefined;
  for (const [name, check] of Object.entries(manager === 'npm' ? { ...CHECKS, nest } : CHECKS)) {
    const title = `${manager}-${name}`;
    if (words.length > 0 && !words.some((word) => `-${title}`.includes(`-${word}`))) continue;
    project ??= new Project(manager).create(tarball);
    const failure = await project.then(check).catch((error: Error) => error);
    counts[failure === undefined ? 'passed' : 'failed']++;
    console.log(failure === undefined ? `ok    ${title}` : `FAIL  ${title}\n${failure.message}`);
  }
}
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 && counts.passed > 0 ? 0 : 1);
