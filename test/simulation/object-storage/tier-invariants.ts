// Every offset from the log start to the high watermark is on the leader's disk or in a committed object that exists, with the
// same bytes. This file checks the objects and the border between the tiers; INV-1 checks the disks from that border on.
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { type ClusterImage, isInIsrOrElr, partitionOf } from '../../../src/core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../src/core/object-storage/object-names.ts'
import { readBatchHeader } from '../../../src/formats/record/batch-reader.ts'
import { type Offset, partitionKey } from '../../../src/model/ids.ts'
import type { RemoteLog, RemoteRange } from '../../../src/model/object-storage/remote-log.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { ORDERS } from '../transactions/transaction-plan.ts'
import type { CommittedLog } from './committed-log.ts'
import type { ObjectLedger } from './object-ledger.ts'
import { storedRange } from './stored-range.ts'
import { EVENT_MAX_BYTES, EVENTS } from './tiering-plan.ts'

export interface StoreCheckOptions {
  readonly ledger: ObjectLedger
  /** By topic id and partition; absent until the first commit. */
  readonly logs: ReadonlyMap<string, CommittedLog>
  readonly onMark: (name: string) => void
}

export class TierInvariants {
  readonly #options: StoreCheckOptions
  readonly #retentionBytes: number | null
  readonly #remoteLogs = new Map<string, RemoteLog>()
  readonly #logEnds = new WeakMap<Partition, Offset>()
  readonly #startedFromStore = new WeakSet<Partition>()
  #eventsDeletableBelow = 0

  /** @param retentionBytes of EVENTS */
  constructor(options: StoreCheckOptions, retentionBytes: number | null) {
    this.#options = options
    this.#retentionBytes = retentionBytes
  }

  allowEventDeletion(belowOffset: Offset): void {
    this.#eventsDeletableBelow = Math.max(this.#eventsDeletableBelow, belowOffset)
  }

