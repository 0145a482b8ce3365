// `gantry store compaction` shows what the compaction logs of a store hold, and whether they are intact.

import { nodeFileSystem } from '../../io/index.ts';
import { CommandFailure, print } from '../../server/terminal/index.ts';
import { type CompactionReport, verifyCompaction } from '../../store/index.ts';
import { failOnFaults, faultText } from './output.ts';

/**
 * Prints a report for each log.
 * @throws CommandFailure if there is no such directory, or something is damaged; GantryError.
 */
export function storeCompaction(directory: string, json: boolean): void {
  if (nodeFileSystem.stat(directory)?.isDirectory !== true) throw new CommandFailure(`${directory} is no directory`);
  let faults = 0;
  for (const report of verifyCompaction(nodeFileSystem, directory)) {
    faults += report.faults.length;
    print(json ? JSON.stringify({ ...report, faults: report.faults.map(faultText) }) : textOf(report));
  }
  failOnFaults(faults);
}

function textOf({ topic, queueId, files, compactedTo, faults }: CompactionReport): string {
  const records = files.reduce((sum, file) => sum + file.records, 0);
  const head = `${topic} queue ${queueId}: ${records} records in ${files.length} files, compacted ${compactedTo < 0 ? 'never' : `up to message ${compactedTo}`}`;
  const rows = files.map(({ name, records: count, bytes, firstOffset, lastOffset }) =>
    count === 0
      ? `  ${name}  empty`
      : `  ${name}  ${count} records, ${bytes} bytes, messages ${firstOffset} to ${lastOffset}`,
  );
  return [head, ...rows, ...faults.map((fault) => `  corrupt: ${faultText(fault)}`)].join('\n');
}
