// Every API of the wire protocol. docs/reference/protocol-messages.md is checked against this table.

import { alterPartition } from '../alter-partition.ts'
import type { AnyApi } from '../api.ts'
import { brokerHeartbeat, fetchMetadata, fetchSnapshot, registerBroker } from '../broker-lifecycle.ts'
import { cordonBroker, unregisterBroker } from '../broker-removal.ts'
import { clusterMetadata, metadataChanged } from '../cluster-metadata.ts'
import { alterConfigs, describeConfigs, listGroupConfigs } from '../configs.ts'
import { deleteRecords } from '../delete-records.ts'
import { describeCopy } from '../describe-copy.ts'
import { describeReplicas } from '../describe-replicas.ts'
import { electLeaders } from '../elect-leaders.ts'
import { fetch, read } from '../fetch.ts'
import { awaitOffsets, offsetsAwaited } from '../groups/await-offsets.ts'
import { createOffsetsTopic, deleteGroup, describeGroup, listGroups } from '../groups/group-admin.ts'
import { measureLag } from '../groups/measure-lag.ts'
import { findCoordinator, groupChanged, groupHeartbeat, leaveGroup } from '../groups/membership.ts'
import { commitPositions, fetchPositions } from '../groups/positions.ts'
import { authenticate, hello } from '../hello.ts'
import { confirmLeader } from '../keys/confirm-leader.ts'
import { eraseTimers } from '../keys/erase-timers.ts'
import {
  checkErasedCopies,
  checkErasure,
  checkInternalTopics,
  describeErasure,
  eraseKeys,
  findErasures,
  removeErasedCopies,
} from '../keys/erasure-apis.ts'
import { append, getKeys } from '../keys/key-apis.ts'
import { reportKeyCheck } from '../keys/report-key-check.ts'
import { listOffsets } from '../list-offsets.ts'
import { readMetadataLog } from '../metadata-log.ts'
import { BACKUP_APIS } from '../object-storage/backup-apis.ts'
import { BACKUP_PEER_APIS } from '../object-storage/backup-peer-apis.ts'
import { commitRemoteLog } from '../object-storage/commit-remote-log.ts'
import { DAMAGE_APIS } from '../object-storage/damage-apis.ts'
import { OBJECT_STORE_APIS } from '../object-storage/object-store.ts'
import { RESTORE_APIS } from '../object-storage/restore-apis.ts'
import { STORE_OWNERSHIP_APIS } from '../object-storage/store-ownership.ts'
import { probeDisk } from '../probe-disk.ts'
import { allocateProducerIds, initProducerId, produce } from '../produce.ts'
import { findQueues } from '../queues/find-queues.ts'
import { jobsCancelled } from '../queues/jobs-cancelled.ts'
import { deleteQueue, describeQueue, listQueues, resetQueue } from '../queues/queue-admin.ts'
import {
  cancelDelayedJob,
  cancelQueueJobs,
  describeQueueJob,
  findJobCopies,
  findJobs,
  listQueueJobs,
  retryQueueJobs,
} from '../queues/queue-jobs.ts'
import { leaveQueue, queueHeartbeat } from '../queues/queue-membership.ts'
import { expectDeadLetters, findSlowestQueues } from '../queues/queue-retention-apis.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../queues/share-fetch.ts'
import { listShareTopics } from '../queues/share-group-peer-apis.ts'
import {
  describeSharePartitions,
  loadShareState,
  offerPermits,
  readShareState,
  resumeDeadLetters,
  writeShareState,
} from '../queues/share-peer-apis.ts'
import { findController, quorumProbe, raftMessage } from '../quorum.ts'
import {
  addVoter,
  describeQuorum,
  finalizeUpgrade,
  removeVoter,
  transferController,
} from '../quorum-admin.ts'
import { alterPartitionReassignments, listPartitionReassignments, measureLogs } from '../reassign.ts'
import { acceptRecordLoss, describeCorruptRanges } from '../record-loss.ts'
import { closeRelay, openRelay, relayMessage } from '../relay.ts'
import {
  compactionProgress,
  flushNotification,
  highWatermarkNotification,
  replicaFetch,
} from '../replica-fetch.ts'
import { replicaRead } from '../replica-read.ts'
import { findLastCopies, verifyReplica } from '../replica-removal.ts'
import { changeReplicaRole } from '../replica-role.ts'
import { alterReplicationFactor, describeReplicationFactor } from '../replication-factor.ts'
import {
  alterQuotas,
  alterUser,
  createAcls,
  deleteAcls,
  describeAcls,
  describeQuotas,
  describeUsers,
} from '../security/access-admin.ts'
import { checkReplay } from '../security/check-replay.ts'
import { createToken } from '../security/create-token.ts'
import { logIn } from '../security/login.ts'
import { describePermissions } from '../security/permissions.ts'
import { changeStandby, describeStandbys, moveCluster } from '../standby.ts'
import { advanceStandbyPoint, takeStandbyCut } from '../standby-cut.ts'
import { surveyGroupHistory } from '../surveys/group-history.ts'
import { surveyProblems } from '../surveys/problems.ts'
import { surveyBroker, surveyLags, surveyLogs, surveyTopics } from '../surveys/surveys.ts'
import { surveyTraffic } from '../surveys/traffic.ts'
import { updateJobTimers } from '../timers/job-timers.ts'
import { TIMER_APIS } from '../timers/timers.ts'
import { changeTopic, createPartitions, createTopic, deleteTopic } from '../topics.ts'
import { createTransactionsTopic } from '../transactions/create-transactions-topic.ts'
import { verifyTransactions, writeMarkers } from '../transactions/peer-apis.ts'
import { TRANSACTION_ADMIN_APIS } from '../transactions/transaction-admin.ts'
import { endTransaction, findTransactionCoordinator, initTransactions } from '../transactions/transactions.ts'
import { describeLogEnds, electUncleanLeaders, planUncleanElections } from '../unclean-elections.ts'