  /** Call it whenever newer metadata is committed. */
  onImage({ clusterId, topics }: ClusterImage): void {
    const { ledger, onMark } = this.#options
    for (const key of this.#remoteLogs.keys()) {
      if (topics.has(key.split('/')[0]!)) continue
      ledger.name(key, [])
      this.#remoteLogs.delete(key)
      onMark('tiered topic deleted')
    }
    for (const { topicId, name, partitions, configs } of topics.values()) {
      for (const { partition, remoteLog } of partitions) {
        const key = partitionKey(topicId, partition)
        const damage = remoteLog?.damage
        demand(
          damage === undefined,
          'LOST-OBJECT',
          () => `${key} has lost no object, but: ${damage?.problem}`,
        )
        const previous = this.#remoteLogs.get(key)
        if (remoteLog === undefined || remoteLog.version === previous?.version) continue
        this.#remoteLogs.set(key, remoteLog)
        // Turning tiering off gives up the remote part.
        if (name === EVENTS && configs.get('remote.storage.enable') !== 'true')
          this.allowEventDeletion(previous?.range.endOffset ?? 0)
        this.#checkRange(
          key,
          partitionDirectory(clusterId!, topicId, partition),
          remoteLog.range,
          previous?.range,
        )
      }
    }
  }

  /** Call it after each event in which the node may have changed. */
  checkNode({ id, server }: RunningNodeView, image: ClusterImage): void {
    for (const partition of server.broker?.registry.hostedPartitions ?? []) {
      const model = this.#options.logs.get(partition.key)?.model
      if (model?.topic !== ORDERS && model?.topic !== EVENTS) continue
      const { firstReadableOffset, endOffsetWithQueued } = partition.log
      // Retention counts uncommitted records too, including those whose journal write is in flight.
      if (model.topic === EVENTS && this.#retentionBytes !== null)
        this.allowEventDeletion(endOffsetWithQueued - Math.ceil(this.#retentionBytes / EVENT_MAX_BYTES))
      const keptFrom = model.topic === EVENTS ? this.#eventsDeletableBelow : 0
      const state = partitionOf(image, partition)!
      const remoteEnd = state.remoteLog?.range.endOffset ?? 0
      demand(
        firstReadableOffset <= Math.max(keptFrom, remoteEnd) || !isInIsrOrElr(state, id),
        'NO-GAP',
        () =>
          `${model.name}: the disk of node ${id} starts at ${firstReadableOffset}, but the store ends at ${remoteEnd}`,
      )
      demand(
        model.logStartOffset <= keptFrom,
        'RETENTION',
        () =>
          `${model.name} starts at ${model.logStartOffset} (seen at node ${id}), but must keep everything from ${keptFrom} on`,
      )
      this.#markRareCases(partition)
    }
  }

  /** A replica at rest knows the epochs and producers of the whole log, even if it never had the older records (OBJ-17). */
  checkDerivedState({ id, server }: RunningNodeView): void {
    for (const { key, log } of server.broker?.registry.hostedPartitions ?? []) {
      const committed = this.#options.logs.get(key)
      if (committed === undefined || log.remoteRange === null) continue
      const { name, logStartOffset } = committed.model
      const producers = new Map(log.producers.state.entries)
      for (const [offset, batch] of committed.batches) {
        if (offset < logStartOffset || offset >= log.logEndOffset) continue
        const { leaderEpoch, producerId, producerEpoch, baseSequence, isControl } = readBatchHeader(batch, 0)
        demand(
          log.epochs.epochAt(offset) === leaderEpoch,
          'OBJ-17',
          () =>
            `${name}: node ${id} has the epoch ${log.epochs.epochAt(offset)} at offset ${offset}, instead of ${leaderEpoch}`,
        )
        if (producerId < 0 || isControl) continue
        const { epoch = -1, nextSequence = 0 } = producers.get(producerId) ?? {}
        demand(
          epoch > producerEpoch || (epoch === producerEpoch && nextSequence > baseSequence),
          'OBJ-17',
          () => `${name}: node ${id} does not know that producer ${producerId} wrote offset ${offset}`,
        )
      }
    }
  }

  #checkRange(key: string, directory: string, range: RemoteRange, previous: RemoteRange | undefined): void {
    const { ledger, logs, onMark } = this.#options
    const { keys, batches } = storedRange(ledger.bucket, directory, range)
    ledger.name(key, keys)
    if (range.endOffset === 0) return
    const log = logs.get(key)
    demand(log !== undefined, 'SAME-BYTES', () => `${key} has objects, but no committed record`)
    const { model } = log!
    for (const batch of batches) log!.checkBatch('the store', 'SAME-BYTES', batch)
    const previousStart = previous?.startOffset ?? 0
    demand(
      range.startOffset >= previousStart,
      'RETENTION',
      () => `${model.name}: the log start went back from ${previousStart} to ${range.startOffset}`,
    )
    if (range.startOffset > previousStart) onMark('remote start moved')
    model.logStartOffset = Math.max(model.logStartOffset, range.startOffset)
    model.checkLastStableOffset('the store', range.endOffset, model.endOffset)
    if (
      model.transactions.some(
        ({ offsets, markerOffset }) => offsets[0]! < range.endOffset && markerOffset >= range.endOffset,
      )
    )
      onMark('transaction across the remote end')
    onMark('remote log committed')
  }

  #markRareCases(partition: Partition): void {
    const { localLogStartOffset, logEndOffset, remoteRange } = partition.log
    if (remoteRange !== null && localLogStartOffset > (this.#logEnds.get(partition) ?? logEndOffset)) {
      this.#options.onMark('follower started from the store')
      this.#startedFromStore.add(partition)
    }
    if (partition.leader !== null && this.#startedFromStore.delete(partition))
      this.#options.onMark('follower from the store became leader')
    this.#logEnds.set(partition, logEndOffset)
  }
}
