// Checks I5 on the disk between two runs: saved progress is never ahead of what is durable. After a power cut, the
// checkpoint is compared with log and queues, using only the documented formats.

import assert from 'node:assert/strict';
import { type FileSystem, readWhole } from '../../src/io/index.ts';
import { ROOT } from './engine.ts';
import { type Model, tagsCode } from './model.ts';
import { readSide, wholeSides } from './queue-layouts.ts';
import { type ConsumeQueueUnit, readLog } from './store-files.ts';

interface Claims {
  physicMsgTimestamp: number;
  logicsMsgTimestamp: number;
  logicsPhysicalOffset: number;
}

function readCheckpoint(fs: FileSystem): Claims {
  const page = Buffer.alloc(4096);
  page.set(readWhole(fs, `${ROOT}/checkpoint`) ?? []);
  return {
    physicMsgTimestamp: Number(page.readBigInt64BE(0)),
    logicsMsgTimestamp: Number(page.readBigInt64BE(8)),
    logicsPhysicalOffset: Number(page.readBigInt64BE(40)),
  };
}

/**
 * Requires that the machine has just come back, and that nothing was damaged since the last clean stop. @throws
 * AssertionError
 */
export function checkProgress(fs: FileSystem, model: Model): void {
  const { physicMsgTimestamp } = readCheckpoint(fs);
  const found = readLog(fs, `${ROOT}/commitlog`);
  const last = found.records.at(-1);
  const logEnd = last === undefined ? found.start : last.position + last.size;
  for (const entry of model.log) {
    // Of the records with exactly the time of the claim, only the first needs to be there.
    if (entry.storeTimestamp >= physicMsgTimestamp) break;
    assert.ok(
      entry.position + entry.size <= logEnd,
      `I5: the checkpoint says that the log is durable to time ${physicMsgTimestamp}; message ${entry.id} of ${entry.storeTimestamp} is gone`,
    );
  }
  for (const side of wholeSides(fs)) checkClaimedUnits(fs, model, side);
}

function checkClaimedUnits(fs: FileSystem, model: Model, side: string): void {
  const { logicsMsgTimestamp, logicsPhysicalOffset } = readCheckpoint(fs);
  const units = new Map<string, ConsumeQueueUnit[]>();
  const unitsOf = (key: string): ConsumeQueueUnit[] => {
    if (!units.has(key)) units.set(key, readSide(fs, side, key));
    return units.get(key)!;
  };
  for (const [key, entries] of model.queues()) {
    const { topic } = entries[0]!;
    if (model.deleting?.topics.includes(topic)) continue;
    for (const [queueOffset, entry] of entries.entries()) {
      const claimed =
        logicsPhysicalOffset > 0 ? entry.position < logicsPhysicalOffset : entry.storeTimestamp < logicsMsgTimestamp;
      if (!claimed) break;
      // The units of expired records may be gone too.
      if (entry.position < model.start) continue;
      const held = unitsOf(key);
      const unit = held[queueOffset - (held[0]?.queueOffset ?? 0)];
      assert.ok(
        unit !== undefined && unit.position === entry.position && unit.size === entry.size,
        `I5: the checkpoint covers the queues up to ${logicsPhysicalOffset} (time ${logicsMsgTimestamp}); ` +
          `unit ${queueOffset} of ${key} (message ${entry.id} at ${entry.position}) is ${JSON.stringify(unit)}`,
      );
      assert.equal(unit.tagsCode, tagsCode(entry), `tag hash of unit ${queueOffset} of ${key}`);
    }
  }
}
