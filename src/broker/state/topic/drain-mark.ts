// Records whether this broker is being drained, in the file gantry/drain.json. A slave copies this mark from its
// master, so a drain outlasts a failover as well as a restart.
//
// A drained broker registers its queues without the permission to write, so that producers choose other brokers. It
// still accepts sends until the producers' cached routes have expired, and refuses sends only after that. Unlike
// brokerPermission=4, a drain lets consumers hand messages back for a retry, and operators replay dead letters.

import { type Findings, GantryError, type Logger, timeText } from '../../../common/index.ts';
import { type FileSystem, StateFile } from '../../../io/index.ts';
import { Perm } from '../../../protocol/index.ts';

export interface DrainMarkDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
  readonly findings: Findings;
  readonly config: { readonly brokerPermission: number };
  readonly root: string;
  /** Announces the new permission to the name servers. */
  changed(): void;
}

const FINDING = 'draining';

export class DrainMark {
  /** From this time on, in ms since 1970, sends are refused. It is Infinity unless the broker is being drained. */
  closesAtMs: number = Number.POSITIVE_INFINITY;
  readonly #deps: DrainMarkDependencies;
  readonly #file: StateFile;
  readonly #exempt = new WeakSet<object>();
  #listener: (() => void) | undefined;

  constructor(deps: DrainMarkDependencies) {
    this.#deps = deps;
    this.#file = new StateFile(deps.fs, `${deps.root}/gantry/drain.json`, 'never');
  }

  get isOn(): boolean {
    return this.closesAtMs !== Number.POSITIVE_INFINITY;
  }

  /** The permission bits that routes show. */
  get permission(): number {
    const { brokerPermission } = this.#deps.config;
    return this.isOn ? brokerPermission & ~Perm.WRITE : brokerPermission;
  }

  /** @throws GantryError CONFIG_FILE, IO */
  load(): void {
    const closesAtMs = this.#file.load(parse, (problem) => {
      throw new GantryError('CONFIG_FILE', `${problem}; remove it, and begin the drain again`);
    });
    if (closesAtMs !== undefined) this.#take(closesAtMs);
  }

  /** Calls `listener` at every `set`, since one without a change may repeat a request that was not replicated. */
  whenSet(listener: () => void): void {
    this.#listener = listener;
  }

  /** Begins the drain, or ends it with undefined. The change is durable on return. @throws GantryError IO, DISK_FULL */
  set(closesAtMs: number | undefined): void {
    this.#listener?.();
    if ((closesAtMs ?? Number.POSITIVE_INFINITY) === this.closesAtMs) return;
    if (closesAtMs === undefined) this.#file.remove();
    else this.#file.save(`${JSON.stringify({ closesAtMs })}\n`);
    this.#take(closesAtMs ?? Number.POSITIVE_INFINITY);
    this.#deps.changed();
  }

  /** Lets the sends of one of this broker's own connections through. */
  exempt(channel: object): void {
    this.#exempt.add(channel);
  }

  refuses(channel: object, nowMs: number): boolean {
    return nowMs >= this.closesAtMs && !this.#exempt.has(channel);
  }

  #take(closesAtMs: number): void {
    const { findings } = this.#deps;
    this.closesAtMs = closesAtMs;
    if (!this.isOn) return findings.clear(FINDING);
    findings.raise({
      id: FINDING,
      severity: 'note',
      text: `This broker is being drained so that it can be retired, and refuses sends from ${timeText(closesAtMs)} on.`,
      advice: '"gantry cluster drain -b BROKER" shows what is still unconsumed, and --undo cancels the drain.',
    });
  }
}

function parse(text: string): number {
  const { closesAtMs } = JSON.parse(text);
  if (!Number.isSafeInteger(closesAtMs)) throw new Error('closesAtMs is no whole number');
  return closesAtMs;
}
