// What one health check saw: the input of `assessHealth`.

import type { ReportedProblem } from '../../../formats/protocol/surveys.ts'
import type { VltavaError } from '../../../model/errors.ts'
import type { ClusterId, NodeId } from '../../../model/ids.ts'
import type { OfflineCause } from '../../../model/offline-cause.ts'
import type { StandbyStatus } from '../../../model/standby/standby-status.ts'
import type { BrokerView } from '../../cluster/cluster-view.ts'
import type { BlockingTransaction, TopicPartition } from '../../common/records.ts'
import type { BrokerStats } from '../cluster-summary-admin.ts'
import type { NonVoter } from '../quorum-admin.ts'
import type { TopicCounts } from './conditions.ts'
import type { BrokerHealth, GroupCounts, QuorumHealth } from './health-report.ts'

export type BrokerContact =
  /** `isIncompatible`: the broker runs, but the handshake has failed because of its version. */
  | { readonly kind: 'silent'; readonly reason: string; readonly isIncompatible?: true }
  /** The process runs, but has not registered or opened its logs yet. */
  | { readonly kind: 'starting' }
  | {
      readonly kind: 'serving'
      readonly hasController: boolean
      /** `denied` by ACLs. */
      readonly stats: BrokerStats | 'denied'
      /** Absent unless there are stats. */
      readonly problems?: readonly ReportedProblem[] | 'no response' | undefined
    }

export interface ObservedBroker extends Pick<BrokerView, 'brokerId' | 'url' | 'fenced'> {
  readonly rack?: string | null
  readonly contact: BrokerContact
}

export interface ObservedStandby {
  readonly status: StandbyStatus
  /** Null until it has registered. */
  readonly broker: ObservedBroker | null
}

export interface ObservedQuorum extends QuorumHealth {
  /** Nodes whose release holds back the metadata version. */
  readonly olderNodes: readonly NodeId[]
  readonly isFinalized?: boolean
  /** The metadata is below the version that brokers of this release need, which only an active controller of 0.6.0 leaves so. */
  readonly awaitsMigration?: boolean
  readonly nonVoters?: readonly NonVoter[]
  /** The non-voters that follow the quorum. */
  readonly learners?: readonly NodeId[]
}

export interface ObservedTopics {
  readonly topics: readonly TopicCounts[]
  readonly hidesTopics: boolean
  /** The partitions without a leader; absent if there are none, or their metadata did not arrive. */
  readonly offline?: readonly ObservedOfflinePartition[] | undefined
}

export interface ObservedOfflinePartition {
  readonly topic: string
  readonly partition: number
  readonly cause: OfflineCause
}

export interface BlockedGroup extends BlockingTransaction, TopicPartition {
  readonly group: string
}

export interface ObservedGroups extends GroupCounts {
  /** The open transactions that stall groups, oldest first, with one entry for each group and topic. */
  readonly blocked: readonly BlockedGroup[]
  /** Why groups may be missing; null if all were checked. */
  readonly gap: 'hidden' | 'truncated' | 'no response' | null
}

export interface ObservedCluster {
  readonly clusterId: ClusterId
  /** Without the standbys, which count toward no quorum, rack or copy. */
  readonly brokers: readonly ObservedBroker[]
  readonly standbys?: readonly ObservedStandby[]
  readonly quorum: ObservedQuorum | 'no leader' | 'denied'
  /** Null if no broker served current metadata. */
  readonly topics: ObservedTopics | null
  /** Null if no broker serves. */
  readonly groups: ObservedGroups | null
}

/** `error`: why no broker served any metadata. */
export type Observation = ObservedCluster | { readonly error: VltavaError }

/** null unless the broker serves, and ACLs allow this client to read its stats. */
export function statsOf({ contact }: ObservedBroker): BrokerStats | null {
  return contact.kind === 'serving' && contact.stats !== 'denied' ? contact.stats : null
}

/**
 * Derives a broker's state in a health check from two sources. `fenced` is the controller's view, from the metadata. `contact` is the
 * result of asking the broker directly: it is `silent`, `starting` or `serving`.
 */
export function brokerState(broker: ObservedBroker): BrokerHealth['state'] {
  const { contact, fenced } = broker
  // If the controller has not fenced a silent broker, the broker may be running, and only this client may be unable to reach it.
  if (contact.kind === 'silent') return fenced && !contact.isIncompatible ? 'down' : 'unreachable'
  if (contact.kind === 'starting') return 'starting'
  if (statsOf(broker)?.isStopping) return 'stopping'
  if (!contact.hasController) return 'cut off'
  // A fenced broker that responds and reaches the controller is waiting to be unfenced.
  return fenced ? 'starting' : 'up'
}

export function brokerHealth(broker: ObservedBroker): BrokerHealth {
  const { software = null, diskBytes = null, diskFreeBytes = null } = statsOf(broker) ?? {}
  return {
    id: broker.brokerId,
    url: broker.url,
    state: brokerState(broker),
    software,
    diskBytes,
    diskFreeBytes,
  }
}
