// What the suite needs and the repository does not hold: RocketMQ's artifacts from Maven Central, the Go client from the
// module proxy, the Python client from PyPI, and the gRPC clients for Java and Python. They come through mvn, go and pip into a cache folder, once for each version of
// pom.xml, go.mod, requirements.txt and sources. Without java, mvn, go or python3 the scenarios that need them are skipped;
// with CI=true the tools are installed, or the run fails.

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { hasRocksDbLibrary } from '../../src/io/rocksdb/index.ts';
import { InteropError } from './wait.ts';

/** These programs are fetched from conda-forge, as these packages, unless they are on the PATH. */
const PROGRAMS = {
  helm: 'kubernetes-helm',
  'docker-compose': 'docker-compose',
  weed: 'seaweedfs=4.18',
  minio: 'minio-server=2025.01.20.14.49.07',
} as const;
type Program = keyof typeof PROGRAMS;

/** A tool set that a scenario can ask for. */
export type Need =
  | 'java'
  | 'go'
  | 'python'
  | 'grpc-java'
  | 'grpc-go'
  | 'grpc-python'
  | 'spring-grpc'
  | 'h2spec'
  | 'chromium'
  | 'conda'
  | 'rocksdb'
  | Program
  | 'wine'
  | 'exfat';

/** Java: the command, and a class path with a client, or all of RocketMQ, and the suite's own program. */
export interface JavaTools {
  java: string;
  classPath: string;
  /** The same with RocketMQ's proxy. */
  proxyClassPath?: string;
  /** For every JVM on this class path. */
  options?: readonly string[];
}

/** Python: the interpreter of the client's environment, and the suite's own program. */
export interface PythonTools {
  python: string;
  program: string;
}

/** What could be prepared; `missing` says why the rest could not. */
export interface Tools {
  java: JavaTools | undefined;
  go: string | undefined;
  python: PythonTools | undefined;
  grpcJava: JavaTools | undefined;
  grpcGo: string | undefined;
  grpcPython: PythonTools | undefined;
  missing: Partial<Record<Need, string>>;
}

const MAVEN_GOAL = 'org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies';
const PACKAGES: Record<string, string> = {
  java: 'default-jdk-headless',
  javac: 'default-jdk-headless',
  mvn: 'maven',
  go: 'golang',
  chromium: 'chromium',
  wine: 'wine',
  'mkfs.exfat': 'exfatprogs',
  'mount.exfat-fuse': 'exfat-fuse',
  python3: 'python3-venv',
};

/** Where the Python client has a library of its own. */
const PYTHON_HERE = process.platform === 'linux' && process.arch === 'x64';

/** The repository's root. */
export const ROOT: string = findRoot(import.meta.dirname);

/** Where downloads and builds are kept: GANTRY_INTEROP_CACHE, or a folder in the user's cache. */
export function cacheDir(): string {
  return process.env['GANTRY_INTEROP_CACHE'] ?? join(homedir(), '.cache', 'gantry-interop');
}

