// Every API of the wire protocol, in the order in which `hello` lists them. docs/reference/protocol-messages.md is made from this table.

import type { AnyApi } from '../api.ts'
import * as backups from '../backups.ts'
import * as clusterAdmin from '../cluster-admin.ts'
import * as clusterMetadata from '../cluster-metadata.ts'
import * as configs from '../configs.ts'
import * as elections from '../elections.ts'
import * as erasure from '../erasure.ts'
import * as fetch from '../fetch.ts'
import * as groupAdmin from '../group-admin.ts'
import * as groups from '../groups.ts'
import * as hello from '../hello.ts'
import * as keys from '../keys.ts'
import * as logAdmin from '../log-admin.ts'
import * as objectStore from '../object-store.ts'
import * as peerBackups from '../peer/backups.ts'
import * as peerBrokerLifecycle from '../peer/broker-lifecycle.ts'
import * as peerErasure from '../peer/erasure.ts'
import * as peerKeys from '../peer/keys.ts'
import * as peerMetadataChanges from '../peer/metadata-changes.ts'
import * as peerObjectStore from '../peer/object-store.ts'
import * as peerPartialFailures from '../peer/partial-failures.ts'
import * as peerQueues from '../peer/queues.ts'
import * as peerQuorum from '../peer/quorum.ts'
import * as peerReplicaChecks from '../peer/replica-checks.ts'
import * as peerReplication from '../peer/replication.ts'
import * as peerRestores from '../peer/restores.ts'
import * as peerTransactions from '../peer/transactions.ts'
import * as produce from '../produce.ts'
import * as queueAdmin from '../queue-admin.ts'
import * as queueJobs from '../queue-jobs.ts'
import * as queues from '../queues.ts'
import * as reassignments from '../reassignments.ts'
import * as restores from '../restores.ts'
import * as security from '../security.ts'
import * as surveys from '../surveys.ts'
import * as timers from '../timers.ts'
import * as topics from '../topics.ts'
import * as transactions from '../transactions.ts'

