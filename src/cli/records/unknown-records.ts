// If the cluster fails during a run of `vltava produce`, the records in flight may or may not be stored. The run notes the offsets at which
// they could be. The next run reads those offsets, and leaves out each such record that it finds there. Until then, the record and its line
// of the input are "in doubt".
import { createHash } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { groupBy } from '../../base/collections.ts'
import type { TopicDescription } from '../../client/admin/describe-topic.ts'
import type { Client } from '../../client/client.ts'
import type { ProducerRecord, Receipt } from '../../client/common/records.ts'
import { DEPENDS_ON_HEADER } from '../../client/common/token.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { includes, merged, type Ranges } from './line-ranges.ts'

/** The search keeps a digest of each record that it reads. */
const SEARCHED_RECORDS_MAX = 1_000_000
const COMMIT_POLLS_MAX = 150
const COMMIT_POLL_INTERVAL_MS = 200

/** What a run leaves for the next one to look up. */
export interface Doubt {
  readonly lines: Ranges
  /** For each partition, the offsets at which the records of those lines can be. */
  readonly offsets: readonly Ranges[]
}

type Content = Pick<ProducerRecord, 'key' | 'value' | 'headers'>

/** A stored record that may be that of a line in doubt. */
interface Candidate {
  readonly digest: string
  readonly partition: PartitionIndex
  readonly offset: Offset
  readonly timestampMs: number
}

/**
 * Plays both parts. To continue an earlier run, `lookUp` reads the candidates, and `isStored` matches each line against them. For the next
 * run, `note` follows the outcomes, and `doubtAbout` returns the offsets to search.
 */
export class UnknownRecords {
  readonly #topic: TopicDescription
  /** For each partition, the offset after the last record that is known to be no record in doubt. A partition added during the run can leave holes. */
  readonly #nextOffsets: (Offset | undefined)[]
  /** The offsets that this run's acknowledgements have skipped since its first unknown outcome. */
  readonly #gaps: (readonly [PartitionIndex, first: Offset, last: Offset])[] = []
  #hasUnknown = false
  #earlierLines: Ranges = []
  /** The records that `lookUp` has read. Each stands for one line at most, and is removed when that line is found. */
  readonly #candidates = new Set<Candidate>()
  /** A line may fix its record's partition, its timestamp, both or neither. For each of these, the candidates by what must match. */
  readonly #indexes = new Map<string, Map<string, Candidate[]>>()
  #keepsTimestamps = false

  constructor(topic: TopicDescription) {
    this.#topic = topic
    this.#nextOffsets = topic.partitions.map(({ highWatermark }) => highWatermark ?? 0)
  }

