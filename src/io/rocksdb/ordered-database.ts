// These are the rules of a Database that don't depend on its engine: the order of writes, shared syncs, and no call
// after close.

import {
  type Database,
  type DatabaseOptions,
  type Durability,
  databaseError,
  type Engine,
  type Family,
  type KeyRange,
  type RowVisitor,
  type WriteBatch,
} from '../database/index.ts';
import { WriteQueue } from './write-queue.ts';

const SLICE_ROWS = 512;
/** The id of a family that a read-only database lacks. It reads as empty. */
const ABSENT = -1;

export class OrderedDatabase implements Database {
  readonly path: string;
  readonly families: readonly Family[];
  readonly #engine: Engine;
  readonly #options: DatabaseOptions;
  readonly #writes: WriteQueue;
  readonly #calls = new Set<Promise<unknown>>();
  readonly #syncWal = shared(() => this.#engine.syncWal());
  readonly #flush = shared(() => this.#engine.flush());
  #closed: Promise<void> | undefined;

  constructor(path: string, engine: Engine, options: DatabaseOptions) {
    this.path = path;
    this.families = engine.families;
    this.#engine = engine;
    this.#options = options;
    this.#writes = new WriteQueue(engine);
  }

  family(name: string): Family {
    const family = this.families.find((each) => each.name === name);
    if (family !== undefined) return family;
    if (Object.hasOwn(this.#options.families, name)) return { name, id: ABSENT };
    throw databaseError('IO', this.path, `it has no column family ${name}`);
  }

  get(family: Family, key: Uint8Array): Promise<Buffer | undefined> {
    return this.#call('read', async () =>
      family.id === ABSENT ? undefined : this.#engine.get(family, Buffer.from(key)),
    );
  }

  getSync(family: Family, key: Uint8Array): Buffer | undefined {
    this.#require('read');
    return family.id === ABSENT ? undefined : this.#engine.getSync(family, key);
  }

  scan(family: Family, range: KeyRange, visit: RowVisitor): Promise<void> {
    return this.#call('read', async () => {
      if (isEmpty(family, range)) return;
      const rows = this.#engine.iterate(family, range);
      try {
        let count = 0;
        do {
          if (count++ % SLICE_ROWS === 0) await rows.step();
          else rows.stepSync();
        } while (rows.show(visit));
      } finally {
        rows.close();
      }
    });
  }

  scanSync(family: Family, range: KeyRange, visit: RowVisitor): void {
    this.#require('read');
    if (isEmpty(family, range)) return;
    const rows = this.#engine.iterate(family, range);
    try {
      do rows.stepSync();
      while (rows.show(visit));
    } finally {
      rows.close();
    }
  }

  write(batch: WriteBatch, durability: Durability): Promise<void> {
    return this.#call('write', () => {
      const applied =
        batch.count === 0 ? this.#writes.drain() : this.#writes.add(batch.bytes(), durability !== 'no-wal');
      return durability === 'synced' ? applied.then(this.#syncWal) : applied;
    });
  }

  writeSync(batch: WriteBatch, durability: Durability): void {
    this.#require('write');
    this.#writes.drainSync();
    if (batch.count > 0) this.#engine.writeSync(batch.bytes(), durability !== 'no-wal');
    if (durability === 'synced') this.#engine.syncWalSync();
  }

  syncWal(): Promise<void> {
    return this.#call('write', () => this.#writes.drain().then(this.#syncWal));
  }

  flush(): Promise<void> {
    return this.#call('write', () => this.#writes.drain().then(this.#flush));
  }

  flushSync(): void {
    this.#require('write');
    this.#writes.drainSync();
    this.#engine.flushSync();
  }

  compact(family: Family, range: KeyRange = {}): Promise<void> {
    return this.#call('write', async () => {
      await this.#writes.drain();
      if (!isEmpty(family, range)) await this.#engine.compact(family, range);
    });
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#engine.stopCompacting();
    await Promise.allSettled(this.#calls);
    await this.#engine.close();
  }

  async #call<T>(access: 'read' | 'write', start: () => Promise<T>): Promise<T> {
    this.#require(access);
    const call = start();
    this.#calls.add(call);
    try {
      return await call;
    } finally {
      this.#calls.delete(call);
    }
  }

  #require(access: 'read' | 'write'): void {
    if (this.#closed !== undefined) throw databaseError('STORE_CLOSED', this.path, 'it is closed');
    if (access === 'write' && this.#options.readOnly) {
      throw databaseError('IO', this.path, 'it is open for reading only');
    }
  }
}

function isEmpty(family: Family, { from = Buffer.alloc(0), to }: KeyRange): boolean {
  return family.id === ABSENT || (to !== undefined && Buffer.compare(from, to) >= 0);
}

/** Returns a function that runs `work`, never twice at the same time. All calls before a run begins share that run. */
function shared(work: () => Promise<void>): () => Promise<void> {
  let last = Promise.resolve();
  let hasBegun = true;
  const begin = (): Promise<void> => {
    hasBegun = true;
    return work();
  };
  return () => {
    if (hasBegun) last = last.then(begin, begin);
    hasBegun = false;
    return last;
  };
}
