// A machine with a disk, on which a store is started, killed and started again.

import type { HAOptions } from '../../../src/cluster/replication/ha/index.ts';
import { GantryError, type Logger, NO_FAIL_STOP } from '../../../src/common/index.ts';
import { type FileSystem, MemoryFileSystem } from '../../../src/io/index.ts';
import { hostField } from '../../../src/message/index.ts';
import {
  MessageStore,
  type MessageStoreConfig,
  PutMessageStatus,
  PutRequest,
  PutResult,
} from '../../../src/store/index.ts';
import { ROOT, smallConfig } from '../engine.ts';
import { type LogContent, readLog } from '../store-files.ts';
import type { Network } from './network.ts';
import { Life } from './timeline.ts';

const HOST = hostField('127.0.0.1', 10911);

/** A running store, with all that an HA service needs. */
export type Running = HAOptions & { clock: Life; fs: FileSystem };

export class Machine {
  readonly name: string;
  readonly fs: MemoryFileSystem;
  readonly root: string = ROOT;
  /** Warnings and errors of all its lives. */
  readonly warnings: string[] = [];
  life: Life;
  store: MessageStore | undefined;
  readonly #network: Network;
  readonly #logger: Logger;

  constructor(name: string, network: Network, trace?: (line: string) => void) {
    const { time } = network;
    const { random } = time;
    this.name = name;
    this.#network = network;
    this.life = new Life(time);
    const schedule = (task: () => void) => this.life.after(random.fraction() * (random.int(30) === 0 ? 20 : 1), task);
    this.fs = new MemoryFileSystem({ clock: this.life, random, schedule, directories: [ROOT] });
    this.fs.tearsInterrupted = true;
    const info = (line: string) => trace?.(`${name}: ${line}`);
    const warn = (line: string): void => {
      this.warnings.push(line);
      info(line);
    };
    this.#logger = { debug() {}, info, warn, error: warn };
  }

  async start(settings: Partial<MessageStoreConfig>): Promise<Running> {
    const clock = new Life(this.#network.time, () => this.fs.isDown);
    this.life = clock;
    const around = { fs: diskOf(this.fs, clock), clock, logger: this.#logger, failStop: NO_FAIL_STOP };
    const { random } = this.#network.time;
    this.store = await MessageStore.open(smallConfig(settings), {
      ...around,
      random,
      memoryBytes: 1 << 26,
      processId: 1,
    });
    return { ...around, store: this.store, network: this.#network.of(this.name, clock) };
  }

  /** After a power cut, the peers are not told that their connections have ended. */
  end(how: 'kill' | 'powerCut'): void {
    this.life.hasEnded = true;
    this.store = undefined;
    this.fs[how](this.#network.time.random);
    if (how === 'kill') this.#network.reset(this.name);
  }

  send(body: Uint8Array, queueId = 0): Promise<PutResult> {
    return send(this.store!, body, queueId);
  }

  log(): LogContent {
    return readLog(this.fs, `${ROOT}/commitlog`);
  }
}

/** Sends a message to the topic T. Resolves with the answer that a producer would get. */
export function send(store: MessageStore, body: Uint8Array, queueId: number): Promise<PutResult> {
  const place = { topic: 'T', topicBytes: Buffer.from('T'), queueId, bornHost: HOST, storeHost: HOST };
  const result = new PutResult();
  store.put(Object.assign(new PutRequest(), place, { body, bodyEnd: body.length }), result);
  if (result.status !== PutMessageStatus.PUT_OK) return Promise.resolve(result);
  return new Promise((resolve) => {
    store.whenDurable(store.watermarks.wrote, true, (status) => resolve(Object.assign(result, { status })));
  });
}

/** Promises of a process that has ended must not touch the disk any more. */
function diskOf(disk: MemoryFileSystem, life: Life): FileSystem {
  return new Proxy(disk, {
    get(fs, name) {
      if (life.hasEnded) throw new GantryError('IO', 'the process is gone');
      const value: unknown = Reflect.get(fs, name, fs);
      return typeof value === 'function' ? value.bind(fs) : value;
    },
  });
}
