// One run repeatedly starts a real broker on one directory and kills it under load, sometimes again during recovery.
// After each kill it restarts and verifies everything. The page cache survives SIGKILL, so no acknowledged message may
// be missing in either flush mode.
//
// Sizes, load and moments come from the seed. The machine's own timing does not, so a replayed seed repeats the circumstances, not the
// exact moment.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Ports } from '../../src/common/free-ports.test.support.ts';
import { SeededRandom, systemClock } from '../../src/common/index.ts';
import { Child } from '../interop/child.ts';
import { CrashError } from './crash-error.ts';
import type { DeleterState } from './deleter.ts';
import type { KillMoment, LoadOptions, LoadReport } from './load.ts';
import { Expectation } from './manifest.ts';
import { Verifier } from './verify.ts';

/** What a run is told. */
export interface RunOptions {
  seed: number;
  /** Its own directory, empty. */
  dir: string;
  ports: Ports;
  /** The binary of another load generator that sends along, with a verifier of its own. */
  loadgen: string | undefined;
}

/** Starts after a kill that found something to mend, and said so. */
export interface StartFindings {
  /** The log was torn at its end. */
  tornTails: number;
  /** A file of tables was missing, its backup was there. */
  backupsUsed: number;
  /** The index lacked entries, which were put in again. */
  indexesCut: number;
  /** A file of the log or of a queue had been created and not yet been given its length. */
  unfinishedFiles: number;
}

/** What a run went through. */
export interface RunFigures {
  syncFlush: boolean;
  kills: number;
  /** Kills during a start. */
  startKills: number;
  /** Messages acknowledged before a kill. */
  acknowledged: number;
  /** Deletions of a topic acknowledged before a kill. */
  deletions: number;
  /** Messages in the store that nobody was promised. */
  unpromised: number;
  refused: number;
  starts: StartFindings;
  /** The other generator's messages: acknowledged, and its counts of faults. */
  loadgen: { acked: number; missing: number; duplicated: number; reordered: number; altered: number };
  /** Longest start after a kill, from exec to ready. */
  restartMs: number;
}

const BROKER = join(import.meta.dirname, '../../lib/gantry.js');
const SENDER = join(import.meta.dirname, 'load.js');
const START_LIMIT_MS = 30_000;
const LOAD_LIMIT_MS = 45_000;
const READY = / is ready after /;
const LOADGEN_TOPIC = 'loadgen';
/** Probes after a restart are lives of their own. */
const PROBE_LIFE = 1000;
/** What a start after a kill may warn of, by what it shows; the rest of the list is about settings. */
const EXPECTED_WARNINGS: ReadonlyArray<readonly [RegExp, keyof StartFindings | undefined]> = [
  [/ the log is truncated there$/, 'tornTails'],
  [/ kept aside/, undefined],
  // Killed between the two renames of a save: its answer had not been given.
  [/config\/\w+\.json does not exist: .*\.bak is used instead/, 'backupsUsed'],
  [/ index after an unclean stop: /, 'indexesCut'],
  [/ has length 0 \(the last run ended while it was being created\); it is removed/, 'unfinishedFiles'],
  [/ settings that are not honoured yet: /, undefined],
];

class CrashRun {
  readonly #options: RunOptions;
  readonly #random: SeededRandom;
  readonly #expected: Expectation;
  readonly #store: string;
  readonly #conf: string;
  readonly #figures: RunFigures;
  #port = 0;
  #namesrvPort = 0;
  #starts = 0;
  /** How long the first start took: kills during a later one are spread over so long. */
  #startMs = 0;
  #broker: Child | undefined;
  #deleter: DeleterState | undefined;
  readonly #helpers: Child[] = [];

