export type * from './message-trace.ts';
export { type LogExtent, lacksOldLog, logExtentOf } from './missing-log.ts';
export * from './names.ts';
export * as topicNames from './names.ts';
export * from './permissions.ts';
export * from './queue-sharing.ts';
export * from './tag-expression.ts';
export * from './topic-keep.ts';
export { ZONE_MODE, ZONE_NAME, type Zone, zoneIn } from './zone.ts';
