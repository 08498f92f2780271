// Every API of the wire protocol. An API is in this table once one of the modules below exports it.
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

const MODULES: readonly object[] = [
  backups,
  clusterAdmin,
  clusterMetadata,
  configs,
  elections,
  erasure,
  fetch,
  groupAdmin,
  groups,
  hello,
  keys,
  logAdmin,
  objectStore,
  peerBackups,
  peerBrokerLifecycle,
  peerErasure,
  peerKeys,
  peerMetadataChanges,
  peerObjectStore,
  peerPartialFailures,
  peerQueues,
  peerQuorum,
  peerReplicaChecks,
  peerReplication,
  peerRestores,
  peerTransactions,
  produce,
  queueAdmin,
  queueJobs,
  queues,
  reassignments,
  restores,
  security,
  surveys,
  timers,
  topics,
  transactions,
]

export const APIS: readonly AnyApi[] = MODULES.flatMap((module): unknown[] => Object.values(module))
  .filter((value): value is AnyApi => value instanceof Object && 'servedBy' in value)
  .sort((a, b) => a.key - b.key)

export const API_BY_KEY: ReadonlyMap<number, AnyApi> = new Map(APIS.map((api) => [api.key, api]))
