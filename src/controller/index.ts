// The controller elects the master of each replica set.

export { Controller, type ControllerOptions } from './controller.ts';
export { ControllerCore, type Decision } from './controller-core.ts';
export type * from './figures.ts';
export { folderOf, planGroup } from './group-plan.ts';
export type * from './protocol.ts';
export { type Change, masterHeaderOf, type ReplicaSet, syncStateSetOf } from './replica-set.ts';
