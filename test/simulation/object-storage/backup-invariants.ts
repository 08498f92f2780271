// Checks each backup at the moment at which the metadata calls it complete.
import type { Clock } from '../../../src/base/clock.ts'
import { restoredBatches } from '../../../src/broker/object-storage/reads/remote-history.ts'
import { decodeRecord } from '../../../src/core/groups/record-format.ts'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../src/core/object-storage/object-names.ts'
import { baseOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import { MANIFEST_NAME } from '../../../src/io/object-storage/backups/backup-catalog.ts'
import {
  CONTENTS_FILE,
  decodeBackupFile,
  rangesOfBackupPartition,
} from '../../../src/io/object-storage/backups/backup-format.ts'
import { PartitionObjects } from '../../../src/io/object-storage/log/partition-objects.ts'
import { RemoteLogReader } from '../../../src/io/object-storage/log/remote-log-reader.ts'
import { MemoryObjectStore } from '../../../src/io/object-storage/store/memory-store.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { type Offset, partitionKey } from '../../../src/model/ids.ts'
import {
  type BackupManifest,
  omittedCoordinators,
  wasUnavailable,
} from '../../../src/model/object-storage/backup-state.ts'
import type { RemoteRange } from '../../../src/model/object-storage/remote-log.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { demand } from '../invariants/violation.ts'
import { type CommittedLog, type Cut, dataRecordsOf, type ReadRecord } from './committed-log.ts'
import { storedRange } from './stored-range.ts'
import type { StoreCheckOptions } from './tier-invariants.ts'

const cpu = createNodeCpu()

export interface LogCut extends Cut {
  readonly log: CommittedLog
  /** After the added abort markers. */
  readonly endOffset: Offset
}

export interface CheckedBackup {
  /** Without the partitions that never had a record. */
  readonly cuts: readonly LogCut[]
  readonly keys: readonly string[]
  /** Whether it says that it lacks a partition without a leader. */
  readonly isPartial: boolean
}

export interface BackupCheckOptions extends StoreCheckOptions {
  readonly clock: Clock
  readonly onFailure: (thrown: unknown) => void
}

export class BackupInvariants {
  /** By id, oldest first. */
  readonly complete = new Map<string, CheckedBackup>()
  readonly #options: BackupCheckOptions
  /** By backup: what each partition had committed when it started. */
  readonly #endsAtStart = new Map<string, ReadonlyMap<string, Offset>>()

  constructor(options: BackupCheckOptions) {
    this.#options = options
  }

  get lastWhole(): readonly [string, CheckedBackup] | undefined {
    return [...this.complete].findLast(([, { isPartial }]) => !isPartial)
  }

  /** Call it whenever newer metadata is committed. */
  onImage(image: ClusterImage): void {
    const { ledger, logs, onMark } = this.#options
    for (const backupId of this.complete.keys()) {
      if (image.backups.get(backupId)?.status === 'complete') continue
      this.complete.delete(backupId)
      ledger.name(`backup ${backupId}`, [])
      onMark('backup deleted')
    }
    for (const { backupId, status, manifest } of image.backups.values()) {
      if (!this.#endsAtStart.has(backupId))
        this.#endsAtStart.set(backupId, new Map([...logs].map(([key, { model }]) => [key, model.endOffset])))
      if (status !== 'complete' || this.complete.has(backupId)) continue
      const backup = this.#check(manifest!, image)
      if (backup.keys.some((key) => key.includes('-b-') && ledger.wasNamed(key)))
        onMark('backup reused an earlier one')
      this.complete.set(backupId, backup)
      ledger.name(`backup ${backupId}`, backup.keys)
      onMark('backup complete')
    }
  }

  #check({ clusterId, backupId, contents, omissions }: BackupManifest, image: ClusterImage): CheckedBackup {
    const {
      ledger: { bucket },
      logs,
      onFailure,
    } = this.#options
    const who = `backup ${backupId}`
    const keys = [contents, MANIFEST_NAME].map((name) => `${clusterId}/backups/${backupId}/${name}`)
    for (const key of keys)
      demand(bucket.peek(key) !== null, 'LOST-OBJECT', () => `${who} is complete without ${key}`)
    const { partitions } = decodeBackupFile(
      CONTENTS_FILE,
      { key: keys[0]!, bytes: bucket.peek(keys[0]!)! },
      cpu,
    )
    const cuts = new Map<string, LogCut>()
    const omitted = new Set<string>()
    for (const stored of partitions) {
      const { topicId, partition, range, highWatermark } = stored
      const directory = partitionDirectory(clusterId, topicId, partition)
      const ranges = rangesOfBackupPartition(stored).map((each) => storedRange(bucket, directory, each))
      keys.push(...ranges.flatMap((each) => each.keys))
      const log = logs.get(partitionKey(topicId, partition))
      demand(
        highWatermark <= (log?.model.endOffset ?? 0),
        'BACKUP-RECORDS',
        () => `${who} has uncommitted records in ${directory}`,
      )
      if (log === undefined) continue
      if (stored.omitted !== undefined && wasUnavailable(stored.omitted)) {
        demand(omissions !== undefined, 'BACKUP-CUT', () => `${who} lacks ${directory}, but is not partial`)
        omitted.add(log.model.name)
        continue
      }
      const cut = { log, highWatermark, startOffset: range.startOffset, endOffset: range.endOffset }
      cuts.set(partitionKey(topicId, partition), cut)
      this.#checkBatches(who, cut, ranges[0]!.batches)
      this.#download(directory, range, ranges[0]!.keys)
        .then((records) => log.checkRestored(who, 'BACKUP-RECORDS', cut, records))
        .catch(onFailure)
    }
    for (const [key, endOffset] of this.#endsAtStart.get(backupId)!) {
      const { name, topic } = logs.get(key)!.model
      const cutAt = cuts.get(key)?.highWatermark ?? 0
      if (topic === TRANSACTIONS_TOPIC || omitted.has(name) || !image.topics.has(key.split('/')[0]!)) continue
      demand(
        cutAt >= endOffset,
        'BACKUP-CUT',
        () => `${name}: ${who} ends at ${cutAt}, but ${endOffset} was committed when it started`,
      )
    }
    checkCut(who, [...cuts.values()], {
      omitted,
      lacksCoordinator: omittedCoordinators(omissions).length > 0,
    })
    return { cuts: [...cuts.values()], keys, isPartial: omissions?.partitions.some(wasUnavailable) === true }
  }

  #checkBatches(
    who: string,
    { log, startOffset, highWatermark }: LogCut,
    batches: readonly Uint8Array[],
  ): void {
    const { name, isCompacted, logStartOffset, transactions } = log.model
    demand(
      startOffset <= logStartOffset,
      'BACKUP-RECORDS',
      () => `${name}: ${who} starts at ${startOffset}, and the log at ${logStartOffset}`,
    )
    const aborted = new Set<number>()
    for (const batch of batches) {
      if (baseOffsetOf(batch, 0) >= highWatermark) {
        const marker = readMarker(batch, 0)
        demand(
          marker?.commit === false,
          'BACKUP-RECORDS',
          () => `${name}: ${who} has more than abort markers after its cut`,
        )
        aborted.add(marker!.producerId)
      } else if (!isCompacted) log.checkBatch(who, 'BACKUP-RECORDS', batch)
    }
    for (const { producerId, offsets, markerOffset } of transactions) {
      if (
        markerOffset < highWatermark ||
        !offsets.some((offset) => offset >= startOffset && offset < highWatermark)
      )
        continue
      demand(
        aborted.has(producerId),
        'BACKUP-CUT',
        () => `${name}: ${who} leaves the transaction at ${offsets[0]} open`,
      )
      this.#options.onMark('transaction open at a cut')
    }
  }

  /** Reads as a restore would, from a copy of the objects that no fault or deletion reaches. */
  async #download(
    directory: string,
    range: RemoteRange,
    keys: readonly string[],
  ): Promise<readonly ReadRecord[]> {
    const { ledger, clock } = this.#options
    const store = new MemoryObjectStore()
    for (const key of keys) store.bucket.set(key, ledger.bucket.peek(key)!)
    const reader = new RemoteLogReader(cpu, clock, 64 * 1024 * 1024)
    const objects = new PartitionObjects({ store, directory })
    const records: ReadRecord[] = []
    for await (const bytes of restoredBatches({ reader, objects, range, cpu }))
      records.push(...dataRecordsOf(bytes))
    return records.filter(({ offset }) => offset >= range.startOffset)
  }
}

