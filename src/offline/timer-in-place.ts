// Builds timer log and wheel in a restored store, which has only the timer's checkpoint.

import { PropertyName, type StoredMessage, toMessage } from '../message/index.ts';
import { TIMER_TOPIC } from '../protocol/index.ts';
import type { StoreSettings } from './settings.ts';
import type { StoreDirectory } from './store-directory.ts';
import { buildTimer, LogCursor, type LogFiles, type QueueFiles } from './verify/index.ts';

/**
 * The queues must be complete. This may be repeated after a kill: the checkpoint is replaced last, and the new one
 * leads to the same result.
 * @throws GantryError STORE_DAMAGED, IO, DISK_FULL
 */
export async function buildTimerInPlace(store: StoreDirectory, settings: StoreSettings): Promise<void> {
  const { writableFs: fs, root, clock, log, savedQueues } = store;
  try {
    const [queue] = savedQueues.list(TIMER_TOPIC);
    if (queue === undefined) return;
    for (const name of ['timerlog', 'timerwheel']) fs.removeTree(`${root}/${name}`);
    const saved = store.marks.timer;
    // Without a checkpoint, only the delivered copies in the log show how far the timer had got.
    const timed = saved.lastReadTimeMs > 0 ? () => messagesOf(store, queue) : undefined;
    await buildTimer({ fs, clock, config: settings, log, target: root }, settings, saved, timed);
  } finally {
    await savedQueues.close();
  }
}

function* messagesOf({ log }: StoreDirectory, queue: QueueFiles): Generator<StoredMessage> {
  for (const { bytes, record } of recordsOf(log, queue)) {
    const message = toMessage(bytes, record);
    if (Number.isSafeInteger(Number(message.properties.get(PropertyName.TIMER_OUT_MS)))) yield message;
  }
}

function* recordsOf(log: LogFiles, queue: QueueFiles): Generator<LogCursor> {
  const cursor = new LogCursor(log, log.first);
  while (cursor.nextKept()) if (cursor.topic === TIMER_TOPIC) yield cursor;
  for (let number = queue.firstFrom(log.start); number < queue.end; number++) {
    const offset = queue.unit(number)?.physicalOffset ?? -1;
    if (offset >= 0 && cursor.at(offset)) yield cursor;
  }
}
