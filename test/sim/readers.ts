// Asynchronous consumers of the simulated store. Puts, deletions and flushes continue while a pull waits for its bytes.

import assert from 'node:assert/strict';
import { GantryError } from '../../src/common/index.ts';
import { GetMessageStatus, GetResult, type MessageStore, type TagFilter } from '../../src/store/index.ts';
import { type Pull, pull } from './engine.ts';
import { QUEUES } from './messages.ts';
import { type Entry, type Model, sameMessage } from './model.ts';
import { parseRecord } from './store-files.ts';
import type { StoreHost } from './store-host.ts';

const ALL: TagFilter = { all: true, codes: new Set() };

export class Readers {
  readonly #world: StoreHost;
  #runNumber = 0;
  #failures: unknown[] = [];
  /** Pulls under way. */
  count = 0;

  constructor(world: StoreHost) {
    this.#world = world;
  }

  /** Abandons the pulls begun so far, because the process, the log or the topic has changed. */
  forget(): void {
    this.#runNumber++;
    this.#failures = [];
    this.count = 0;
  }

  /** @throws what a pull has found wrong */
  check(): void {
    if (this.#failures.length > 0) throw this.#failures[0];
  }

  /** Begins a pull. `seen` is called with the end of the records that it got. */
  begin(
    store: MessageStore,
    model: Model,
    place: { topic: string; queueId: number; offset: number },
    most: number,
    seen: (end: number) => void,
  ): void {
    const run = this.#runNumber;
    const { topic, queueId, offset } = place;
    const expected = model.queue(topic, queueId);
    this.count++;
    this.#pull(store, topic, queueId, offset, most)
      .then((pulled) => {
        if (run !== this.#runNumber || this.#world.fs.isDown) return;
        this.count--;
        const now = model.queue(topic, queueId);
        const untouched = now[0] === expected[0];
        for (const [i, bytes] of pulled.entries()) {
          const entry: Entry | undefined = (untouched ? now : expected)[offset + i];
          if (entry === undefined) continue;
          const record = parseRecord(bytes, 0, Number(bytes.readBigInt64BE(28)));
          assert.ok(
            typeof record !== 'string',
            `record ${i} of a pull at ${offset} of ${topic}/${queueId}: ${String(record)}`,
          );
          // A topic of this name may have begun again meanwhile.
          if (!untouched && record.position !== entry.position) continue;
          sameMessage(entry, record);
          seen(entry.position + entry.size);
        }
        if (untouched && offset < expected.length && offset >= store.minOffsetInQueue(topic, queueId)) {
          assert.ok(pulled.length > 0, `a pull at ${offset} of ${topic}/${queueId} finds nothing`);
        }
      })
      .catch((error: unknown) => {
        if (run !== this.#runNumber || this.#world.fs.isDown) return;
        this.count--;
        // Retention was quicker.
        const isGone = error instanceof GantryError && error.code === 'REMOVED';
        if (!isGone || expected[offset]!.position >= store.watermarks.minimum) this.#failures.push(error);
      });
  }

  /**
   * Reads somewhere as a consumer, and waits for the result. `seen` is called with the end of the records that it got.
   */
  async readNow(store: MessageStore, model: Model, seen: (end: number) => void): Promise<void> {
    const world = this.#world;
    const [topic, queueId] = QUEUES[world.random.int(QUEUES.length)]!;
    const min = store.minOffsetInQueue(topic, queueId);
    const max = store.maxOffsetInQueue(topic, queueId);
    if (max === min) return;
    const offset = min + world.random.int(max - min);
    let got: Pull;
    try {
      got = await pull(world, store, topic, queueId, offset, { maxMessages: 1 + world.random.int(10) });
    } catch (error) {
      // Retention was quicker.
      if (error instanceof GantryError && error.code === 'REMOVED') return;
      throw error;
    }
    if (got.status === GetMessageStatus.OFFSET_TOO_SMALL) {
      assert.ok(store.minOffsetInQueue(topic, queueId) > offset, 'only what was removed is below the minimum');
      return;
    }
    const queue = model.queue(topic, queueId);
    if (queue.length <= offset) return; // Its topic was deleted meanwhile.
    assert.ok(got.records.length > 0, `a pull at ${offset} of ${topic}/${queueId} (maximum ${max}) finds nothing`);
    for (let i = 0; i < got.records.length; i++) {
      const entry = queue[offset + i]!;
      sameMessage(entry, got.records[i]!);
      seen(entry.position + entry.size);
    }
  }

  async #pull(store: MessageStore, topic: string, queueId: number, offset: number, most: number): Promise<Buffer[]> {
    const result = new GetResult();
    const cursor = store.cursor(result);
    await cursor.select({ topic, queueId, offset, maxMessages: most, maxBytes: 1 << 20, filter: ALL });
    if (result.status !== GetMessageStatus.FOUND) return [];
    const bytes = Buffer.alloc(result.totalBytes);
    await cursor.copy(bytes, 0);
    const records: Buffer[] = [];
    let at = 0;
    for (let i = 0; i < result.count; i++) {
      records.push(bytes.subarray(at, at + result.sizes[i]!));
      at += result.sizes[i]!;
    }
    return records;
  }
}
