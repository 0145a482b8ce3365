export type { GroupReport, MoveAccess } from './access.ts';
export { type MoveBroker, takesSends } from './brokers.ts';
export { isUnderWay, type MoveOptions } from './course.ts';
export { type MovePlan, planMove } from './plan.ts';
export { applyMove, confirmMove, isInPlace, type MoveStep, previewMove } from './run.ts';
