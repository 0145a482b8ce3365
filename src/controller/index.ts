// The controller, which elects the master of each replica set.

export { ControllerCore, type Decision } from './controller-core.ts';
export type * from './protocol.ts';
export { type Change, masterHeaderOf, type ReplicaSet, syncStateSetOf } from './replica-set.ts';
