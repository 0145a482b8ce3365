export { type BroadcastReset, reviewBroadcast, slowestIn } from './broadcast-reset.ts';
export { type BrokerGroups, byKey, clusterLag, mergeGroups } from './cluster-lag.ts';
export { diagnoseCluster, memberSubject } from './diagnose-cluster.ts';
export { gatherEvents, type History, joinHistories } from './events.ts';
export { movedTopics } from './moved-topics.ts';
export { PROMPT_MS, promptReport, type Reported, reportOf } from './reports.ts';
export { applyReset, expectMasters, type Move, planReset, type ResetSpec } from './reset.ts';
export {
  type BrokerPlace,
  type Routes,
  routesAt,
  servingBrokers,
  withoutMaster,
} from './routes.ts';
export {
  ANSWER_MS,
  askControllerGroups,
  askControllers,
  type ControllerGroup,
  type ControllerState,
  type ReplicaSet,
  replicaPlaces,
  type Survey,
  type SurveyOptions,
  surveyCluster,
} from './survey.ts';