  constructor(options: RunOptions) {
    const { seed, dir } = options;
    this.#options = options;
    this.#random = new SeededRandom(Math.imul(seed, 0x2545f491) ^ 0x9e3779b9);
    this.#expected = new Expectation(seed);
    this.#store = join(dir, 'store');
    this.#conf = join(dir, 'broker.conf');
    this.#figures = {
      syncFlush: seed % 2 === 1,
      kills: 0,
      startKills: 0,
      acknowledged: 0,
      deletions: 0,
      unpromised: 0,
      refused: 0,
      starts: { tornTails: 0, backupsUsed: 0, indexesCut: 0, unfinishedFiles: 0 },
      loadgen: { acked: 0, missing: 0, duplicated: 0, reordered: 0, altered: 0 },
      restartMs: 0,
    };
  }

  async run(): Promise<RunFigures> {
    const random = this.#random;
    try {
      mkdirSync(this.#options.dir, { recursive: true });
      this.#port = await this.#options.ports.take();
      this.#namesrvPort = await this.#options.ports.take();
      this.#writeConf();
      await this.#start();
      const lives = random.int(3) === 0 ? 2 : 1;
      for (let life = 0; life < lives; life++) {
        await this.#load(life);
        await this.#keepBefore();
        await this.#killWhileStarting();
        await this.#start();
        await this.#verify(life);
      }
      if (random.int(5) === 0) {
        await this.#stop();
        await this.#start();
        await this.#verify(lives);
      }
      return this.#figures;
    } finally {
      for (const program of [this.#broker, ...this.#helpers]) await program?.kill();
    }
  }

  #writeConf(): void {
    const random = this.#random;
    const conf = {
      brokerClusterName: 'CrashCluster',
      brokerName: 'crash-broker',
      brokerIP1: '127.0.0.1',
      bindAddress: '127.0.0.1',
      flushDiskType: this.#figures.syncFlush ? 'SYNC_FLUSH' : 'ASYNC_FLUSH',
      mappedFileSizeCommitLog: pick(random, [262_144, 1_048_576, 1_048_576, 4_194_304]),
      mappedFileSizeConsumeQueue: pick(random, [2000, 20_000, 6_000_000]),
      maxHashSlotNum: pick(random, [200, 20_000]),
      maxIndexNum: pick(random, [1000, 80_000]),
      flushIntervalCommitLog: pick(random, [50, 500]),
      flushIntervalConsumeQueue: 100,
      flushConsumeQueueThoroughInterval: pick(random, [150, 60_000]),
      flushConsumerOffsetInterval: 100,
      maxTransferCountOnMessageInMemory: 1000,
      maxTransferCountOnMessageInDisk: 1000,
      maxTransferBytesOnMessageInDisk: 1_048_576,
      diskMaxUsedSpaceRatio: 95,
    };
    const lines = Object.entries(conf).map(([key, value]) => `${key}=${value}\n`);
    writeFileSync(this.#conf, lines.join(''));
  }

  #spawn(): Child {
    const words = ['--store', this.#store, '--port', String(this.#port), '--namesrv-port', String(this.#namesrvPort)];
    // Another program may have the default ports, and a start that warns of that would fail the run.
    words.push('--proxy-port', '0', '--dashboard-port', '0');
    const log = join(this.#options.dir, `broker-${++this.#starts}.log`);
    this.#broker = Child.client('the broker', process.execPath, [BROKER, 'start', '-c', this.#conf, ...words], {
      logFile: log,
    });
    return this.#broker;
  }

  async #start(): Promise<void> {
    const started = systemClock.monotonic();
    const broker = this.#spawn();
    if (!(await broker.printsWithin(READY, START_LIMIT_MS))) {
      throw new CrashError(
        `start ${this.#starts} of the broker ended with ${JSON.stringify(broker.exit)}\n${broker.tail()}`,
      );
    }
    const took = systemClock.monotonic() - started;
    if (this.#startMs === 0) this.#startMs = took;
    else this.#figures.restartMs = Math.max(this.#figures.restartMs, took);
  }

  /** Load, and in the middle of it the kill. */
  async #load(life: number): Promise<void> {
    const { dir, seed } = this.#options;
    const broker = this.#broker!;
    const manifest = join(dir, `manifest-${life}.txt`);
    const options: LoadOptions = {
      addr: this.#addr,
      seed,
      life,
      connections: 1 + this.#random.int(6),
      window: pick(this.#random, [1, 4, 16, 64]),
      manifest,
      pid: broker.pid,
      kill: killMoment(this.#random),
      deleter: this.#deleter,
    };
    const generator = this.#sendAlong(life);
    const words = [SENDER, JSON.stringify(options)];
    const sender = this.#helper('the sender', process.execPath, words, `sender-${life}.log`);
    const exit = await sender.endsWithin(LOAD_LIMIT_MS);
    if (exit.code !== 0) throw new CrashError(`the sender ended with ${JSON.stringify(exit)}\n${sender.tail()}`);
    const report = JSON.parse(sender.stdout) as LoadReport;
    const ended = await broker.endsWithin(START_LIMIT_MS);
    if (report.faults.length > 0 || ended.signal !== 'SIGKILL') {
      const faults = report.faults.slice(0, 5).join('\n');
      throw new CrashError(
        `before the kill: ${faults}\nthe broker ended with ${JSON.stringify(ended)}\n${broker.tail()}`,
      );
    }
    const generated = await generator?.endsWithin(LOAD_LIMIT_MS);
    // 3: the connection was lost in the middle. 1: it could not even begin.
    if (generated !== undefined && generated.code !== 3 && generated.code !== 1) {
      throw new CrashError(`the load generator ended with ${JSON.stringify(generated)}\n${generator!.tail()}`);
    }
    this.#expected.read(manifest);
    this.#figures.kills++;
    this.#figures.acknowledged += report.acknowledged;
    this.#deleter = report.deleter;
    this.#figures.deletions += report.deleter.deletions;
    for (const { count } of Object.values(report.refused)) this.#figures.refused += count;
    if (report.acknowledged === 0) {
      throw new CrashError(`nothing was acknowledged; refused: ${JSON.stringify(report.refused)}\n${broker.tail()}`);
    }
  }

  #sendAlong(life: number): Child | undefined {
    const { loadgen } = this.#options;
    if (loadgen === undefined) return undefined;
    const words = {
      addr: this.#addr,
      topic: LOADGEN_TOPIC,
      manifest: this.#loadgenManifest,
      seconds: 60,
      rate: pick(this.#random, [500, 5000, 20_000]),
      conns: 1 + this.#random.int(4),
      window: 16,
      batch: pick(this.#random, [1, 1, 8]),
    };
    const args = ['send', '-quiet', '-keys', '-mixqueues', ...Object.entries(words).map(([k, v]) => `-${k}=${v}`)];
    return this.#helper('the load generator', loadgen, args, `loadgen-send-${life}.log`);
  }

  get #loadgenManifest(): string {
    return join(this.#options.dir, 'loadgen.txt');
  }

  get #addr(): string {
    return `127.0.0.1:${this.#port}`;
  }

  /** What the kill left, before a start changes it: of use only to who looks for a fault. */
  async #keepBefore(): Promise<void> {
    await cp(this.#store, join(this.#options.dir, `killed-${this.#starts}`), { recursive: true });
  }

  /** Sometimes the next start is killed, too, once or twice, before or while it recovers or right after. */
  async #killWhileStarting(): Promise<void> {
    const random = this.#random;
    const times = random.int(5) < 2 ? 1 + random.int(2) : 0;
    for (let i = 0; i < times; i++) {
      const broker = this.#spawn();
      const wait = this.#startMs * (0.3 + random.fraction() * 0.8);
      await new Promise<void>((resolve) => {
        systemClock.after(wait, resolve);
        void broker.exited.then(() => resolve());
      });
      if (broker.exit !== undefined) {
        throw new CrashError(`a start ended with ${JSON.stringify(broker.exit)}\n${broker.tail()}`);
      }
      await broker.kill();
      this.#figures.startKills++;
    }
  }

  async #verify(life: number): Promise<void> {
    const verifier = new Verifier(this.#addr, this.#expected);
    try {
      const other = this.#verifyGenerated(life);
      other.catch(() => {});
      const { unpromised } = await verifier.everything();
      this.#figures.unpromised = unpromised;
      await verifier.sendsGoOn(PROBE_LIFE + life, 12);
      await verifier.deleted(this.#deleter!);
      await other;
    } finally {
      await verifier.close();
    }
    this.#checkWarnings();
  }

  async #verifyGenerated(life: number): Promise<void> {
    const { loadgen } = this.#options;
    const manifest = this.#loadgenManifest;
    if (loadgen === undefined || !existsSync(manifest)) return;
    const args = [
      'verify',
      '-quiet',
      `-addr=${this.#addr}`,
      `-topic=${LOADGEN_TOPIC}`,
      `-manifest=${manifest}`,
      '-max=1000',
    ];
    const verifier = this.#helper("the load generator's verifier", loadgen, args, `loadgen-verify-${life}.log`);
    const exit = await verifier.endsWithin(LOAD_LIMIT_MS);
    if (exit.code !== 0) {
      throw new CrashError(`${verifier.name} ended with ${JSON.stringify(exit)}\n${verifier.stdout}${verifier.tail()}`);
    }
    const report = JSON.parse(verifier.stdout) as { verify?: RunFigures['loadgen'] } & RunFigures['loadgen'];
    const { acked, missing, duplicated, reordered, altered } = report.verify ?? report;
    this.#figures.loadgen = { acked, missing, duplicated, reordered, altered };
  }

  /** What the start had to say: anything that is not expected after a kill is a fault. */
  #checkWarnings(): void {
    const unexpected: string[] = [];
    for (const line of this.#broker!.tail(1000).split('\n')) {
      if (!/ (WARN|ERROR|FATAL): /.test(line)) continue;
      const expected = EXPECTED_WARNINGS.find(([pattern]) => pattern.test(line));
      if (expected === undefined) unexpected.push(line);
      else if (expected[1] !== undefined) this.#figures.starts[expected[1]]++;
    }
    if (unexpected.length > 0) throw new CrashError(`start ${this.#starts} warns:\n${unexpected.join('\n')}`);
  }

  async #stop(): Promise<void> {
    const broker = this.#broker!;
    broker.child.kill('SIGTERM');
    const exit = await broker.endsWithin(START_LIMIT_MS);
    if (exit.code !== 0) throw new CrashError(`a stop ended with ${JSON.stringify(exit)}\n${broker.tail()}`);
    if (existsSync(join(this.#store, 'abort'))) throw new CrashError('a clean stop left the file abort behind');
  }

  #helper(name: string, command: string, args: readonly string[], log: string): Child {
    const program = Child.client(name, command, args, { logFile: join(this.#options.dir, log) });
    this.#helpers.push(program);
    return program;
  }
}

/** Right after some acknowledgement, in the middle of some request, or at any time; early as often as late. */
function killMoment(random: SeededRandom): KillMoment {
  const kind = random.int(3);
  if (kind === 2) return { when: 'ms', count: random.int(1000) };
  const count = Math.round(10 ** (0.5 + random.fraction() * 3.9));
  return { when: kind === 0 ? 'acknowledged' : 'sent', count };
}

function pick<T>(random: SeededRandom, values: readonly T[]): T {
  return values[random.int(values.length)]!;
}

/** Runs one seed. @throws CrashError that says what was wrong */
export async function crashRun(options: RunOptions): Promise<RunFigures> {
  return await new CrashRun(options).run();
}
