// Does the I/O of `vltava migrate verify`, in rounds. A round compares the records of every partition on the source and the target cluster,
// between two snapshots of their state, and passes the results to verdict.ts. A later round reads only what has changed.
import { setTimeout as delay } from 'node:timers/promises'
import { forEachConcurrently } from '../../base/async/for-each-concurrently.ts'
import { groupBy } from '../../base/group-by.ts'
import { createNodeClientCpu } from '../../io/platform/node/node-cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import { MIGRATE_PARTITIONS_AT_ONCE_MAX } from '../../model/limits.ts'
import type { KafkaCluster } from '../kafka-client/kafka-cluster.ts'
import {
  type LogOffsets,
  partitionName,
  readLog,
  type TopicPartition,
} from '../kafka-client/partition-logs.ts'
import { formatByteSize, formatCount } from '../terminal/output.ts'
import { wallMs } from '../terminal/terminal.ts'
import { compareByKey } from './compare-by-key.ts'
import { compareInOrder, type OrderedComparison } from './compare-in-order.ts'
import { type Comparison, EMPTY_TALLY, type LogReader } from './comparison.ts'
import { type DigestOptions, digestBatch } from './record-digests.ts'
import type { Selection } from './selection.ts'
import type { Sides } from './sides.ts'
import { partitionsOf, type Snapshot, takeSnapshot } from './snapshot.ts'
import { cleanupPolicies, retentionOf } from './topic-configs.ts'
import { judge, topicKey, type Verdict } from './verdict.ts'

export interface VerifierOptions {
  readonly selection: Selection
  /** Whether the user accepts the records of a topic that only the target has, however they look. */
  readonly allowsUnverified: (topic: string) => boolean
  /** The least time between the two snapshots of a round, in which nothing may change. */
  readonly quietMs: number
  /** With --back, the end offsets that Vltava, now the source, had when clients switched to it. Otherwise null. */
  readonly switchOffsets: ReadonlyMap<string, number> | null
  readonly signal: AbortSignal
}

interface Remembered {
  /** Identifies the topic, its configs and both start offsets. If it changes, the remembered comparison is void. */
  readonly logsKey: string
  /** Identifies both end offsets and the committed offsets. If it changes, there is more to compare. */
  readonly endsKey: string
  /** An OrderedComparison unless the topic is compacted, which `logsKey` covers. */
  readonly comparison: Comparison
}

export class Verifier {
  readonly #sides: Sides
  readonly #options: VerifierOptions
  readonly #cpu = createNodeClientCpu()
  readonly #remembered = new Map<string, Remembered>()
  #latest: Snapshot | null = null
  /** The source's log offsets at the start of the previous round, which show whether a partition is still being written. */
  #earlierLogs: ReadonlyMap<string, LogOffsets> = new Map()
  #progress = { done: 0, partitions: 0, bytes: 0 }

  constructor(sides: Sides, options: VerifierOptions) {
    this.#sides = sides
    this.#options = options
  }

  get progressText(): string {
    const { done, partitions, bytes } = this.#progress
    return `Compared ${formatCount(done)} of ${formatCount(partitions)} partitions, read ${formatByteSize(bytes)}`
  }

