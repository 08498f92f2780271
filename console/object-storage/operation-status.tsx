import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { BackupDescription } from '../../src/client/admin/object-storage/backup-admin.ts'
import type { RestoreDescription } from '../../src/client/admin/object-storage/restore-admin.ts'
import { count, plural } from '../ui/format.ts'
import { Badge, type Tone } from '../ui/page.tsx'

type Operation = BackupDescription | RestoreDescription

/** An operation in any other status is in progress. */
const FINAL_TONES: Partial<Record<Operation['status'] | 'damaged', Tone>> = {
  complete: 'good',
  failed: 'bad',
  partial: 'bad',
  damaged: 'bad',
  incomplete: 'bad',
  deleting: 'plain',
}

export function OperationStatus(operation: Operation): VNode {
  const { problem, partitionCount, finishedPartitionCount } = operation
  const status = 'isDamaged' in operation && operation.isDamaged ? 'damaged' : operation.status
  const finalTone = FINAL_TONES[status]
  return (
    <>
      <Badge tone={finalTone ?? (problem === null ? 'plain' : 'warn')}>{status}</Badge>
      {finalTone === undefined && partitionCount > 0 && (
        <small>{` ${count(finishedPartitionCount)} of ${plural(partitionCount, 'partition')}`}</small>
      )}
      {problem !== null && <div class="prose">{printableLine(problem)}</div>}
    </>
  )
}
