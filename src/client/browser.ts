// The browser entry point. Nothing that it imports depends on Node.

import { AsyncScope } from '../base/async/async-scope.ts'
import { type BrowserWebSocketConstructor, WebTransport } from '../io/net/web/web-transport.ts'
import { createRequestCheck } from '../io/net/web/worker-request.ts'
import { isTracingSdkRegistered } from '../io/platform/web/open-telemetry-sdk.ts'
import { warnOnConsole } from '../io/platform/web/web-console.ts'
import { createWebCpu } from '../io/platform/web/web-cpu.ts'
import { createWebClock, createWebHashing, createWebRandom } from '../io/platform/web/web-platform.ts'
import { Client } from './client.ts'
import {
  type CreateClientOptions,
  rejectNodeOnlyTlsOptions,
  resolveCreateClientOptions,
} from './common/client-options.ts'
import { createDefaultLog } from './common/environment.ts'

export type { Log, LogFields, Logger } from '../base/log.ts'
export type { Duration, Size } from '../base/units.ts'
export type { RecordHeader } from '../formats/record/batch-builder.ts'
export type { Acl, AclOperation, AclPattern, AclPermission, AclResource } from '../model/acls.ts'
export {
  type EpochPosition,
  ERRORS,
  type ErrorName,
  type ErrorRow,
  VltavaError,
  type VltavaErrorOptions,
} from '../model/errors.ts'
export type { ClusterId, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId } from '../model/ids.ts'
export type { ProblemSubject } from '../model/problems.ts'
export type { DeadLetterInfo } from '../model/queues/dead-letter-format.ts'
export type { JobState, JobStatusState, ListedJobState } from '../model/queues/jobs.ts'
export type { QueuePolicy, QueuePolicyConflict, QueueRateLimit } from '../model/queues/queue-policy.ts'
export type { ShareHold, SharePauseReason } from '../model/queues/share-state.ts'
export type { Quota, QuotaEntity, QuotaName, QuotaValues } from '../model/quotas.ts'
export type { MoveProgress } from '../model/standby/move-progress.ts'
export type { TimerSchedule } from '../model/timers.ts'
export type { IsolationLevel, TransactionState } from '../model/transactions.ts'
export type { ScramMechanism, UserListing } from '../model/users.ts'
export type { AclAdmin, AclFilter, NewAcl } from './admin/acl-admin.ts'
export type {
  Admin,
  ClusterDescription,
  CreatePartitionsOptions,
  ListTopicsOptions,
  MetadataLogPart,
  ReadMetadataLogOptions,
  ReplicaRoleOptions,
} from './admin/admin.ts'
export type { TimeoutOptions } from './admin/admin-call.ts'
export type { BalanceOptions, BalanceProgress, BalanceResult } from './admin/balance/balance-cluster.ts'
export type { BalanceMove, BalancePlan } from './admin/balance/balance-plan.ts'
export type { BrokerBalance, BrokerLoad } from './admin/balance/layout.ts'
export type {
  BrokerAdmin,
  BrokerListing,
  BrokerOptions,
  Drained,
  DrainOptions,
} from './admin/broker-admin.ts'
export type { ClusterAdmin } from './admin/cluster-admin.ts'
export type {
  AlterBrokerConfigsOptions,
  AlterConfigsOptions,
  AlterGroupConfigsOptions,
  ConfigDescription,
} from './admin/config-calls.ts'
export type { CreatedTopic, CreateTopicOptions } from './admin/create-topic.ts'
export type {
  PartitionDescription,
  PartitionTiers,
  ReplicaState,
  TopicDescription,
  TopicListing,
} from './admin/describe-topic.ts'
export type { DrainPlan, StuckPartition } from './admin/drain-plan.ts'
export type {
  PlanUncleanElectionsOptions,
  ReplicaInElection,
  UncleanElectionPlan,
  UncleanLeaderElected,
} from './admin/elections.ts'
export type { GroupAdmin, GroupListing } from './admin/group-admin.ts'
export type {
  GroupDescription,
  GroupMember,
  GroupPartition,
  GroupVerdict,
} from './admin/group-description.ts'
export type {
  PositionReset,
  ResetGroupOptions,
  ResetTarget,
} from './admin/group-reset.ts'
export type { ClusterHealthOptions } from './admin/health/check-health.ts'
export type {
  BrokerHealth,
  ClusterHealth,
  ClusterHealthStatus,
  ClusterNotice,
  ClusterProblem,
  ClusterProblemCode,
  GroupCounts,
  PartitionCounts,
  QuorumHealth,
} from './admin/health/health-report.ts'
export type { DeleteRecordsOptions, ListOffsetsOptions, OffsetAt, RecordLossPlan } from './admin/log-calls.ts'
export type { MoveToOptions } from './admin/move-cluster.ts'
export type {
  BackupAdmin,
  BackupDescription,
  BackupProblem,
  BackupVerification,
  CreateBackupOptions,
  DeleteBackupOptions,
  ListBackupsOptions,
  StartBackupOptions,
  StoreCheck,
  VerifyBackupOptions,
  WaitForBackupOptions,
} from './admin/object-storage/backup-admin.ts'
export type {
  InPlaceHistory,
  RestoreAdmin,
  RestoreDescription,
  StartRestoreOptions,
  WaitForDownloadOptions,
  WaitForRestoreOptions,
} from './admin/object-storage/restore-admin.ts'
export type {
  MissingHistory,
  StoreAdmin,
  TakeOverOptions,
  TakeoverPlan,
  UnknownObjects,
} from './admin/object-storage/store-admin.ts'
export type { Permissions, PermissionsOptions } from './admin/permissions.ts'
export type {
  JobAddress,
  JobList,
  JobPreview,
  ListJobsOptions,
  PurgedJobs,
  PurgeJobsOptions,
  QueueJob,
  RetriedJobs,
  RetryJobsOptions,
} from './admin/queues/job-calls.ts'
export type {
  DeleteQueueOptions,
  DescribeQueueOptions,
  QueueAdmin,
  QueueListing,
} from './admin/queues/queue-admin.ts'
export type {
  QueueCounts,
  QueueDescription,
  QueueMember,
  QueuePartition,
  QueueTopic,
  QueueTotals,
} from './admin/queues/queue-description.ts'
export type { QueuePartitionReset, QueueResetTarget, ResetQueueOptions } from './admin/queues/queue-reset.ts'
export type { PinQueueOptions } from './admin/queues/queue-switches.ts'
export type {
  NonVoter,
  QuorumAdmin,
  QuorumDescription,
  QuorumMember,
  TransferOptions,
  VoterOptions,
} from './admin/quorum-admin.ts'
export type { QuotaAdmin, QuotaChanges, QuotaTarget } from './admin/quota-admin.ts'
export type {
  OngoingReassignment,
  ReassignmentStarted,
  ReassignOptions,
  WantedReplicas,
} from './admin/reassign-calls.ts'
export type {
  AlterReplicationFactorOptions,
  ReplicationFactorAltered,
  ReplicationFactorProgress,
} from './admin/replication-factor.ts'
export type {
  AddStandbysOptions,
  StandbyAdmin,
  StandbyDescription,
  StandbyOptions,
} from './admin/standby-admin.ts'
export type {
  CountTimersOptions,
  ListTimersOptions,
  PendingTimer,
  StreamTimersOptions,
  TimerAdmin,
  TimerCount,
  TimerList,
} from './admin/timer-admin.ts'
export type { CreatedToken, CreateTokenOptions, TokenAdmin, TokenScope } from './admin/token-admin.ts'
export type {
  AbortTransactionOptions,
  HangingTransaction,
  ListTransactionsOptions,
  TransactionAdmin,
  TransactionDescription,
  TransactionList,
  TransactionListing,
} from './admin/transaction-admin.ts'
export type { DeletedUser, UserAdmin, UserOptions } from './admin/user-admin.ts'
export type { Client } from './client.ts'
export type { BrokerView, PartitionView } from './cluster/cluster-view.ts'
export type { PartitionOffsets } from './cluster/partition-offsets.ts'
export type { StartPosition, StartPositions } from './cluster/start-position.ts'
export type { AbortOptions } from './common/abort.ts'
export type { Auth, PasswordAuth, TokenAuth } from './common/auth.ts'
export type { ClientTls, CreateClientOptions, OpenTelemetryApi } from './common/client-options.ts'
export type {
  BlockingTransaction,
  ConsumerRecord,
  OnSettled,
  ProducerHeader,
  ProducerRecord,
  Receipt,
  ReceiptReplica,
  TopicPartition,
} from './common/records.ts'
export type { DelayOptions } from './common/write-options.ts'
export type { ConsumerProblem } from './consumer/basic-consumer-options.ts'
export type { Consumer, WaitForTransactionsOptions } from './consumer/consumer.ts'
export type { BatchCursor, ConsumerBatch } from './consumer/consumer-batch.ts'
export type { ConsumerHealth, PartitionHealth } from './consumer/consumer-health.ts'
export type { ConsumerOptions } from './consumer/consumer-options.ts'
export type {
  DeadLetterPosition,
  DescribeDeadLettersOptions,
  ListDeadLettersOptions,
  ReplayDeadLettersOptions,
  SkipDeadLettersOptions,
  StreamDeadLettersOptions,
} from './dead-letters/dead-letter-options.ts'
export type {
  DeadLetterList,
  DeadLetters,
  DeadLetterTopicDescription,
  DeadLetterTopicListing,
} from './dead-letters/dead-letters.ts'
export type { DeadLetter } from './dead-letters/letter-scan.ts'
export type { ReplayResult } from './dead-letters/replay-result.ts'
export type { AwaitedRecord, WaitForGroupOptions } from './group-wait/wait-arguments.ts'
export type { ConsumerArgument, ConsumerFor } from './groups/consumer-kinds.ts'
export type { CommitOptions, GroupConsumer } from './groups/group-consumer.ts'
export type { GroupConsumerHealth, HeldPartitionHealth } from './groups/group-health.ts'
export type { GroupConsumerOptions, Stall } from './groups/group-options.ts'
export type { TopicPosition } from './groups/owned-partition.ts'
export { PermanentError } from './groups/permanent-error.ts'
export type { HandlerContext, RecordHandler, RetryOptions, RunOptions } from './groups/run-options.ts'
export type { AppendReceipt } from './keys/append-api.ts'
export type { ErasureStatus, PendingErasure } from './keys/erasures.ts'
export type { Producer, ProducerHealth } from './producer/producer.ts'
export type { ProducerOptions } from './producer/producer-options.ts'
export type {
  Delayed,
  NotDelayed,
  ProducerSendArgument,
  ProducerSendResult,
  TimerAddress,
} from './producer/timer-record.ts'
export type { JobRetryOptions } from './queues/job-retry.ts'
export type { QueueWorkerHealth } from './queues/queue-consumer.ts'
export { RetryLater } from './queues/retry-later.ts'
export type { ReadFrom } from './reads/replica-choice.ts'
export type { BlockedPartition } from './reads/transaction-wait.ts'
export type { ReadResult } from './session/one-shot-reader.ts'
export type { ReadOptions } from './session/read-options.ts'
export type { Session, SessionOptions } from './session/session.ts'
export type { Table, TableSnapshot } from './table/table.ts'
export type { TableCallOptions, TableOptions } from './table/table-options.ts'
export type { TableChange } from './table/table-rows.ts'
export type {
  AnyTransaction,
  OffsetToCommit,
  Transaction,
  TransactionCallback,
  TransactionOptions,
  WorkerTransaction,
} from './transactions/transaction.ts'
export {
  bytes,
  type Codec,
  type ContextualCodecFunctions,
  contextualCodec,
  type DecodeContext,
  type EncodeContext,
} from './typed/codecs/codec.ts'
export { msgpack } from './typed/codecs/msgpack-codec.ts'
export type { TypedRecord } from './typed/codecs/record-decoder.ts'
export type { OutgoingRecord, SendAllOptions, SendOptions } from './typed/codecs/record-encoder.ts'
export {
  json,
  type SchemaIssue,
  type StandardSchema,
  text,
  ValidationError,
} from './typed/codecs/schema-codecs.ts'
export type { RecordStream, RecordsOptions } from './typed/common/record-stream.ts'
export type { TopicCreateOptions } from './typed/create-options.ts'
export type { Job, JobCallOptions, JobOptions } from './typed/jobs/job.ts'
export type { FollowJobsOptions, JobUpdate } from './typed/jobs/job-follower.ts'
export type { ResultsTopic } from './typed/jobs/job-result-format.ts'
export type { DelayedJob, ResultKeyOptions, ResultOptions } from './typed/jobs/job-result-wait.ts'
export type { JobStatus } from './typed/jobs/job-status.ts'
export type {
  AppendOptions,
  EraseOptions,
  ErasureStatusOptions,
  GetOptions,
  SendWithIdOptions,
  UpdateOptions,
} from './typed/keys/key-options.ts'
export type { UpdateReceipt } from './typed/keys/key-update.ts'
export { UNCHANGED, type Unchanged, type UnchangedResult } from './typed/keys/key-update.ts'
export type { VersionedRecord } from './typed/keys/topic-keys.ts'
export type { TopicsHandler } from './typed/queue-worker-types.ts'
export type {
  SendAllArgument,
  SendAllRecord,
  SendAllResult,
  SendArgument,
  SendResult,
  TimerCallOptions,
} from './typed/send-types.ts'
export type {
  RecordVersions,
  Topic,
  TopicKey,
  TopicOptions,
  TopicValue,
  WorkerArgument,
} from './typed/topic.ts'
export type { ScheduleOptions } from './typed/topic-sender.ts'
export type { TopicTableOptions } from './typed/topic-table.ts'
export type {
  BatchContext,
  BatchHandler,
  ExactlyOnceBatchContext,
  ExactlyOnceBatchHandler,
} from './typed/workers/batch-handler.ts'
export type { QueueWorker, QueueWorkerCloseOptions } from './typed/workers/queue-worker.ts'
export type {
  QueueHandler,
  QueueRecord,
  ResultHandler,
  ResultRecord,
} from './typed/workers/queue-worker-handler.ts'
export type {
  FailedQueueAttempt,
  QueueAcknowledgement,
  QueueRateLimitOptions,
  QueueRetryOptions,
  QueueWorkerOptions,
} from './typed/workers/queue-worker-options.ts'
export type { Worker } from './typed/workers/worker.ts'
export type {
  ExactlyOnceHandler,
  ExactlyOnceRecord,
  WorkerHandler,
  WorkerRecord,
} from './typed/workers/worker-handler.ts'
export type {
  BatchWorkerOptions,
  ExactlyOnceBatchWorkerOptions,
  ExactlyOnceOptions,
  ExactlyOnceWorkerOptions,
  FailedAttempt,
  FailedBatchAttempt,
  WorkerOptions,
  WorkerRetryOptions,
} from './typed/workers/worker-options.ts'

// The browser's global, declared here because the package is compiled with Node's types.
declare const WebSocket: BrowserWebSocketConstructor

/**
 * Creates a client, which connects on first use. A few `bootstrap` brokers are enough; the others are discovered.
 * Brokers must allow the page's origin (`allowed.origins`), and an https page can use only `wss://`.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option or address
 */
export function createClient(options: CreateClientOptions): Client {
  const clock = createWebClock()
  const { bootstrap, log, settings, tls, tracing } = resolveCreateClientOptions(
    options,
    createDefaultLog(clock, warnOnConsole),
  )
  rejectNodeOnlyTlsOptions(tls)
  const environment = {
    clock,
    random: createWebRandom(),
    log,
    cpu: createWebCpu(),
    hashing: createWebHashing(),
    transport: new WebTransport(clock, WebSocket),
    crossRequestError: createRequestCheck(),
  }
  return new Client(
    {
      bootstrap,
      environment: { ...environment, transactionScope: new AsyncScope(null) },
      settings,
      requiresTls: tls.isRequired,
    },
    { setting: tracing, isSdkRegistered: isTracingSdkRegistered },
  )
}
