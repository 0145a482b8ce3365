// Reads the databases in which RocketMQ and earlier releases keep the index, timed messages, transactions and pops.

export { holdsRows, POPS_FOLDER, ROWS_FOLDER, removeDatabase, removeLeftOvers } from './databases.ts';
export { importTimerRows, openTimedInRows } from './timer-rows.ts';
