// The problems that a broker reports about its object store, tiered history and backups. The last two follow from the metadata, so every
// broker reports them. A store that is unusable is not among them: the client's health check reports it from the broker's `storeProblem`.
//
// `vltava cluster health` shows these findings. The `command` of one is the arguments of a `vltava` command that it suggests.

import { operand, shellQuote } from '../../base/display.ts'
import { type ClusterImage, isBrokerActive, type PartitionImage } from '../../core/metadata/cluster-image.ts'
import { type BackupState, describeAffected } from '../../model/object-storage/backup-state.ts'
import { describeRanges, subtract } from '../../model/object-storage/offset-ranges.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import { deleteRecordsCommand, type NodeFinding } from '../../model/problems.ts'
import type { StoreProbe } from './common/store-probe.ts'
import type { ObjectCollector } from './tiering/object-collector.ts'

/** @param temporaryUrl the URL of the store, if the system may erase it */
export function* storeProblems(
  probe: StoreProbe,
  collector: ObjectCollector,
  temporaryUrl: string | null,
): Iterable<NodeFinding> {
  // A copy of a cluster has the same prefix in the store, and only one of the two may change it. `refusal` says why this one may not.
  const refusal = probe.ownership?.refusal ?? null
  if (refusal !== null) yield { code: 'object-store-not-owned', ...refusal }
  // The probe tests the store with objects of its own, and the collector deletes those that are no longer needed. Either may be refused.
  const deletionRefusal = probe.deletionRefusal ?? collector.refused?.reason
  if (deletionRefusal !== undefined)
    yield {
      code: 'object-store-refuses-deletes',
      message: 'The object store refuses deletions, so objects that are no longer needed stay in it',
      advice: `That is expected of a locked bucket, and the brokers try again later. ${deletionRefusal}`,
    }
  if (temporaryUrl !== null) yield temporaryStoreProblem(temporaryUrl)
  // The garbage collector spares the objects that the metadata did not name at a forced recovery, or when an operator took the store over.
  if (collector.keptObjects > 0)
    yield {
      code: 'unknown-objects-kept',
      message:
        'The object store has objects from before a takeover or a recovery that this cluster does not use',
      advice:
        'They may be the only copy of records of the former cluster, so they stay. The command shows them.',
      command: 'store take-over',
    }
}

export function temporaryStoreProblem(url: string): NodeFinding {
  return {
    code: 'object-store-temporary',
    message: `The object store ${url} is in a temporary directory, which the system may erase`,
    advice:
      'Stop the brokers, move it to a lasting place such as /var/lib/vltava-store, and set remote.storage.url to that.',
  }
}

const NO_REPAIR_ADVICE =
  'Resolve the problem with the object store first, because nothing is repaired until the cluster can write there. Replace no disk meanwhile.'

/**
 * Tiered history is the part of a partition that is in the object store. The metadata lists its `damaged` offsets, which the leader has yet
 * to examine and upload again, and its `lost` ones, whose objects the leader could not replace. Deleting the records before `resumeOffset`
 * ends the loss.
 */
export function* historyProblems(
  image: ClusterImage,
  { canRepair }: { readonly canRepair: boolean },
): Iterable<NodeFinding> {
  for (const { name, partitions } of image.topics.values())
    for (const partition of partitions)
      if (partition.remoteLog?.damage !== undefined)
        for (const finding of partitionProblems(image, name, partition, partition.remoteLog))
          yield {
            ...finding,
            ...(!canRepair && { advice: NO_REPAIR_ADVICE }),
            topics: [name],
            subject: { partition: partition.partition },
          }
}