  async round(): Promise<{ readonly verdict: Verdict; readonly snapshot: Snapshot }> {
    const { selection, quietMs, signal } = this.#options
    const before = this.#latest ?? (await takeSnapshot(this.#sides, selection))
    const quietUntilMs = performance.now() + quietMs
    const partitions = partitionsOf(before.source.topics.values()).filter((one) =>
      before.target.logs.has(partitionName(one)),
    )
    const committed = groupBy(
      [...before.source.groups.values()].flatMap(({ offsets }) => offsets),
      partitionName,
    )
    const comparisons = new Map<string, Comparison>()
    this.#progress = { ...this.#progress, done: 0, partitions: partitions.length }
    await forEachConcurrently(partitions, MIGRATE_PARTITIONS_AT_ONCE_MAX, async (partition) => {
      const name = partitionName(partition)
      const offsets = [...new Set(committed.get(name)?.map(({ offset }) => offset))].sort((a, b) => a - b)
      comparisons.set(name, await this.#compare(partition, before, offsets).catch(toUnknown))
      this.#progress.done++
    })
    await delay(Math.max(0, quietUntilMs - performance.now()), undefined, { signal })
    const after = await takeSnapshot(this.#sides, selection)
    this.#latest = after
    this.#earlierLogs = before.source.logs
    return { verdict: judge(before, comparisons, after, this.#options.allowsUnverified), snapshot: after }
  }

  /**
   * Compares one partition, or reuses the last result if nothing has changed. A compacted topic is compared by key. Any other is compared
   * record by record, from a checkpoint of the previous comparison if possible.
   */
  async #compare(
    partition: TopicPartition,
    snapshot: Snapshot,
    committedOffsets: readonly number[],
  ): Promise<Comparison> {
    const name = partitionName(partition)
    const [source, target] = [snapshot.source.logs.get(name)!, snapshot.target.logs.get(name)!]
    const logsKey = `${topicKey(snapshot, partition.topic)} ${source.startOffset} ${target.startOffset}`
    const endsKey = `${source.endOffset} ${target.endOffset} ${committedOffsets.join()}`
    const remembered = this.#remembered.get(name)
    const previous = remembered?.logsKey === logsKey ? remembered.comparison : undefined
    if (previous !== undefined && remembered?.endsKey === endsKey) return previous

    const { switchOffsets } = this.#options
    const { configs } = snapshot.source.topics.get(partition.topic)!
    const isCompacted = cleanupPolicies(configs).includes('compact')
    // A comparison by key cannot resume, so it is not repeated while it would be out of date at once.
    if (isCompacted && (this.#earlierLogs.get(name) ?? source).endOffset !== source.endOffset)
      return unknown('it was still being written')
    const timestampType = snapshot.target.topics
      .get(partition.topic)!
      .configs.get('message.timestamp.type')?.value
    const digestOptions = {
      isCompacted,
      includesTimestamp: switchOffsets === null || timestampType !== 'LogAppendTime',
    }
    const pair = {
      source: this.#reader(this.#sides.source.cluster, partition, source, digestOptions),
      target: this.#reader(this.#sides.target.cluster, partition, target, digestOptions),
      retention: retentionOf(configs, wallMs()),
      committedOffsets,
    }
    const comparison = isCompacted
      ? await compareByKey(pair)
      : await compareInOrder(pair, {
          previous: previous as OrderedComparison | undefined,
          sourceDuplicatesBefore: switchOffsets?.get(name),
        })
    this.#remembered.set(name, { logsKey, endsKey, comparison })
    return comparison
  }

  #reader(
    cluster: KafkaCluster,
    partition: TopicPartition,
    log: LogOffsets,
    options: DigestOptions,
  ): LogReader {
    const [cpu, progress] = [this.#cpu, this.#progress]
    return {
      ...log,
      async *read(from) {
        for await (const batch of readLog(cluster, { ...partition, from, to: log.endOffset }, cpu)) {
          progress.bytes += batch.sizeBytes
          yield digestBatch(batch, options)
        }
      },
    }
  }
}

function unknown(detail: string): Comparison {
  return { ...EMPTY_TALLY, status: 'unknown', detail, translations: new Map() }
}

/** A problem with one partition's records leaves the others to be compared. An unreachable cluster ends the round. */
function toUnknown(error: unknown): Comparison {
  if (!(error instanceof VltavaError) || error.code === 'BOOTSTRAP_UNREACHABLE') throw error
  return unknown(
    error.code === 'OFFSET_OUT_OF_RANGE' ? 'retention deleted records during the comparison' : error.message,
  )
}