/** Prepares what is asked for. @throws with CI=true if that is not possible. */
export function prepareTools(needs: ReadonlySet<Need>, log: (line: string) => void): Tools {
  const tools: Tools = {
    java: undefined,
    go: undefined,
    python: undefined,
    grpcJava: undefined,
    grpcGo: undefined,
    grpcPython: undefined,
    missing: {},
  };
  if (needs.has('java')) {
    const lacking = lackingCommands(['java', 'javac', 'mvn'], log);
    if (lacking === undefined) tools.java = prepareJava(log);
    else tools.missing.java = lacking;
  }
  if (needs.has('go')) {
    const lacking = lackingCommands(['go'], log);
    if (lacking === undefined) tools.go = prepareGo(log);
    else tools.missing.go = lacking;
  }
  if (needs.has('python')) {
    const lacking = PYTHON_HERE ? lackingCommands(['python3'], log) : 'the Python client runs on Linux on x86-64 only';
    if (lacking === undefined) tools.python = preparePython(log);
    else tools.missing.python = lacking;
  }
  if (needs.has('grpc-java')) {
    const lacking = lackingCommands(['java', 'javac', 'mvn'], log);
    if (lacking === undefined) tools.grpcJava = prepareJava(log, 'grpc/java');
    else tools.missing['grpc-java'] = lacking;
  }
  if (needs.has('grpc-go')) {
    const lacking = lackingCommands(['go'], log);
    if (lacking === undefined) tools.grpcGo = prepareGo(log, 'grpc/go');
    else tools.missing['grpc-go'] = lacking;
  }
  if (needs.has('grpc-python')) {
    const lacking = lackingCommands(['python3'], log);
    if (lacking === undefined) tools.grpcPython = prepareGrpcPython(log);
    else tools.missing['grpc-python'] = lacking;
  }
  if (needs.has('spring-grpc')) {
    const lacking = lackingCommands(['java', 'javac', 'mvn'], log) ?? unservedGrpcStarter(log);
    if (lacking !== undefined) tools.missing['spring-grpc'] = lacking;
  }
  if (needs.has('h2spec')) {
    const lacking = lackingCommands(['go'], log);
    if (lacking === undefined) prepareGo(log, 'h2spec');
    else tools.missing.h2spec = lacking;
  }
  for (const need of ['chromium', 'wine'] as const) {
    const lacking = needs.has(need) ? lackingCommands([need], log) : undefined;
    if (lacking !== undefined) tools.missing[need] = lacking;
  }
  if (needs.has('exfat')) {
    const isRoot = process.getuid?.() === 0;
    const lacking = isRoot ? lackingCommands(['mkfs.exfat', 'mount.exfat-fuse'], log) : 'only root can mount a disk';
    if (lacking !== undefined) tools.missing.exfat = lacking;
  }
  if (needs.has('conda') && !hasCommand('micromamba')) {
    tools.missing.conda = 'micromamba, which fetches Node for Windows, was not found';
    if (process.env['CI'] === 'true') throw new InteropError(tools.missing.conda);
  }
  if (needs.has('rocksdb') && !hasRocksDbLibrary()) {
    tools.missing.rocksdb = 'the RocksDB library is not installed here';
    if (process.env['CI'] === 'true') throw new InteropError(tools.missing.rocksdb);
  }
  for (const need of Object.keys(PROGRAMS) as Program[]) {
    if (!needs.has(need)) continue;
    try {
      prepareProgram(need);
    } catch {
      tools.missing[need] = `${need} is not on the PATH, and micromamba could not fetch it from conda-forge`;
    }
  }
  return tools;
}

/** The program on the PATH, or else that of conda-forge. @throws InteropError if there is neither. */
export function prepareProgram(name: Program): string {
  if (hasCommand(name)) return name;
  const folder = join(cacheDir(), name);
  const wanted = PROGRAMS[name];
  once(folder, (part) => run('micromamba', ['create', '-qy', '-p', `${part}/env`, '-c', 'conda-forge', wanted], part));
  return join(folder, 'env/bin', name);
}

/** The program of Node for Windows, from conda-forge. */
export function prepareWindowsNode(): string {
  const folder = join(cacheDir(), 'node-26.13-win-64');
  const windows = ['--platform', 'win-64', '--no-deps'];
  once(folder, (part) =>
    run(
      'micromamba',
      ['create', '-qy', ...windows, '-p', `${part}/env`, '-c', 'conda-forge', 'nodejs>=26.13.1,<27'],
      part,
    ),
  );
  return join(folder, 'env/node.exe');
}

/** BullMQ from npm, and Redis from conda-forge. */
export function prepareBullMq(): { modules: string; redisServer: string } {
  const folder = join(cacheDir(), 'bullmq-6.9.0');
  once(folder, (part) => {
    run('npm', ['install', '--prefix', part, 'bullmq@6.9.0', 'ioredis@5'], part);
    run('micromamba', ['create', '-qy', '-p', `${part}/env`, '-c', 'conda-forge', 'redis-server=8.8'], part);
  });
  return { modules: join(folder, 'node_modules'), redisServer: join(folder, 'env/bin/redis-server') };
}

/** The program of Bun, from its package on npm. */
export function prepareBun(version: string): string {
  const folder = join(cacheDir(), `bun-${version}`);
  once(folder, (part) => run('npm', ['install', '--prefix', part, `bun@${version}`], part));
  return join(folder, 'node_modules/.bin/bun');
}

/** The jars and the compiled program of a folder, downloaded and compiled unless the cache has them. */
export function prepareJava(
  log: (line: string) => void,
  folder: 'java' | 'java-4' | 'grpc/java' | 'rocketmq-tests' = 'java',
): JavaTools {
  const source = join(ROOT, 'test/interop', folder, 'src/gantry/interop');
  const sources = readdirSync(source).map((name) => join(source, name));
  return compileJava(log, folder, sources.sort());
}

/** For each program in peers/paced, the folder whose pom.xml names its client. */
const PACED_LOADS = { RemotingLoad: 'java', GrpcLoad: 'grpc/java', KafkaLoad: 'peers/kafka' } as const;
export type PacedLoad = keyof typeof PACED_LOADS;

