// Enters the log's new records in the ConsumeQueues and the index.

export { parseDelayLevels } from './delay-levels.ts';
export { type DispatchObserver, LogDispatcher } from './dispatcher.ts';
export type { LogParts } from './log-parts.ts';
export { LogWindow, type Records } from './log-window.ts';
export {
  DISPATCH_SEPARATOR,
  dispatchNames,
  furtherPlaces,
  innerCount,
  innerRange,
  mayGoFurther,
  mayNameLightQueues,
} from './multi-dispatch.ts';
export type { ArrivalListener, FilterBits } from './queue-dispatch.ts';
export { RecordProperties } from './record-properties.ts';
export { ReservedOffsets } from './reserved-offsets.ts';
