// All suites, in the order in which they begin: the longest first, so that lanes end together.

import type { Suite } from '../runner.ts';
import { allKinds } from './all-kinds.ts';
import { backup } from './backup.ts';
import { batchTopic } from './batch-topic.ts';
import { bun } from './bun.ts';
import { clientJava } from './client-java.ts';
import { coldTier } from './cold-tier.ts';
import { compaction } from './compaction.ts';
import { configFiles } from './config-files.ts';
import { container } from './container.ts';
import { contract } from './contract.ts';
import { controller } from './controller.ts';
import { dashboard, dashboardOfCluster } from './dashboard.ts';
import { dayTwo } from './day-two.ts';
import { delayRetry } from './delay-retry.ts';
import { clusterInit, compose, helm } from './deployments.ts';
import { differential } from './differential.ts';
import { divergence } from './divergence.ts';
import { dledger, dledgerLong } from './dledger.ts';
import { filters } from './filters.ts';
import { go } from './go.ts';
import { grpcCluster, grpcGo, grpcJava, grpcNode, grpcPython } from './grpc.ts';
import { http2 } from './http2.ts';
import { javaAdmin } from './java-admin.ts';
import { javaConsumer } from './java-consumer.ts';
import { javaProducer } from './java-producer.ts';
import { javaRest } from './java-rest.ts';
import { javaTier } from './java-tier.ts';
import { liteTopics } from './lite-topics.ts';
import { messageRows, messageRowsLong } from './message-rows.ts';
import { metrics } from './metrics.ts';
import { migration } from './migration.ts';
import { mixedCluster } from './mixed-cluster.ts';
import { mqadmin } from './mqadmin.ts';
import { oneMessage } from './one-message.ts';
import { packed, packedGit, packedJava } from './package.ts';
import { pop } from './pop.ts';
import { popKv, popKvLong } from './pop-kv.ts';
import { python } from './python.ts';
import { queueKinds } from './queue-kinds.ts';
import { quotas } from './quotas.ts';
import { replication, replicationLong } from './replication.ts';
import { restarts } from './restarts.ts';
import { retention } from './retention.ts';
import { rocketMqTests } from './rocketmq-tests.ts';
import { rocksDbGoldens, rocksDbGoldensLong } from './rocksdb-goldens.ts';
import { rollback } from './rollback.ts';
import { rollingTags } from './rolling-tags.ts';
import { roundTrip } from './round-trip.ts';
import { s3Drills } from './s3-drills.ts';
import { security } from './security.ts';
import { severalFolders } from './several-folders.ts';
import { sharedConsumers } from './shared-consumers.ts';
import { spring, springGrpc } from './spring.ts';
import { storeMigrate, storeMigrateLong } from './store-migrate.ts';
import { storeDamage, storeTools } from './store-tools.ts';
import { exfat, windows } from './systems.ts';
import { tableRows } from './table-rows.ts';
import { timers } from './timers.ts';
import { topicKinds } from './topic-kinds.ts';
import { topicMove } from './topic-move.ts';
import { transactions } from './transactions.ts';
import { troubles } from './troubles.ts';
import { wire } from './wire.ts';

/**
 * What `--smoke` runs: a producer and a consumer of each real client, transactions, order and delays over both
 * protocols, a group with a Java member, and a store that goes from Java to Gantry and back.
 */
export const SMOKE: readonly string[] = [
  'round-trip/Java writes, Gantry appends, Java reads',
  'java-consumer/push in cluster mode',
  'go/kill -9 between the Go producer and the Go consumer',
  'python/kill -9 between the Python producer and a pull by Python',
  'grpc-java/normal messages',
  'grpc-go/normal messages',
  'grpc-python/normal messages',
  'grpc-node/normal messages',
  'transactions/commit, rollback, and unknown that a check ends',
  'java-consumer/orderly: every queue in order',
  'java-producer/a message with a delay level',
  'grpc-java/transactions',
  'grpc-java/messages in order',
  'grpc-java/delayed messages',
  'replication/a Java slave copies the log of a Gantry master',
];

export const suites: readonly Suite[] = [
  rocketMqTests,
  ...troubles,
  ...topicMove,
  batchTopic,
  rollback,
  roundTrip,
  migration,
  severalFolders,
  allKinds,
  backup,
  wire,
  javaProducer,
  javaConsumer,
  filters,
  javaAdmin,
  javaRest,
  security,
  mqadmin,
  clientJava,
  grpcJava,
  grpcPython,
  grpcNode,
  grpcGo,
  grpcCluster,
  sharedConsumers,
  http2,
  go,
  python,
  queueKinds,
  quotas,
  liteTopics,
  topicKinds,
  compaction,
  restarts,
  replication,
  replicationLong,
  differential,
  divergence,
  retention,
  javaTier,
  coldTier,
  s3Drills,
  metrics,
  transactions,
  delayRetry,
  timers,
  messageRows,
  messageRowsLong,
  pop,
  contract,
  popKv,
  popKvLong,
  tableRows,
  configFiles,
  storeTools,
  storeDamage,
  storeMigrate,
  storeMigrateLong,
  rocksDbGoldens,
  rocksDbGoldensLong,
  mixedCluster,
  container,
  dashboard,
  dashboardOfCluster,
  packed,
  packedJava,
  spring,
  springGrpc,
  controller,
  dledger,
  dledgerLong,
  dayTwo,
  ...oneMessage,
  rollingTags,
  helm,
  compose,
  clusterInit,
  packedGit,
  bun,
  windows,
  exfat,
];