/** Each transaction is whole or absent, and no committed offset is ahead of its data, except as the backup says. */
export function checkCut(
  who: string,
  cuts: readonly LogCut[],
  { omitted = new Set<string>(), lacksCoordinator = false } = {},
): void {
  const firstParts = new Map<string, { readonly name: string; readonly isCommitted: boolean }>()
  for (const cut of cuts) {
    const { name, topic, transactions } = cut.log.model
    for (const { producerId, producerEpoch, outcome, markerOffset } of transactions) {
      const id = `producer ${producerId} in epoch ${producerEpoch}`
      const isCommitted = outcome === 'committed' && markerOffset < cut.highWatermark
      const first = firstParts.get(id) ?? { name, isCommitted }
      firstParts.set(id, first)
      demand(
        lacksCoordinator || first.isCommitted === isCommitted,
        'BACKUP-CUT',
        () => `${who} commits the transaction of ${id} in only one of ${first.name} and ${name}`,
      )
    }
    if (topic !== OFFSETS_TOPIC) continue
    for (const { offset } of cut.log.visibleAt(cut)) {
      const { key, value } = cut.log.records[offset]!
      const record = decodeRecord({ key: key!, value })
      if (record?.type !== 'offset' || record.value === null) continue
      const consumed = `${record.topic}/${record.partition}`
      const committed = record.value.offset
      const endOffset = cuts.find(({ log }) => log.model.name === consumed)?.highWatermark ?? 0
      demand(
        omitted.has(consumed) || committed <= endOffset,
        'BACKUP-CUT',
        () => `${consumed}: ${who} ends at ${endOffset}, but has the committed offset ${committed}`,
      )
    }
  }
}