/** Compiles a program with which the benchmarks drive a stock client at a fixed rate. */
export function preparePacedLoad(log: (line: string) => void, program: PacedLoad): JavaTools {
  const sources = ['PacedLoad', program].map((name) => join(ROOT, 'test/interop/peers/paced', `${name}.java`));
  return compileJava(log, PACED_LOADS[program], sources);
}

/** Compiles the program with which the benchmark of syncs drives the remoting client. */
export function prepareBulkLoad(log: (line: string) => void): JavaTools {
  return compileJava(log, 'java', [join(ROOT, 'test/interop/peers/bulk/BulkLoad.java')]);
}

/** Compiles `sources` against the jars that the folder's pom.xml names. */
function compileJava(log: (line: string) => void, folder: string, sources: readonly string[]): JavaTools {
  const source = join(ROOT, 'test/interop', folder);
  const lib = prepareJars(log, folder);
  const hash = hashOf([join(source, 'pom.xml'), ...sources]);
  const classes = join(cacheDir(), `${folder.replace('/', '-')}-classes-${hash}`);
  once(classes, (part) => {
    log('compiling the Java program');
    run('javac', ['-nowarn', '--release', '25', '-cp', `${lib}/*`, '-d', part, ...sources], source);
  });
  return { java: 'java', classPath: `${lib}/*:${classes}` };
}

/** RocketMQ's servers with its proxy, for a Java system that serves gRPC clients. */
export function withJavaProxy(tools: JavaTools, log: (line: string) => void): JavaTools {
  return { ...tools, proxyClassPath: `${prepareJars(log, 'grpc/proxy')}/*:${tools.classPath}` };
}

/** The broker and name server of RocketMQ 4.9. */
export function prepareOldServers(
  log: (line: string) => void,
  folder: 'java-4/servers' | 'java-5.1' = 'java-4/servers',
): JavaTools {
  return { java: 'java', classPath: `${prepareJars(log, folder)}/*` };
}

/** Returns the folder with the programs `nats-server` and `nats`, which the benchmarks measure beside Gantry. */
export function prepareNats(log: (line: string) => void): string {
  const source = join(ROOT, 'test/interop/peers/nats');
  const folder = join(cacheDir(), `nats-${hashOf([join(source, 'go.mod'), join(source, 'go.sum')])}`);
  once(folder, (part) => {
    log('building NATS');
    run('go', ['build', '-o', `${part}/`, 'tool'], source);
  });
  return folder;
}

export type SpringStarter = 'remoting' | 'grpc';

/** Returns the folder with the jars of Spring Boot, JUnit and one of RocketMQ's starters. */
export function prepareSpring(log: (line: string) => void, starter: SpringStarter): string {
  return prepareJars(log, `spring/${starter}`);
}

/** Some mirrors of Maven Central lack this starter. Its scenario is then skipped with a notice, also with CI=true. */
function unservedGrpcStarter(log: (line: string) => void): string | undefined {
  const artifact = 'rocketmq-v5-client-spring-boot-starter';
  try {
    prepareSpring(log, 'grpc');
    return undefined;
  } catch (error) {
    // Maven uses the second wording when it remembers an earlier refusal.
    const notFound = new RegExp(`Could not find artifact \\S+:${artifact}:|:${artifact}:\\S+ was not found in`);
    if (!notFound.test(String(error))) throw error;
    return `the Maven repository does not serve ${artifact}`;
  }
}

/** The folder with what a pom.xml names. */
function prepareJars(log: (line: string) => void, folder: string): string {
  const source = join(ROOT, 'test/interop', folder);
  const pom = join(source, 'pom.xml');
  const lib = join(cacheDir(), `${folder.replace('/', '-')}-lib-${hashOf([pom])}`);
  once(lib, (part) => {
    log(`downloading artifacts by Maven into ${lib}`);
    run('mvn', ['-q', '-B', '-f', pom, MAVEN_GOAL, `-DoutputDirectory=${part}`, '-DincludeScope=runtime'], source);
  });
  return lib;
}

/** The Go program of a folder, built unless the cache has it. */
export function prepareGo(
  log: (line: string) => void,
  program: 'go' | 'grpc/go' | 'h2spec' | `peers/${'echo' | 'reads' | 'sender'}` = 'go',
): string {
  const source = join(ROOT, 'test/interop', program);
  const files = ['go.mod', 'go.sum', 'main.go'].map((name) => join(source, name));
  const folder = join(cacheDir(), `go-${hashOf(files)}`);
  once(folder, (part) => {
    log('building the Go program');
    run('go', ['build', '-o', join(part, 'interop'), '.'], source);
  });
  return join(folder, 'interop');
}

