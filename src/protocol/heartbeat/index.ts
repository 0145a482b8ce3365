export {
  type ConsumeBehaviour,
  type ConsumerData,
  type HeartbeatData,
  readHeartbeat,
  readSubscription,
  withoutGroups,
} from './heartbeat-data.ts';
