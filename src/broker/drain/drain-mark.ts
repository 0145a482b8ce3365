// Records whether this broker is being drained, in the file gantry/drain.json. A slave copies this mark from its
// master, so a drain outlasts a failover as well as a restart.
//
// A drained broker registers its queues without the permission to write, so that producers choose other brokers. It
// still accepts sends until the producers' cached routes have expired, and refuses sends only after that. Unlike
// brokerPermission=4, a drain lets consumers hand messages back for a retry.

import { clearFinding, errorText, GantryError, type Logger, raiseFinding, timeText } from '../../common/index.ts';
import { type FileSystem, makeDirectoryDurably, readWhole, writeWhole } from '../../io/index.ts';
import { Perm } from '../../protocol/index.ts';

export interface DrainMarkDependencies {
  readonly fs: FileSystem;
  readonly logger: Logger;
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
  readonly #folder: string;
  readonly #path: string;

  constructor(deps: DrainMarkDependencies) {
    this.#deps = deps;
    this.#folder = `${deps.root}/gantry`;
    this.#path = `${this.#folder}/drain.json`;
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
    const bytes = readWhole(this.#deps.fs, this.#path);
    if (bytes === undefined) return;
    try {
      const { closesAtMs } = JSON.parse(Buffer.from(bytes).toString()) as { closesAtMs: number };
      if (!Number.isSafeInteger(closesAtMs)) throw new Error('closesAtMs is no whole number');
      this.#take(closesAtMs);
    } catch (error) {
      const text = `${this.#path} is corrupt (${errorText(error)}); remove it, and begin the drain again`;
      throw new GantryError('CONFIG_FILE', text, { cause: error });
    }
  }

  /** Begins the drain, or ends it with undefined. The change is durable on return. @throws GantryError IO, DISK_FULL */
  set(closesAtMs: number | undefined): void {
    const { changed, fs } = this.#deps;
    if ((closesAtMs ?? Number.POSITIVE_INFINITY) === this.closesAtMs) return;
    if (closesAtMs !== undefined) {
      makeDirectoryDurably(fs, this.#folder);
      writeWhole(fs, `${this.#path}.tmp`, `${JSON.stringify({ closesAtMs })}\n`, true);
      fs.rename(`${this.#path}.tmp`, this.#path);
    } else if (fs.stat(this.#path) !== undefined) fs.remove(this.#path);
    fs.syncDirectory(this.#folder);
    this.#take(closesAtMs ?? Number.POSITIVE_INFINITY);
    changed();
  }

  #take(closesAtMs: number): void {
    const { logger } = this.#deps;
    this.closesAtMs = closesAtMs;
    if (!this.isOn) return clearFinding(logger, FINDING);
    raiseFinding(logger, {
      id: FINDING,
      severity: 'note',
      text: `This broker is being drained, and takes no sends from ${timeText(closesAtMs)} on.`,
      advice: '"gantry cluster drain -b BROKER" shows what is left, and --undo ends the drain.',
    });
  }
}
