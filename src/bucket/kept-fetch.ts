// Gives a master the kept files that the backup has, and that its store has never had. That happens to a replica that
// was away during a move, and to a restored store whose original has gone on. A slave gets them from its master.

import {
  type BaseDependencies,
  errorText,
  type FailStop,
  type Findings,
  GantryError,
  reportBroken,
  SharedRun,
} from '../common/index.ts';
import type { MessageStore } from '../store/index.ts';
import type { ColdView } from './cold-view.ts';
import { type BucketDamage, type BucketLog, findKeptPart, type KeptCopy, salvageKept } from './format/index.ts';
import { RetryPause } from './retry-pause.ts';

const FINDING = { id: 'cold-tier-failing', subject: 'kept' };

export interface KeptFetchDependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly store: MessageStore;
  readonly view: ColdView;
  isMaster(): boolean;
  isStopped(): boolean;
  log(): Promise<BucketLog>;
}

export class KeptFetch {
  readonly #deps: KeptFetchDependencies;
  readonly #running = new SharedRun();
  readonly #retry: RetryPause;

  constructor(deps: KeptFetchDependencies) {
    this.#deps = deps;
    this.#retry = new RetryPause(deps.clock);
  }

  /** Fetches what is due, or joins that work. It never rejects: a failure becomes a finding. */
  check(): Promise<void> {
    return this.#running.run(async () => {
      try {
        for (let copy = this.#next; copy !== undefined; copy = this.#next) {
          if (!this.#retry.isOver) return;
          await this.#fetch(copy);
        }
        this.#retry.succeeded();
        this.#deps.findings.clear(FINDING.id, FINDING.subject);
      } catch (error) {
        this.#failed(error);
      }
    });
  }

  get #next(): KeptCopy | undefined {
    const { isMaster, isStopped, view } = this.#deps;
    return isMaster() && !isStopped() ? view.unfetched[0] : undefined;
  }

  /** A lost object must not keep the readers of all kept files waiting. The store repairs the file if it comes back. */
  async #fetch(copy: KeptCopy): Promise<void> {
    const { isMaster, logger, store } = this.#deps;
    const log = await this.#deps.log();
    const onDamage = async ({ key, message }: BucketDamage): Promise<void> => {
      await log.refresh();
      if (findKeptPart(log.manifest.kept, key) === undefined) throw new GantryError('REMOVED', `${key} has expired`);
      logger.error(`${message}; the kept file ${copy.name} is fetched without those bytes`);
    };
    const readKept = async (_name: string, at: number, length: number): Promise<Uint8Array> => {
      const bytes = await salvageKept(log.bucket, copy, at, length, onDamage);
      if (!isMaster()) throw new GantryError('REMOVED', 'this broker is no longer master');
      return bytes;
    };
    await store.kept.fetch(copy, { readKept });
    logger.info(`this store lacked the kept file ${copy.name}, and has fetched it from ${log.bucket.url}`);
  }

  #failed(error: unknown): void {
    const { failStop, findings } = this.#deps;
    if (reportBroken(failStop, error) || this.#next === undefined) return;
    this.#retry.failed();
    findings.raise({
      ...FINDING,
      severity: 'warning',
      text: `A kept file cannot be fetched from the backup, so consumers of old messages may wait: ${errorText(error)}.`,
      advice: 'The broker keeps trying. "gantry backup verify" checks the bucket.',
    });
  }
}