export const APIS: readonly AnyApi[] = [
  produce.produce,
  fetch.fetch,
  fetch.read,
  fetch.listOffsets,
  clusterMetadata.clusterMetadata,
  clusterMetadata.metadataChanged,
  hello.hello,
  topics.createTopic,
  topics.deleteTopic,
  logAdmin.deleteRecords,
  logAdmin.describeCorruptRanges,
  logAdmin.acceptRecordLoss,
  hello.authenticate,
  elections.electLeaders,
  configs.alterConfigs,
  configs.describeConfigs,
  security.describePermissions,
  security.checkReplay,
  clusterAdmin.readMetadataLog,
  logAdmin.describeReplicas,
  configs.listGroupConfigs,
  reassignments.changeReplicaRole,
  reassignments.describeReplicationFactor,
  reassignments.alterPartitionReassignments,
  reassignments.listPartitionReassignments,
  topics.createPartitions,
  peerMetadataChanges.changeTopic,
  reassignments.alterReplicationFactor,
  peerReplication.replicaFetch,
  peerReplication.flushNotification,
  peerReplication.highWatermarkNotification,
  peerMetadataChanges.alterPartition,
  peerBrokerLifecycle.registerBroker,
  peerBrokerLifecycle.brokerHeartbeat,
  peerBrokerLifecycle.fetchMetadata,
  peerBrokerLifecycle.fetchSnapshot,
  peerQuorum.quorumProbe,
  peerQuorum.findController,
  peerQuorum.raftMessage,
  peerPartialFailures.openRelay,
  peerPartialFailures.relayMessage,
  peerPartialFailures.closeRelay,
  clusterAdmin.unregisterBroker,
  peerReplication.replicaRead,
  peerReplication.compactionProgress,
  clusterAdmin.describeQuorum,
  clusterAdmin.addVoter,
  clusterAdmin.removeVoter,
  clusterAdmin.transferController,
  clusterAdmin.finalizeUpgrade,
  clusterAdmin.cordonBroker,
  produce.initProducerId,
  peerMetadataChanges.allocateProducerIds,
  groups.findCoordinator,
  groups.groupHeartbeat,
  groups.groupChanged,
  groups.leaveGroup,
  groups.commitPositions,
  groups.fetchPositions,
  groups.awaitOffsets,
  groups.offsetsAwaited,
  groupAdmin.measureLag,
  surveys.surveyBroker,
  surveys.surveyTopics,
  surveys.surveyLogs,
  surveys.surveyLags,
  surveys.surveyTraffic,
  surveys.surveyGroupHistory,
  surveys.surveyProblems,
  groupAdmin.listGroups,
  groupAdmin.describeGroup,
  groupAdmin.deleteGroup,
  peerMetadataChanges.createOffsetsTopic,
  security.describeUsers,
  security.alterUser,
  security.describeAcls,
  security.createAcls,
  security.deleteAcls,
  security.describeQuotas,
  security.alterQuotas,
  hello.logIn,
  security.createToken,
  transactions.findTransactionCoordinator,
  transactions.initTransactions,
  transactions.endTransaction,
  peerTransactions.verifyTransactions,
  peerTransactions.writeMarkers,
  peerMetadataChanges.createTransactionsTopic,
  transactions.listTransactions,
  transactions.describeTransaction,
  transactions.abortTransaction,
  transactions.listHangingTransactions,
  transactions.identifyTransactions,
  timers.prepareTimers,
  timers.listTimers,
  timers.countTimers,
  peerMetadataChanges.createTimersTopic,
  timers.cancelPendingTimer,
  peerObjectStore.commitRemoteLog,
  peerObjectStore.reportDamage,
  objectStore.checkStore,
  peerObjectStore.probeObjectStore,
  peerObjectStore.bindObjectStore,
  peerObjectStore.claimObjectStore,
  peerObjectStore.describeBrokerSite,
  objectStore.planStoreTakeover,
  objectStore.takeOverStore,
  backups.createBackup,
  backups.listBackups,
  backups.listStoredBackups,
  backups.verifyBackup,
  backups.deleteBackup,
  peerBackups.changeBackup,
  peerBackups.holdMarkers,
  peerBackups.releaseMarkers,
  peerBackups.cutPartitions,
  peerBackups.backUpPartition,
  restores.startRestore,
  restores.listRestores,
  restores.cancelRestore,
  peerRestores.changeRestore,
  peerRestores.checkRestoreSource,
  peerRestores.reportRestores,
  restores.downloadHistory,
  peerRestores.changeInPlaceHistory,
  peerRestores.restoreGroupProgress,
  peerRestores.restoreTimers,
  queues.queueHeartbeat,
  queues.leaveQueue,
  queues.shareFetch,
  queues.shareAcknowledge,
  queues.closeShareSession,
  queueAdmin.listQueues,
  queueAdmin.describeQueue,
  queueAdmin.resetQueue,
  queueAdmin.deleteQueue,
  queueJobs.listQueueJobs,
  queueJobs.describeQueueJob,
  queueJobs.retryQueueJobs,
  queueJobs.findJobs,
  queueJobs.findJobCopies,
  queueJobs.cancelQueueJobs,
  queueJobs.cancelDelayedJob,
  queues.jobsCancelled,
  peerKeys.updateJobTimers,
  peerErasure.eraseTimers,
  peerQueues.loadShareState,
  peerQueues.readShareState,
  peerQueues.writeShareState,
  peerQueues.describeSharePartitions,
  peerQueues.resumeDeadLetters,
  peerQueues.offerPermits,
  peerKeys.reportKeyCheck,
  peerQueues.listShareTopics,
  keys.append,
  keys.getKeys,
  erasure.eraseKeys,
  erasure.describeErasure,
  peerErasure.checkErasure,
  erasure.findErasures,
  peerErasure.checkErasedCopies,
  peerErasure.checkInternalTopics,
  peerErasure.findQueues,
  peerKeys.confirmLeader,
  peerQueues.findSlowestQueues,
  peerQueues.expectDeadLetters,
  peerReplicaChecks.verifyReplica,
  peerReplicaChecks.findLastCopies,
  peerReplicaChecks.describeLogEnds,
  peerReplicaChecks.measureLogs,
  elections.planUncleanElections,
  elections.electUncleanLeaders,
  clusterAdmin.changeStandby,
  clusterAdmin.describeStandbys,
  peerBackups.takeStandbyCut,
  clusterAdmin.moveCluster,
  clusterAdmin.describeCopy,
  peerPartialFailures.probeDisk,
  peerBackups.advanceStandbyPoint,
  peerErasure.removeErasedCopies,
]

export const API_BY_KEY: ReadonlyMap<number, AnyApi> = new Map(APIS.map((api) => [api.key, api]))