function* partitionProblems(
  { brokers }: ClusterImage,
  topic: string,
  { partition, replicas, reassignment }: PartitionImage,
  { range, damage }: RemoteLog,
): Iterable<NodeFinding> {
  const { damaged, lost, resumeOffset, hasUnaskedReplica, problem } = damage!
  const subject = `of partition ${partition} of ${topic}`
  const pending = subtract(damaged, lost)
  if (pending.length > 0)
    yield {
      code: 'history-damaged',
      message: `The objects of offsets ${describeRanges(pending)} ${subject} are missing or corrupt. ${withoutPeriod(problem)}`,
      advice:
        'Wait while the leader uploads them again, and replace no disk meanwhile. Find out what deletes or changes objects, such as a lifecycle rule.',
      command: `topic describe ${operand(shellQuote(topic))}`,
    }
  if (lost.length === 0) return
  const message = `Offsets ${describeRanges(lost)} ${subject} cannot be read from the object store, and no available replica has them all. ${withoutPeriod(problem)}`
  const finding = { code: 'history-lost', message } as const
  const down = replicas.filter((brokerId) => !isBrokerActive(brokers.get(brokerId)))
  const putBack = 'the objects back from an earlier version or a copy of the bucket'
  const deleted = describeRanges([{ startOffset: range.startOffset, endOffset: resumeOffset }])
  const giveUp =
    `If there is none, you can give up offsets ${deleted}, including the intact records among them, so that consumers and backups go on: ` +
    `\`vltava ${deleteRecordsCommand(topic, partition, resumeOffset)}\`.`
  // Advise deleting the records only if every replica has been searched for them, or is being removed from the partition. Such a removal
  // waits until the loss is resolved. `hasUnaskedReplica` says that a replica was down during the last search, and so may still have a
  // copy.
  if (down.length > 0) {
    const start = `Start broker ${down.join(' and ')} with its disk, which may still have the records. Or put ${putBack}.`
    const areLeaving = down.every((brokerId) => reassignment?.target.includes(brokerId) === false)
    yield { ...finding, advice: areLeaving ? `${start} ${giveUp}` : start }
  } else if (hasUnaskedReplica || damaged.length > 0)
    yield { ...finding, advice: 'Wait while the leader searches for copies, and then check again.' }
  else yield { ...finding, advice: `Put ${putBack}, and run \`vltava backup check-store\`. ${giveUp}` }
}

/**
 * Reports a latest backup that failed or is partial, and every damaged backup. Damage in an earlier backup is only a notice, because making
 * a new backup would not fix it.
 */
export function* backupProblems({ backups }: ClusterImage): Iterable<NodeFinding> {
  const all = [...backups.values()]
  const ended = all.findLast(({ status }) => status === 'complete' || status === 'failed')
  if (ended?.status === 'failed')
    yield {
      code: 'backup-failed',
      message: `The latest backup, ${ended.backupId}, has failed: ${withoutPeriod(ended.progress.problem ?? 'no reason is known')}`,
      advice: 'Fix the cause, and make a new backup.',
      command: 'backup create',
      // The quoted error may name any topic or group, so only a user with describe-configs on the cluster sees these texts.
      mayNameAnything: true,
    }
  const latest = all.findLast(({ status }) => status === 'complete')
  // A complete backup has `omissions` if it left out records that could not be read.
  const omissions = latest?.manifest?.omissions
  if (omissions !== undefined)
    yield {
      code: 'backup-partial',
      message: `The latest backup, ${latest!.backupId}, lacks ${describeAffected(omissions)}, which could not be read`,
      advice:
        'Give those partitions a leader or resolve their damage, and then make a new backup. Keep the earlier ones until then.',
      command: 'backup create',
      topics: omissions.partitions.map(({ topic }) => topic),
    }
  for (const backup of all.toReversed())
    if (backup.status === 'complete' && backup.damage !== undefined)
      yield damagedBackup(backup, backup === latest)
}

function damagedBackup({ backupId, damage }: BackupState, isLatest: boolean): NodeFinding {
  const putBack = `put the objects back from an earlier version or a copy of the bucket, and run \`vltava backup verify ${backupId}\``
  return {
    code: 'backup-damaged',
    message: `${isLatest ? 'The latest' : 'An earlier'} backup, ${backupId}, is damaged in ${describeAffected(damage!)}. ${withoutPeriod(damage!.problem)}`,
    topics: damage!.partitions.map(({ topic }) => topic),
    ...(isLatest
      ? { advice: `Make a full backup. To save this one, ${putBack}.`, command: 'backup create --full' }
      : { severity: 'notice', advice: `If you still need it, ${putBack}.` }),
  }
}

/** A message has no final period. */
function withoutPeriod(text: string): string {
  return text.replace(/\.$/, '')
}
