// Time, memory and bytes written when full files of the log are kept aside, and the reads of them afterwards. The log
// has messages of 256 B with a key, in 8 queues, and as many files behind them that nobody needs.
//
//   npm run bench -- keep-aside -- [--files 1] [--file-mib 1024]

import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bytesText, silentLogger, sumBy } from '../../src/common/index.ts';
import { type FileSystem, nodeFileSystem } from '../../src/io/index.ts';
import { GetResult, MessageStore, PutRequest, PutResult, type QueueMove } from '../../src/store/index.ts';

const { values } = parseArgs({
  options: {
    files: { type: 'string', default: '1' },
    'file-mib': { type: 'string', default: '1024' },
    step: { type: 'string' },
    dir: { type: 'string' },
  },
});
const FILE_BYTES = Number(values['file-mib']) * 2 ** 20;
const BACKLOG_END = Number(values.files) * FILE_BYTES;
const QUEUES = 8;
const LOOK_UPS = 200;
const HOST = Uint8Array.of(127, 0, 0, 1, 0, 0, 0, 1);
const EVERY_TAG = { all: true, codes: new Set<number>() };

function open(usedFraction: number): Promise<MessageStore> {
  const fs: FileSystem = Object.assign(Object.create(nodeFileSystem), { usedFraction: () => usedFraction });
  const config = { mappedFileSizeCommitLog: FILE_BYTES, diskSpaceCleanForciblyRatio: 85, deleteFileBatchMax: 1000 };
  return MessageStore.open({ ...config, storePathRootDir: values.dir! }, { fs, logger: silentLogger });
}

async function fill(store: MessageStore, topic: string, bodyBytes: number, end: number): Promise<void> {
  const request = Object.assign(new PutRequest(), { topic, topicBytes: Buffer.from(topic) });
  Object.assign(request, { body: Buffer.alloc(bodyBytes), bodyEnd: bodyBytes, bornHost: HOST, storeHost: HOST });
  const result = new PutResult();
  for (let n = 0; store.watermarks.wrote < end;) {
    for (let bytes = 0; bytes < 256 * 1024; bytes += bodyBytes, n++) {
      const properties = Buffer.from(`KEYS\x01order-${n}\x02UNIQ_KEY\x01${String(n).padStart(32, '0')}\x02`);
      store.put(Object.assign(request, { queueId: n % QUEUES, properties, propertiesEnd: properties.length }), result);
    }
    await store.whenDispatched(store.watermarks.wrote);
  }
}

async function reportReads(store: MessageStore, where: string): Promise<void> {
  const count = store.maxOffsetInQueue('backlog', 0);
  let beganMs = performance.now();
  for (let n = 0; n < LOOK_UPS; n++) {
    const key = `order-${Math.floor((n * count * QUEUES) / LOOK_UPS)}`;
    const { records } = await store.queryMessage('backlog', key, 32, 0, Number.MAX_SAFE_INTEGER, 'K');
    if (records.length !== 1) throw new Error(`${key} was found ${records.length} times`);
  }
  const lookUpMs = (performance.now() - beganMs) / LOOK_UPS;
  const result = new GetResult();
  const cursor = store.cursor(result);
  const target = Buffer.alloc(2 ** 20);
  const end = Math.min(count, 300_000);
  beganMs = performance.now();
  for (let offset = 0; offset < end; offset = result.nextBeginOffset) {
    await cursor.select({
      topic: 'backlog',
      queueId: 0,
      offset,
      maxMessages: 32,
      maxBytes: 2 ** 20,
      filter: EVERY_TAG,
    });
    await cursor.copy(target, 0);
  }
  const rate = Math.round((1000 * end) / (performance.now() - beganMs));
  console.log(
    `${where}: a look-up by key takes ${lookUpMs.toFixed(2)} ms, and one queue is read at ${rate} messages/s`,
  );
}

async function move(store: MessageStore): Promise<void> {
  const unreadIn = ({ from, to, topic }: QueueMove): number => (topic === 'backlog' ? to - from : 0);
  const hasUnread = ({ moves }: { moves: readonly QueueMove[] }): boolean => moves.some((one) => unreadIn(one) > 0);
  store.retention.readers = { hasUnread, unreadIn: () => unreadIn, mayKeepAside: () => true, held() {} };
  const delay = monitorEventLoopDelay({ resolution: 1 });
  const [beganMs, rssBefore] = [performance.now(), process.memoryUsage.rss()];
  let peak = rssBefore;
  delay.enable();
  for (store.retention.request(); store.watermarks.minimum < BACKLOG_END; await setTimeout(20)) {
    peak = Math.max(peak, process.memoryUsage.rss());
  }
  const { all } = store.kept;
  const messages = sumBy(all, ({ runs }) => sumBy(runs, ({ count }) => count));
  console.log(
    `${messages} messages are kept in ${((performance.now() - beganMs) / 1000).toFixed(1)} s, ` +
      `with ${bytesText(sumBy(all, ({ diskBytes }) => diskBytes))} written and ${bytesText(peak - rssBefore)} more memory; ` +
      `the event loop waited ${(delay.percentile(99) / 1e6).toFixed(1)} ms at the p99, and ${Math.round(delay.max / 1e6)} ms at most`,
  );
}

/** Each step runs in a process of its own, so that it has only its own memory. */
const STEPS: Record<string, [usedFraction: number, run: (store: MessageStore) => Promise<void>]> = {
  fill: [
    0.1,
    async (store) => {
      await fill(store, 'backlog', 256, BACKLOG_END - 2 ** 20);
      await fill(store, 'consumed', 100_000, 2.5 * BACKLOG_END + FILE_BYTES);
      await reportReads(store, 'in the log');
    },
  ],
  move: [0.87, move],
  read: [
    0.1,
    (store) => {
      console.log(`after a restart, the heap has ${bytesText(process.memoryUsage().heapUsed)}`);
      return reportReads(store, 'in kept files');
    },
  ],
};

if (values.step === undefined) {
  const dir = mkdtempSync(join(tmpdir(), 'gantry-bench-'));
  try {
    for (const step of Object.keys(STEPS)) {
      const args = [import.meta.filename, ...process.argv.slice(2), '--dir', dir, '--step', step];
      execFileSync(process.execPath, args, { stdio: 'inherit' });
    }
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
} else {
  const [usedFraction, run] = STEPS[values.step]!;
  const store = await open(usedFraction);
  await run(store).finally(() => store.close());
}
