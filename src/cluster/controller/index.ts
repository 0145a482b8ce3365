// The controller elects the master of each replica set.
//
// In the rarer events, it acts as follows:
//
// - the master has had too few slaves to accept sends for 5 s: elects an eligible replica that enough of the other
//   slaves can reach, if master and controller run Gantry.
// - a second broker has the id of a running broker: refuses the second broker.
// - the controller has just started: gives masters 10 s to send a heartbeat.
// - the controller's own disk is full: decides nothing until there is room; the other controllers take over.
// - the controller's own disk fails: decides nothing until it is restarted; the other controllers take over.
//
// After restarts, an election waits for these replicas, depending on the sync state set:
//
// - it has a member that kept running: nobody.
// - it has several members, and all have restarted: all members; the newest log wins.
// - it has one member, which has restarted: all replicas of the group; the newest log wins.
//
// A controller that has known no leader for 6 s may have been isolated itself, and waits 3 s more before it replaces a
// master.
//
// If the master restarts before the controller notices, the controller ends the master's epoch, since the restart may
// have lost messages. RocketMQ lets such a master continue.

export { Controller } from './controller.ts';
export { ControllerCore } from './controller-core.ts';
export { folderOf, planGroup } from './group-plan.ts';
export type * from './protocol.ts';
export type * from './statistics.ts';
