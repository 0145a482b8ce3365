export { type BrokerGroups, byKey, clusterLag, mergeGroups } from './cluster-lag.ts';
export { diagnoseCluster, memberSubject } from './diagnose-cluster.ts';
export { gatherEvents, type History, joinHistories } from './events.ts';
export { PROMPT_MS, promptReport, type Reported, reportOf } from './reports.ts';
export {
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
