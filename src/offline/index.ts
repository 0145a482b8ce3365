// Tools for a store directory that is not open: read, check, repair, rebuild, copy and compare.

export { checkStore } from './check.ts';
export { type Inspection, inspectStore } from './inspect.ts';
export { defaultSettings, type StoreSettings } from './settings.ts';
export { isInternalTopic, type Progress, StoreDirectory } from './store-directory.ts';
