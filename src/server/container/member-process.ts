// Represents one run of a member's process, from its start to its end, for the supervisor. A restart makes a new one.

import { type ChildProcess, fork } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { errorText, newList } from '../../common/index.ts';
import { threadStates } from '../health/index.ts';
import type { StopState } from '../stop-watch.ts';
import type {
  FromMember,
  LogLine,
  MemberFacts,
  MemberMetrics,
  MemberResources,
  MemberSpec,
  ToMember,
} from './messages.ts';

/** What a supervisor needs of a member's process. */
export interface MemberLife {
  /** Resolves once the member serves, or with undefined if it ends before that. */
  readonly ready: Promise<MemberFacts | undefined>;
  /** Resolves with the reason once the process is gone, or with undefined after a graceful shutdown. */
  readonly ended: Promise<string | undefined>;
  readonly stopState: StopState;
  /** Resolves with undefined if the member has no metrics, or ends first. */
  metrics(): Promise<MemberMetrics | undefined>;
  /** Resolves when the member's event loop has answered. It stays open if the member hangs or ends. */
  ping(): Promise<unknown>;
  /** Whether, at the last ping, the member's store took no writes until a restart. */
  readonly hasFailed?: boolean;
  /** Whether it was then a master that is in the routes, and whose disk does not hang. It is unknown before a ping. */
  readonly leads?: boolean;
  stop(): void;
  /** Ends the process at once. `ended` then gives this reason. */
  kill(reason: string): void;
}

export type Launch = (spec: MemberSpec, resources: MemberResources, log: (line: LogLine) => void) => MemberLife;

/**
 * `ended` gives this reason if Ctrl-C came while the process was still loading its program. Once loaded, a member
 * ignores SIGINT.
 */
export const INTERRUPTED = 'it was ended by SIGINT';

/** This much is kept of what a member writes to stderr. Only Node and native libraries write there. */
const MAX_STDERR_CHARS = 8192;
/** Matches the line of a crash report that names the cause. */
const CAUSE = /^(FATAL ERROR|\w*Error\b).*/m;

export class MemberProcess implements MemberLife {
  readonly ready: Promise<MemberFacts | undefined>;
  readonly ended: Promise<string | undefined>;
  stopState: StopState = { moved: 0, filesLeft: 0 };
  readonly #child: ChildProcess;
  #isStarted = false;
  #isUnwanted = false;
  hasFailed = false;
  #failure: string | undefined;
  #stderr = '';
  /** Only one request of each kind is open at a time, so requests don't pile up while a member hangs. */
  leads?: boolean;
  readonly #open = new Map<'collect' | 'ping', Array<(metrics?: MemberMetrics) => void>>();

  constructor(spec: MemberSpec, resources: MemberResources, log: (line: LogLine) => void) {
    // The name is an argument only so that `ps` shows it.
    const child = fork(fileURLToPath(new URL('./member-main.js', import.meta.url)), [spec.name], {
      // A debugger's port can be opened by only one process.
      execArgv: process.execArgv.filter((option) => !option.startsWith('--inspect')),
      serialization: 'advanced',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.#child = child;
    // The channel needs the member's event loop, so its watchdog thread writes the stack of a stall to stdout.
    if (child.stdout) createInterface(child.stdout).on('line', (text) => log({ level: 'warn', text }));
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-MAX_STDERR_CHARS);
    });
    child.on('error', (error) => {
      this.#failure ??= `its process cannot be started: ${errorText(error)}`;
    });
    this.ended = new Promise((resolve) => {
      child.on('close', (code, signal) => {
        this.#answer('collect');
        if (this.#stderr !== '') log({ level: 'warn', text: this.#stderr.trim() });
        resolve(code === 0 || this.#isUnwanted ? undefined : this.#reason(code, signal));
      });
    });
    this.ready = new Promise((resolve) => {
      void this.ended.then(() => resolve(undefined));
      child.on('message', (message: FromMember) => {
        if (message.type === 'listening') this.#start({ type: 'start', spec, resources });
        else if (message.type === 'ready') resolve(message.facts);
        else if (message.type === 'log') log(message);
        else if (message.type === 'failed') this.#failure = message.reason;
        else if (message.type === 'metrics') this.#answer('collect', message.metrics);
        else if (message.type === 'pong') {
          this.hasFailed = message.hasFailed;
          this.leads = message.leads;
          this.#answer('ping');
        } else this.stopState = message.state;
      });
    });
  }

  metrics(): Promise<MemberMetrics | undefined> {
    return this.#child.connected ? this.#ask('collect') : Promise.resolve(undefined);
  }

  ping(): Promise<unknown> {
    return this.#ask('ping');
  }

  #ask(type: 'collect' | 'ping'): Promise<MemberMetrics | undefined> {
    if (!this.#open.has(type)) this.#send({ type });
    return new Promise((resolve) => this.#open.getOrInsertComputed(type, newList).push(resolve));
  }

  #answer(type: 'collect' | 'ping', metrics?: MemberMetrics): void {
    for (const resolve of this.#open.get(type) ?? []) resolve(metrics);
    this.#open.delete(type);
  }

  kill(reason: string): void {
    const [main] = threadStates(this.#child.pid!);
    this.#failure = main === undefined ? reason : `${reason}; its main thread was ${main.state}`;
    this.#child.kill('SIGKILL');
  }

  stop(): void {
    if (this.#isStarted) {
      this.#send({ type: 'stop' });
      return;
    }
    // It has opened nothing yet.
    this.#isUnwanted = true;
    this.#child.kill('SIGKILL');
  }

  #start(message: ToMember): void {
    if (this.#isUnwanted) return;
    this.#isStarted = true;
    this.#send(message);
  }

  /** A message to a process that has just ended is lost, which is harmless, since `ended` reports the end. */
  #send(message: ToMember): void {
    this.#child.send(message, () => {});
  }

  #reason(code: number | null, signal: string | null): string {
    const cause = this.#failure ?? CAUSE.exec(this.#stderr)?.[0];
    return cause ?? (signal === null ? `it exited with code ${code}` : `it was ended by ${signal}`);
  }
}