/** An environment with the client, whose wheel holds RocketMQ's C++ library. */
function preparePython(log: (line: string) => void): PythonTools {
  const source = join(ROOT, 'test/interop/python');
  const requirements = join(source, 'requirements.txt');
  const folder = join(cacheDir(), `python-${hashOf([requirements])}`);
  once(folder, (part) => {
    log('installing the Python client by pip');
    run('python3', ['-m', 'venv', part], source);
    const words = ['-m', 'pip', 'install', '-q', '--no-deps', '--only-binary', ':all:', '--require-hashes', '-r'];
    run(join(part, 'bin/python'), [...words, requirements], source);
  });
  return { python: join(folder, 'bin/python'), program: join(source, 'main.py') };
}

/** An environment with the gRPC client, and the libraries that pip finds for it. */
function prepareGrpcPython(log: (line: string) => void): PythonTools {
  const source = join(ROOT, 'test/interop/grpc/python');
  const requirements = join(source, 'requirements.txt');
  const folder = join(cacheDir(), `grpc-python-${hashOf([requirements])}`);
  once(folder, (part) => {
    log('installing the gRPC client for Python by pip');
    run('python3', ['-m', 'venv', part], source);
    run(join(part, 'bin/python'), ['-m', 'pip', 'install', '-q', '--only-binary', ':all:', '-r', requirements], source);
  });
  return { python: join(folder, 'bin/python'), program: join(source, 'main.py') };
}

/** True if a command can be started; of Python, if it can make environments. */
export function hasCommand(name: string): boolean {
  const words = { chromium: ['--version'], go: ['version'], python3: ['-c', 'import venv, ensurepip'] }[name] ?? [
    '-version',
  ];
  const result = spawnSync(name, words, { stdio: 'ignore' });
  return result.error === undefined && (name !== 'python3' || result.status === 0);
}

/** Undefined if all commands are there, at the latest after an installation; else one line that says what is missing. */
function lackingCommands(names: readonly string[], log: (line: string) => void): string | undefined {
  let lacking = names.filter((name) => !hasCommand(name));
  if (lacking.length === 0) return undefined;
  if (process.env['CI'] === 'true') {
    const packages = [...new Set(lacking.map((name) => PACKAGES[name]!))];
    log(`installing ${packages.join(' ')}`);
    const sudo = process.getuid?.() === 0 ? [] : ['sudo', '-n'];
    for (const words of [
      ['apt-get', 'update'],
      ['apt-get', 'install', '-y', '--no-install-recommends', ...packages],
    ]) {
      const [command, ...args] = [...sudo, ...words];
      spawnSync(command!, args, {
        stdio: ['ignore', 'ignore', 'inherit'],
        env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
      });
    }
    lacking = names.filter((name) => !hasCommand(name));
    if (lacking.length === 0) return undefined;
    throw new InteropError(`${lacking.join(', ')} could not be installed`);
  }
  return `${lacking.join(', ')} not found (packages ${[...new Set(lacking.map((name) => PACKAGES[name]))].join(', ')})`;
}

/** Fills a folder by way of a partial one, so that an interrupted run leaves nothing that looks complete. */
function once(folder: string, fill: (part: string) => void): void {
  if (existsSync(folder)) return;
  const part = `${folder}.part-${process.pid}`;
  mkdirSync(part, { recursive: true });
  try {
    fill(part);
    if (!existsSync(folder)) renameSync(part, folder);
  } finally {
    rmSync(part, { recursive: true, force: true });
  }
}

function run(command: string, args: readonly string[], cwd: string): void {
  const result = spawnSync(command, args, { cwd, encoding: 'utf8', maxBuffer: 64 << 20 });
  if (result.status !== 0) {
    throw new InteropError(
      `${command} failed: ${result.error?.message ?? ''}\n${result.stdout ?? ''}${result.stderr ?? ''}`,
    );
  }
}

function hashOf(files: readonly string[]): string {
  const hash = createHash('sha256');
  for (const file of files) hash.update(readFileSync(file));
  return hash.digest('hex').slice(0, 16);
}

function findRoot(from: string): string {
  for (let dir = from; dir !== dirname(dir); dir = dirname(dir)) {
    if (existsSync(join(dir, 'package.json'))) return dir;
  }
  throw new InteropError('package.json not found');
}
