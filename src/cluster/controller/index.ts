// The controller elects the master of each replica set.

export { Controller } from './controller.ts';
export { ControllerCore } from './controller-core.ts';
export { folderOf, planGroup } from './group-plan.ts';
export type * from './protocol.ts';
export type * from './statistics.ts';
