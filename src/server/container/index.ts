export { BrokerContainer, configPaths } from './broker-container.ts';
export { brokerSpecs, inherit, innerUser, planLayout } from './brokers.ts';
export {
  checkLayout,
  holdsMessages,
  type Layout,
  readLayout,
  removeLayout,
  warningsOfLoneBroker,
  writeLayout,
} from './layout.ts';
export { metricsOfMembers } from './member-metrics.ts';
export { checkBroker, checkMemory, memberSettings, type Owners } from './member-settings.ts';
export type { MemberSpec } from './messages.ts';
export { planReplicas, startReplicas } from './replicas.ts';
export { Supervisor } from './supervisor.ts';