  /** Call it in the order in which the producer reports the outcomes; with null for an unknown one. */
  note(receipt: Receipt | null): void {
    if (receipt === null) {
      this.#hasUnknown = true
      return
    }
    const { partition, offset } = receipt
    const next = this.#nextOffsets[partition] ?? 0
    if (this.#hasUnknown && offset > next) this.#gaps.push([partition, next, offset - 1])
    this.#nextOffsets[partition] = offset + 1
  }

  /**
   * Such a record can be after the last acknowledged offset, in a gap between acknowledgements, or among the remaining candidates.
   * @param lines those that this run has left in doubt, and those of the earlier run that it has not reached
   */
  doubtAbout(lines: Ranges): Doubt {
    const offsets = Array.from(this.#nextOffsets, (next = 0): [Offset, Offset][] => [[next, Infinity]])
    for (const [partition, first, last] of this.#gaps) offsets[partition]!.push([first, last])
    for (const { partition, offset } of this.#candidates) offsets[partition]!.push([offset, offset])
    return { lines, offsets: offsets.map(merged) }
  }

  /** Whether the earlier run has stored the record of this line after all. */
  isStored(line: number, record: Omit<ProducerRecord, 'topic'>, partition = record.partition): boolean {
    if (!includes(this.#earlierLines, line)) return false
    const hasPartition = partition !== undefined
    const hasTimestamp = this.#keepsTimestamps && record.timestampMs !== undefined
    const nameOf = (
      one: Pick<ProducerRecord, 'partition' | 'timestampMs'> & { readonly digest: string },
    ): string => `${hasPartition && one.partition} ${hasTimestamp && one.timestampMs} ${one.digest}`
    const kind = `${hasPartition} ${hasTimestamp}`
    if (!this.#indexes.has(kind)) this.#indexes.set(kind, groupBy(this.#candidates, nameOf))
    const matches =
      this.#indexes.get(kind)!.get(nameOf({ ...record, partition, digest: digestOf(record) })) ?? []
    while (matches.length > 0) if (this.#candidates.delete(matches.pop()!)) return true
    return false
  }

  /** @throws if it cannot be known which of the earlier run's records are stored */
  async lookUp(client: Client, earlier: Doubt): Promise<void> {
    const topic = this.#topic.name
    const configs = await knownConfigs(client, this.#topic)
    const removesRecords = configs[KEY_INDEX] === 'true' || configs['cleanup.policy'] !== 'delete'
    this.#keepsTimestamps = configs['message.timestamp.type'] === 'CreateTime'
    let searchedCount = 0
    for (const [partition, { start, end }] of await settledLogs(client, topic))
      for (const [first, last] of earlier.offsets[partition] ?? [[start, Infinity]]) {
        const endOffset = Math.min(last + 1, end)
        searchedCount += Math.max(0, endOffset - first)
        if (searchedCount > SEARCHED_RECORDS_MAX)
          throw cannotLookUp('too many records have been written since')
        if (first < start) throw cannotLookUp('records have been deleted since')
        const count = await this.#read(client, partition, first, endOffset)
        // An older record that is sent again would replace the newer one for which compaction has removed it.
        if (removesRecords && count < endOffset - first)
          throw cannotLookUp('records may have been compacted or erased since')
      }
    this.#earlierLines = earlier.lines
  }

  /** Returns the number of records in the range. */
  async #read(client: Client, partition: PartitionIndex, first: Offset, endOffset: Offset): Promise<number> {
    let count = 0
    for (let from = first; from < endOffset; ) {
      const limit = Math.min(10_000, endOffset - from)
      const page = await client.read({
        topic: this.#topic.name,
        partition,
        from,
        limit,
      })
      if (page.nextOffset <= from) throw cannotLookUp(`partition ${partition} has lost records meanwhile`)
      for (const record of page.records.filter(({ offset }) => offset < endOffset)) {
        const { offset, timestampMs } = record
        this.#candidates.add({ digest: digestOf(record), partition, offset, timestampMs })
        count++
      }
      from = page.nextOffset
    }
    return count
  }
}

/** The configs in effect. Without the permission to read them, only the topic's overrides are known. */
async function knownConfigs(client: Client, topic: TopicDescription): Promise<TopicDescription['configs']> {
  try {
    const configs = await client.admin.describeConfigs(topic.name)
    return Object.fromEntries(configs.map(({ name, value }) => [name, value]))
  } catch (thrown) {
    if (toVltavaError(thrown).code === 'TOPIC_AUTHORIZATION_FAILED') return topic.configs
    throw thrown
  }
}

/** Waits until all that the leaders have now is committed, and in no open transaction. Until then, a record in doubt could still appear. */
async function settledLogs(
  client: Client,
  topic: string,
): Promise<ReadonlyMap<PartitionIndex, { readonly start: Offset; readonly end: Offset }>> {
  // With the default isolation, read_committed, `highWatermark` stops before the oldest open transaction.
  const list = () => client.admin.listOffsets({ topic })
  const first = await list()
  for (let logs = first, polls = 0; polls < COMMIT_POLLS_MAX; logs = await list(), polls++) {
    const isSettled = [...logs].every(
      ([partition, log]) =>
        log.highWatermark >= Math.min(log.logEndOffset, first.get(partition)?.logEndOffset ?? 0),
    )
    if (isSettled)
      return new Map(
        [...logs].map(([partition, log]) => [
          partition,
          { start: log.logStartOffset, end: log.highWatermark },
        ]),
      )
    await delay(COMMIT_POLL_INTERVAL_MS)
  }
  throw new VltavaError(
    'NOT_ENOUGH_REPLICAS',
    `Topic ${topic} still has records that are not committed, so nothing was sent. Repeat the command when its replicas are in sync and its open transactions have ended; see "vltava cluster health".`,
  )
}

function cannotLookUp(reason: string): VltavaError {
  return new VltavaError(
    'OFFSET_OUT_OF_RANGE',
    `It cannot be found out which of the earlier run's last records are stored, because ${reason}. Nothing was sent. To send only the lines that are certainly missing, remove "unknownLines" from the file of --lines. To risk doubles instead, also add those lines to "unsentLines".`,
  )
}

/** Leaves out the header that the producer adds for --depends-on. */
function digestOf({ key = null, value, headers = [] }: Content): string {
  const hash = createHash('sha256')
  const own = headers.filter((header) => header.key !== DEPENDS_ON_HEADER)
  for (const field of [key, value, ...own.flatMap((header) => [header.key, header.value])])
    hash.update(field === null ? '-' : `${Buffer.byteLength(field)} `).update(field ?? '')
  return hash.digest('binary')
}
