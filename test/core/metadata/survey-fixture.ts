// Logs in a short notation, and the surveys that report them.
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import type { LogSurvey } from '../../../src/core/metadata/replica-logs.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import type { LogReport } from '../../../src/model/unclean-election.ts'
import { epochOf, partition, TOPIC } from './cluster-fixture.ts'

/** `logOf('0:10 2:15')` has the offsets below 10 in leader epoch 0, and those up to 15 in epoch 2. */
export function logOf(ends: string, fields: Partial<LogReport> = {}): LogReport {
  const parts = ends === '' ? [] : ends.split(' ').map((part) => part.split(':').map(Number))
  const { logStartOffset = 0 } = fields
  return {
    logStartOffset,
    logEndOffset: parts.at(-1)?.[1] ?? logStartOffset,
    highWatermark: logStartOffset,
    epochs: parts.map(([epoch], i) => ({ epoch: epoch!, startOffset: parts[i - 1]?.[1] ?? logStartOffset })),
    damagedRecords: 0,
    isBehindObjects: false,
    ...fields,
  }
}

/** A broker without an entry is silent if it is unfenced, and down otherwise. */
export type Responses = Readonly<Record<number, LogReport | 'unreadable' | 'starting'>>

/** The survey of partition 0 of TOPIC. */
export function surveyOf(image: ClusterImage, responses: Responses): LogSurvey {
  const { leaderEpoch } = partition(image)
  const entries = Object.entries(responses).map(([id, response]) => [Number(id), response] as const)
  const reports = entries.map(([brokerId, response]) => {
    const log = typeof response === 'string' ? null : response
    const logs = new Map([[partitionKey(TOPIC, 0), { leaderEpoch, log }]])
    return [brokerId, { brokerEpoch: epochOf(image, brokerId), logs }] as const
  })
  const running = entries.map(([brokerId]) => image.brokers.get(brokerId)!.incarnationId)
  return { reports: new Map(reports), isRunning: (incarnationId) => running.includes(incarnationId) }
}
