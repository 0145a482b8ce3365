// Runs `gantry store verify`.

import { writeFileSync } from 'node:fs';
import { checkStore, type StoreReport } from '../../offline/index.ts';
import { paint, print, printJson } from '../../server/terminal/index.ts';
import { openDirectory, requireOutside, type StoreOptions, withProgress } from './open.ts';
import { failOnFaults, faultText, printEach } from './output.ts';

const FAULTS_PER_FILE = 10;

export async function verify(directory: string, options: StoreOptions & { report?: string }): Promise<void> {
  const store = await openDirectory(directory, options);
  if (options.report !== undefined) requireOutside(store, options.report);
  const report = await withProgress('checking', (progress) => checkStore(store, { progress }));
  if (options.json) printJson({ ...report, moved: [] });
  else printReport(report);
  if (options.report !== undefined) writeFileSync(options.report, `${JSON.stringify(report, undefined, 2)}\n`);
  failOnFaults(report.faults.length);
}

export function printReport(report: StoreReport): void {
  const { files, records, start, end, queues, units, extUnits, lag, timerUnits, popRecords, compactionRecords } =
    report;
  const lags = lag === 0 ? '' : `; ${lag} messages have none yet, which a start adds`;
  print(`log: ${records} records in ${files} files, ${start} to ${end}`);
  if (report.keptFiles > 0) print(`kept: ${report.keptRecords} records in ${report.keptFiles} files`);
  print(`queues: ${units} units in ${queues} queues${extUnits === 0 ? '' : `, ${extUnits} ext units`}${lags}`);
  print(`index: ${report.indexUnits} units in ${report.indexFiles} files`);
  if (timerUnits > 0) print(`timer: ${timerUnits} units, ${report.timerSlots} slots that are not done`);
  if (popRecords > 0) print(`pop: ${popRecords} check points and acknowledgements`);
  if (compactionRecords > 0) print(`compaction: ${compactionRecords} records`);
  printEach('note', report.notes, 'yellow');
  const counts = new Map<string, number>();
  const shown = report.faults.filter(
    ({ file }) => counts.set(file, (counts.get(file) ?? 0) + 1).get(file)! <= FAULTS_PER_FILE,
  );
  printEach('corrupt', shown.map(faultText), 'red');
  if (shown.length < report.faults.length) {
    print(`These files have ${report.faults.length - shown.length} more faults, which --json lists.`);
  }
  if (shown.length === 0) print(paint('green', 'Nothing is corrupt.'));
}