export const APIS: readonly AnyApi[] = [
  produce,
  fetch,
  read,
  listOffsets,
  clusterMetadata,
  metadataChanged,
  hello,
  createTopic,
  deleteTopic,
  deleteRecords,
  describeCorruptRanges,
  acceptRecordLoss,
  authenticate,
  electLeaders,
  alterConfigs,
  describeConfigs,
  describePermissions,
  checkReplay,
  readMetadataLog,
  describeReplicas,
  listGroupConfigs,
  changeReplicaRole,
  describeReplicationFactor,
  alterPartitionReassignments,
  listPartitionReassignments,
  createPartitions,
  changeTopic,
  alterReplicationFactor,
  replicaFetch,
  flushNotification,
  highWatermarkNotification,
  alterPartition,
  registerBroker,
  brokerHeartbeat,
  fetchMetadata,
  fetchSnapshot,
  quorumProbe,
  findController,
  raftMessage,
  openRelay,
  relayMessage,
  closeRelay,
  unregisterBroker,
  replicaRead,
  compactionProgress,
  describeQuorum,
  addVoter,
  removeVoter,
  transferController,
  finalizeUpgrade,
  cordonBroker,
  initProducerId,
  allocateProducerIds,
  findCoordinator,
  groupHeartbeat,
  groupChanged,
  leaveGroup,
  commitPositions,
  fetchPositions,
  awaitOffsets,
  offsetsAwaited,
  measureLag,
  surveyBroker,
  surveyTopics,
  surveyLogs,
  surveyLags,
  surveyTraffic,
  surveyGroupHistory,
  surveyProblems,
  listGroups,
  describeGroup,
  deleteGroup,
  createOffsetsTopic,
  describeUsers,
  alterUser,
  describeAcls,
  createAcls,
  deleteAcls,
  describeQuotas,
  alterQuotas,
  logIn,
  createToken,
  findTransactionCoordinator,
  initTransactions,
  endTransaction,
  verifyTransactions,
  writeMarkers,
  createTransactionsTopic,
  ...TRANSACTION_ADMIN_APIS,
  ...TIMER_APIS,
  commitRemoteLog,
  ...DAMAGE_APIS,
  ...OBJECT_STORE_APIS,
  ...STORE_OWNERSHIP_APIS,
  ...BACKUP_APIS,
  ...BACKUP_PEER_APIS,
  ...RESTORE_APIS,
  queueHeartbeat,
  leaveQueue,
  shareFetch,
  shareAcknowledge,
  closeShareSession,
  listQueues,
  describeQueue,
  resetQueue,
  deleteQueue,
  listQueueJobs,
  describeQueueJob,
  retryQueueJobs,
  findJobs,
  findJobCopies,
  cancelQueueJobs,
  cancelDelayedJob,
  jobsCancelled,
  updateJobTimers,
  eraseTimers,
  loadShareState,
  readShareState,
  writeShareState,
  describeSharePartitions,
  resumeDeadLetters,
  offerPermits,
  reportKeyCheck,
  listShareTopics,
  append,
  getKeys,
  eraseKeys,
  describeErasure,
  checkErasure,
  findErasures,
  checkErasedCopies,
  checkInternalTopics,
  findQueues,
  confirmLeader,
  findSlowestQueues,
  expectDeadLetters,
  verifyReplica,
  findLastCopies,
  describeLogEnds,
  measureLogs,
  planUncleanElections,
  electUncleanLeaders,
  changeStandby,
  describeStandbys,
  takeStandbyCut,
  moveCluster,
  describeCopy,
  probeDisk,
  advanceStandbyPoint,
  removeErasedCopies,
]

export const API_BY_KEY: ReadonlyMap<number, AnyApi> = new Map(APIS.map((api) => [api.key, api]))
