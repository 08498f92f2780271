// Chooses the pages of the console that a problem's card links to. No I/O.
import { printableLine } from '../../src/base/display.ts'
import type { ClusterProblem } from '../../src/client/browser.ts'
import type { AclOperation } from '../../src/model/acls.ts'
import type { NodeId } from '../../src/model/ids.ts'
import type { ProblemCode, ProblemSubject } from '../../src/model/problems.ts'
import { PAGE_ROWS } from '../ui/paging.ts'

export interface ProblemLink {
  readonly label: string
  readonly path: readonly string[]
  readonly query?: Readonly<Record<string, string>>
}

/** Brokers name only the topics, groups and transactions that the viewer may describe, which is all that their pages need. */
export interface LinkViewer {
  /** The operations that the viewer may perform on the cluster. */
  readonly allowed: readonly AclOperation[]
  readonly readableLetterTopics: readonly string[]
}

type Target =
  | 'controllers'
  | 'node'
  | 'topic'
  | 'partitions'
  | 'letters'
  | 'timers'
  | 'group'
  | 'queue'
  | 'transaction'
  | 'backups'
  | 'restores'

/** null if no page shows more than the card. */
const TARGETS: Readonly<Record<ProblemCode, Target | null>> = {
  unreachable: null,
  refused: null,
  'not-authorized': null,
  'problems-unchecked': 'node',
  'no-controller': 'controllers',
  'voter-silent': 'controllers',
  'voter-missing': 'controllers',
  'metadata-conflict': 'controllers',
  'voter-list-stale': 'controllers',
  'quorum-fragile': 'controllers',
  'quorum-in-one-rack': 'controllers',
  'cleanup-held': null,
  'unused-logs-kept': 'node',
  'broker-down': 'node',
  'broker-not-ready': 'node',
  'broker-unreachable': 'node',
  'broker-cut-off': 'node',
  'replicas-cut-off': 'node',
  'memory-low': 'node',
  'task-failing': 'node',
  'certificate-expiring': 'node',
  'tls-files-unusable': 'node',
  'mixed-versions': 'node',
  'upgrade-not-finalized': 'controllers',
  'standby-down': 'node',
  'standby-no-point': 'node',
  'standby-stale': 'node',
  'broker-links-down': 'node',
  'cpu-starved': 'node',
  'disk-stalled': 'node',
  'disk-slow': 'node',
  'disk-full': 'node',
  'disk-low': 'node',
  'disk-fills-soon': 'node',
  'logs-offline': 'node',
  'logs-damaged': 'partitions',
  'logs-conflict': 'partitions',
  'log-tails-saved': 'node',
  'logs-unreadable': 'partitions',
  'partitions-unchecked': 'partitions',
  'partitions-offline': 'partitions',
  'leader-cannot-load': 'partitions',
  'partitions-below-minimum': 'partitions',
  'partitions-under-replicated': 'partitions',
  'key-index-refused': 'topic',
  'key-index-stalled': 'topic',
  'erasure-overdue': 'topic',
  'key-index-behind': 'topic',
  'too-few-replicas': 'partitions',
  'too-few-brokers': 'node',
  'min-isr-equals-replicas': 'partitions',
  'replicas-not-spread': 'partitions',
  'rack-missing': 'node',
  'object-store-unavailable': 'node',
  'object-store-not-owned': null,
  'object-store-temporary': null,
  'object-store-refuses-deletes': null,
  'unknown-objects-kept': null,
  'uploads-overdue': 'node',
  'uploads-failing': 'partitions',
  'history-damaged': 'partitions',
  'history-lost': 'partitions',
  'backup-failed': 'backups',
  'backup-overdue': 'backups',
  'backup-partial': 'backups',
  'backup-damaged': 'backups',
  'restore-running': 'restores',
  'restore-stalled': 'restores',
  'history-in-place': 'partitions',
  'history-download-stalled': 'partitions',
  'groups-stalled': 'group',
  'groups-blocked': 'transaction',
  'groups-falling-behind': 'group',
  'offset-beyond-end': 'group',
  'groups-unchecked': 'group',
  'queue-stalled': 'queue',
  'queue-at-limit': 'queue',
  'queue-losing-records': 'queue',
  'queue-holding-records': 'queue',
  'queue-without-workers': 'queue',
  'queue-paused': 'queue',
  'queue-policy-conflict': 'queue',
  'queue-key-backlog': 'queue',
  'queues-unchecked': 'queue',
  'dead-letters-pending': 'letters',
  'dead-letters-stuck': 'queue',
  'timers-overdue': 'timers',
  'timers-blocked': 'timers',
}

/** @param brokerIds the nodes that are known to have a page; a node that is only a controller has none */
export function problemLinks(
  { code, brokerId, subject = {} }: Pick<ClusterProblem, 'code' | 'brokerId' | 'subject'>,
  viewer: LinkViewer,
  brokerIds: readonly NodeId[],
): readonly ProblemLink[] {
  // A later release may report a code that is not in the table.
  const target = Object.hasOwn(TARGETS, code) ? TARGETS[code] : null
  const id = brokerId ?? brokerIds.find((one) => one === subject.nodeId)
  const broker = id === undefined ? [] : [named('broker', String(id))]
  if (target === 'node') return id === undefined ? [list('brokers')] : broker
  return [...(target === null ? [] : linksTo(target, subject, viewer)), ...broker]
}

/** A summary of several problems has no subject, and links to a list. */
function linksTo(
  target: Exclude<Target, 'node'>,
  subject: ProblemSubject,
  { allowed, readableLetterTopics }: LinkViewer,
): readonly ProblemLink[] {
  const { topic, group, queue, transactionalId } = subject
  const toGroup = group === undefined ? [] : [named('group', group)]
  switch (target) {
    case 'controllers':
      return allowed.includes('describe')
        ? [{ ...list('controllers'), path: ['brokers', 'controllers'] }]
        : []
    case 'backups':
      return allowed.includes('describe') ? [list('backups')] : []
    case 'restores':
      return allowed.includes('alter') ? [{ ...list('restores'), path: ['backups'] }] : []
    case 'transaction':
      return [
        transactionalId === undefined ? list('transactions') : named('transaction', transactionalId),
        ...toGroup,
      ]
    case 'group':
    case 'queue':
      if (queue !== undefined) return [named('queue', queue)]
      if (group !== undefined) return toGroup
      return [topic === undefined ? list(`${target}s`) : named('topic', topic)]
    default:
      if (topic === undefined) return [list('topics')]
      if (target === 'partitions') return [partitionLink(topic, subject.partition)]
      if (target === 'timers') return [tab(topic, 'timers')]
      if (target === 'letters' && readableLetterTopics.includes(topic))
        return [{ ...tab(topic, 'dead-letters'), label: 'Open the dead letters' }]
      return [named('topic', topic)]
  }
}

function list(section: string): ProblemLink {
  return { label: `Open the ${section}`, path: [section] }
}

function named(kind: 'broker' | 'topic' | 'group' | 'queue' | 'transaction', name: string): ProblemLink {
  return { label: `Open ${kind} ${printableLine(name)}`, path: [`${kind}s`, name] }
}

function tab(topic: string, name: string): ProblemLink {
  return { label: `Open the ${name} of ${printableLine(topic)}`, path: ['topics', topic, name] }
}

function partitionLink(topic: string, partition = 0): ProblemLink {
  const page = Math.floor(partition / PAGE_ROWS) + 1
  return { ...tab(topic, 'partitions'), ...(page > 1 && { query: { page: String(page) } }) }
}
