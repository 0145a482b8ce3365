import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, viewOf } from '../../../common/index.ts';
import { defaultStoreConfig } from '../../../store/index.ts';
import { headerBytes, writeHeader } from './frames.ts';
import { MasterLink } from './master-link.ts';

test('a slave that is far behind lets other work run, and keeps the bytes that it has not appended yet', () => {
  const soon: Array<() => void> = [];
  let nowMs = 0;
  let isPaused = false;
  const clock = Object.assign(new FakeClock(), { monotonic: () => nowMs, soon: (work: () => void) => soon.push(work) });
  const pause = (paused: boolean) => (): void => {
    isPaused = paused;
  };
  const socket = { address: 'master', write() {}, close() {}, pause: pause(true), resume: pause(false) };
  const network = { listen: () => assert.fail(), connect: () => socket };
  const link = new MasterLink({ network, clock, config: defaultStoreConfig('/store'), elected: false }, 'master');
  const taken: Buffer[] = [];
  void link.stream({
    take({ bytes }) {
      taken.push(Buffer.from(bytes));
      nowMs += 10;
    },
    endRead() {},
  });

  const log = Buffer.alloc(1_100_000, 'bytes of the log');
  const read = Buffer.concat([Buffer.alloc(headerBytes(false)), log.subarray(0, 1_000_000)]);
  writeHeader(viewOf(read), 0, { offset: 0, size: log.length, epoch: undefined, confirmOffset: 0 });
  link.received(read);
  assert.deepEqual([taken.length, isPaused], [2, true]);
  read.fill(0);
  link.received(log.subarray(1_000_000));
  assert.equal(taken.length, 2);
  while (soon.length > 0) soon.shift()!();
  assert.deepEqual([log.equals(Buffer.concat(taken)), isPaused], [true, false]);
});
