// The findings for `vltava cluster health` that a node has without asking any other: late work, and the state of its memory, disk, CPU and
// background tasks. No I/O.

import { FAILURE_STREAK_GAP_MS, type TaskMonitor } from '../../base/async/task-scope.ts'
import { byteSize, duration, plural, shellQuote } from '../../base/display.ts'
import { messageWithCauses } from '../../base/errors.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { type ClusterImage, partitionsOf } from '../../core/metadata/cluster-image.ts'
import type { DiskCondition } from '../../core/replication/disk-judge.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { starvedFinding, type Vitals } from '../../model/vitals.ts'
import type { DiskForecast } from '../metrics/disk-forecast.ts'
import { replicaProblems } from './replica-problems.ts'

/** The problems that a broker sees in its features and in its metadata. */
export function nodeProblems(broker: BrokerNode): readonly NodeFinding[] {
  return [
    ...broker.featureProblems,
    ...overdueProblems(broker),
    ...replicaProblems(broker.image, broker.internalTopicFactors),
  ]
}

const TIMERS_OVERDUE_MS = 60_000
const UPLOADS_OVERDUE_MS = 15 * 60_000
const MEMORY_WARNING_FRACTION = 0.9

/** At their limit, these refuse work. The other budgets are caches and buffers, which may be full. */
const REFUSING_BUDGETS: ReadonlySet<string> = new Set([
  'connections',
  'replicas',
  'groups',
  'group_members',
  'timers',
  'transactions',
  'waiting_fetches',
])

/** Timers and uploads that are late without an error. */
export function* overdueProblems(broker: BrokerNode): Iterable<NodeFinding> {
  const { timers, remote } = broker
  const nowMs = broker.environment.clock.wallMs()
  for (const { topic, nextDueMs, blockedReason } of timers.localCounts()) {
    if (blockedReason !== null || nowMs - nextDueMs <= TIMERS_OVERDUE_MS) continue
    yield {
      code: 'timers-overdue',
      message: `Delayed records for topic ${topic} are over a minute late`,
      advice:
        "Check that the clocks of the nodes agree, and look for timers-stalled in the brokers' logs. The records are kept.",
      topics: [topic],
    }
  }
  if (remote.tiering.stats.overdueMs > UPLOADS_OVERDUE_MS) {
    yield {
      code: 'uploads-overdue',
      message: `Uploads of broker ${broker.nodeId} are over 15 minutes late, so tiered topics fill its disk`,
      advice:
        'Look for failing uploads, for an open transaction in a tiered topic, and for a low upload limit.',
    }
  }
}

/** Memory budgets that are nearly used up. */
export function* memoryProblems(
  nodeId: NodeId,
  uses: Iterable<readonly [budget: string, use: MemoryUse | undefined]>,
  isStandby = false,
): Iterable<NodeFinding> {
  for (const [budget, use] of uses) {
    if (use === undefined || !REFUSING_BUDGETS.has(budget)) continue
    if (use.usedBytes <= use.limitBytes * MEMORY_WARNING_FRACTION) continue
    if (isStandby && budget === 'replicas') {
      yield {
        code: 'memory-low',
        message: `Standby ${nodeId} hosts ${use.usedBytes > use.limitBytes ? 'more partitions than' : 'nearly as many partitions as'} its memory allows`,
        advice:
          'Raise its memory limit. A standby copies every partition, and no topic is refused for its sake.',
      }
      continue
    }
    yield {
      code: 'memory-low',
      message: `Node ${nodeId} has nearly used up its memory for ${budget.replace('_', ' ')}, and will refuse more`,
      advice: 'Raise its memory limit, or add brokers.',
    }
  }
}

const TOPICS_SHOWN_MAX = 5

/**
 * The forecast of a full disk.
 * @param visibleNameOf null for a topic that ACLs hide. Such a topic is only counted, so that its user still learns the time left.
 */
export function* forecastProblems(
  nodeId: NodeId,
  forecast: DiskForecast | null,
  visibleNameOf: (topicId: TopicId) => string | null,
): Iterable<NodeFinding> {
  if (forecast === null) return
  const { leftMs, bytesPerDay, observedMs } = forecast
  const visible = forecast.topics.flatMap((topicId) => visibleNameOf(topicId) ?? [])
  const topics = visible.slice(0, TOPICS_SHOWN_MAX)
  const hiddenCount = forecast.topics.length - visible.length
  const names = [
    ...topics,
    ...(visible.length > topics.length ? [`${visible.length - topics.length} more`] : []),
    ...(hiddenCount > 0 ? [`${plural(hiddenCount, 'topic')} hidden by ACLs`] : []),
  ]
  yield {
    code: 'disk-fills-soon',
    message: `Broker ${nodeId} will have a full disk in about ${duration(Math.round(leftMs))}. For ${duration(Math.round(observedMs))}, these topics without a retention limit have grown by ${byteSize(Math.round(bytesPerDay))} a day: ${names.join(', ')}`,
    advice:
      'Enlarge the disk, or add a broker and move replicas to it. A topic that may lose its older records for good can get a retention.ms or retention.bytes instead. A full disk refuses new records, and loses none.',
    command: topics[0] === undefined ? undefined : `config describe --topic ${shellQuote(topics[0])}`,
    topics,
  }
}

