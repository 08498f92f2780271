// The findings that the health check reports about restores. A restore can leave a topic's records *in place*: they are read from the
// object store, and the replicas have no copy. An operator can then choose to keep them there, or to download them.
import { byteSize } from '../../../base/number-text.ts'
import { operand } from '../../../base/printable.ts'
import type { InPlaceTopic } from '../../../core/metadata/object-storage/in-place-history.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import type { LocalDownload } from './history-downloader.ts'

/**
 * Reports an unfinished restore. Its partitions have leaders and full ISRs, so nothing else shows that the cluster depends on the backup.
 */
export function restoreRunning(restoreId: string): NodeFinding {
  return {
    code: 'restore-running',
    message: `Restore ${restoreId} has not finished, so some records are only in its backup`,
    advice: 'Wait, and keep the backup until the restore is complete.',
    command: 'restore --status',
  }
}

/** `mayNameAnything` restricts who may read a finding, because its text quotes an error that may name any topic or group. */
export function restoreStalled(problem: string): NodeFinding {
  return {
    code: 'restore-stalled',
    message: `A restore cannot go on: ${problem}`,
    advice: 'Fix the cause. The restore then continues by itself.',
    command: 'restore --status',
    mayNameAnything: true,
  }
}

/**
 * Reports a topic with records in place. `state` is the operator's choice, `kept` or `downloading`, or else `left` if nobody has chosen.
 */
export function historyInPlace({ topic: { name }, sizeBytes, state }: InPlaceTopic): NodeFinding {
  const message = `Topic ${name} is not tiered, but ${byteSize(sizeBytes)} of its restored records are only in the object store`
  const finding = {
    code: 'history-in-place',
    topics: [name],
    command: `topic download ${operand(name)}`,
  } as const
  if (state === 'kept')
    return {
      ...finding,
      severity: 'notice',
      message: `${message}, as requested`,
      advice: 'You can download them at any time.',
    }
  if (state === 'downloading')
    return {
      ...finding,
      message: `${message} until every replica has downloaded them`,
      advice: 'Wait for the download.',
    }
  return {
    ...finding,
    message,
    advice:
      'Download them to the replicas; the topic stays available. To keep them in the object store, add --cancel.',
  }
}

export function downloadStalled(brokerId: NodeId, { topic: { name }, problem }: LocalDownload): NodeFinding {
  return {
    code: 'history-download-stalled',
    message: `Broker ${brokerId} cannot download the restored records of ${name}: ${problem?.replace(/\.$/, '')}`,
    advice: 'Fix the cause. The download then continues by itself.',
    topics: [name],
    mayNameAnything: true,
  }
}
