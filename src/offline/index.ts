// These tools read, check, repair, rebuild, copy and compare a store directory that is not open.

export { type AppendedKept, appendKept } from './append-kept.ts';
export { checkStore } from './check.ts';
export { convertStore } from './convert.ts';
export { type Difference, diffStores } from './diff.ts';
export { type Imported, importMessages } from './import.ts';
export { type Inspection, inspectStore } from './inspect.ts';
export { journaled, undoLast } from './journal.ts';
export { messageFromJson, messageToJson } from './message-json.ts';
export { exportedMessages, linesSource, MAX_LINE_CHARS, type MessageSource, storeSource } from './message-sources.ts';
export { type Migration, migrateStore } from './migrate.ts';
export { buildInto, checkCanBuild, PARTS, type Part, rebuild, requireLogFiles } from './rebuild.ts';
export { applyRepair, moveDerivedAside, planRepair, type RepairPlan } from './repair.ts';
export { MessageFinder, type Selection } from './select.ts';
export { defaultSettings, type StoreSettings, settingsOf } from './settings.ts';
export { type Progress, StoreDirectory } from './store-directory.ts';
export { buildTimerInPlace } from './timer-in-place.ts';
export {
  continueBatchQueues,
  type Fault,
  KIND_NAMES,
  type QueueKind,
  STORE_TYPES,
  type StoreReport,
} from './verify/index.ts';