const CHECK_THE_DISK = 'Check the device, its I/O limits, and what else uses it.'
const TAKEN_OVER = 'The other nodes have taken over wherever enough replicas are left.'
const NEEDED = 'Those partitions have too few other replicas in sync. Start their brokers that are down.'
const RETURNS = 'The node returns by itself once the disk is well. If it stays bad, replace the disk.'

/**
 * What a node has found out about its own disk and CPU time. It is *sidelined* while it leaves its work to others because of that disk.
 * @param image null on a node that is no broker
 */
export function* vitalsProblems(
  nodeId: NodeId,
  { report, diskCondition }: { readonly report: Vitals; readonly diskCondition: DiskCondition | null },
  image: ClusterImage | null,
): Iterable<NodeFinding> {
  if (report.isStarved) yield starvedFinding(nodeId)
  if (diskCondition === null) return
  const disk = `The disk of node ${nodeId}`
  if (diskCondition.kind === 'recovering') {
    yield {
      code: 'disk-slow',
      severity: 'degraded',
      message: `${disk} is well again, but the node is still sidelined (${diskCondition.evidence})`,
      advice: `It returns by itself in ${duration(Math.ceil(diskCondition.returnsInMs))} if the disk stays well. ${CHECK_THE_DISK}`,
    }
    return
  }
  const { kind, evidence } = diskCondition
  const isSidelined = report.sidelined !== null
  const isrCount = image === null ? 0 : countIsrMemberships(image, nodeId)
  const what = `${disk} is ${kind}: ${evidence}`
  const waiting = isrCount === 0 ? '' : `, but writes to ${plural(isrCount, 'partition')} still wait for it`
  const stalledSeverity = isrCount > 0 ? 'unavailable' : 'degraded'
  const slowSeverity = isSidelined ? 'degraded' : 'warning'
  yield {
    code: kind === 'stalled' ? 'disk-stalled' : 'disk-slow',
    severity: kind === 'stalled' ? stalledSeverity : slowSeverity,
    message: isSidelined ? `${what}. The node is sidelined${waiting}` : what,
    advice: isSidelined
      ? `${isrCount === 0 ? TAKEN_OVER : NEEDED} ${CHECK_THE_DISK} ${RETURNS}`
      : `Whatever needs this disk waits for it. Others take over only from a node whose disk stays much slower than most of theirs. ${CHECK_THE_DISK}`,
  }
}

/** The partitions that have the node in their ISR, whether it leads them or follows. */
function countIsrMemberships(image: ClusterImage, nodeId: NodeId): number {
  let count = 0
  for (const { partition } of partitionsOf(image)) if (partition.isr.includes(nodeId)) count++
  return count
}

/** A task is reported only after it has failed for this long, because a failover makes tasks fail for a few seconds. */
const FAILING_MIN_MS = 60_000
const FAILURES_MIN = 3

/** The tasks whose failures have a problem code of their own, with a better remedy. */
const REPORTED_ELSEWHERE: ReadonlySet<string> = new Set([
  'broker-heartbeat',
  'metadata-fetch',
  'log-repair',
  'dead-letter-write',
  'object-store-check',
  'restore-step',
  'history-download',
])

interface TaskProblemOptions {
  readonly role: 'broker' | 'controller'
  readonly nodeId: NodeId
  readonly nowMs: number
  /**
   * Whether a broker has asked this controller on behalf of its own caller, who could be anyone. An error's message may name a topic, so
   * the problem then gives only the error's code.
   */
  readonly isRelayed: boolean
}

/**
 * The background tasks that keep failing. `failing` has the tasks that are failing now. `streaks` has the recent failures by task name,
 * which covers the tasks that are spawned anew for each attempt.
 */
export function taskProblems(
  { failing, streaks }: TaskMonitor,
  { role, nodeId, nowMs, isRelayed }: TaskProblemOptions,
): readonly NodeFinding[] {
  const errors = new Map<string, unknown>()
  for (const [name, { sinceMs, lastMs, count, error }] of streaks) {
    const isCurrent = nowMs - lastMs <= FAILURE_STREAK_GAP_MS
    if (isCurrent && count >= FAILURES_MIN && lastMs - sinceMs >= FAILING_MIN_MS) errors.set(name, error)
  }
  for (const [{ failureCount }, { name, sinceMs, error }] of failing)
    if (failureCount >= FAILURES_MIN && nowMs - sinceMs >= FAILING_MIN_MS) errors.set(name, error)
  return [...errors]
    .filter(([name]) => !REPORTED_ELSEWHERE.has(name))
    .map(([name, error]) => ({
      code: 'task-failing',
      message: `The background task ${name} of ${role} ${nodeId} keeps failing${isRelayed ? codeSuffix(error) : `: ${messageWithCauses(error)}`}`,
      advice: `Fix the cause; the ${role}'s log has the details. The task then continues by itself.`,
      mayNameAnything: true,
    }))
}

function codeSuffix(error: unknown): string {
  const code = fileErrorCodeOf(error)
  return code === undefined ? '' : `: ${code}`
}
