// The acknowledged records of a run, less those whose loss is no fault of the cluster.

export interface PartitionName {
  readonly topic: string
  readonly partition: number
}

/** The leader epoch tells a record of the current history from an uncommitted one at the same offset. */
export interface StoredRecord extends PartitionName {
  readonly offset: number
  readonly leaderEpoch: number
}

export interface SentRecord extends StoredRecord {
  /** From `nextSequence`. It is also the value. */
  readonly sequence: number
}

interface Excuse {
  readonly sentBefore: number
  readonly covers: (record: StoredRecord) => boolean
}

export function recordKey({ topic, partition, offset, leaderEpoch }: StoredRecord): string {
  return `${topic}/${partition}@${offset} of epoch ${leaderEpoch}`
}

export class Ledger {
  #records: SentRecord[] = []
  /** Kept for acknowledgements that are still in flight. */
  readonly #excuses: Excuse[] = []
  #sent = 0
  #acknowledged = 0

  get acknowledgedCount(): number {
    return this.#acknowledged
  }

  /** The records that must be readable, by partition and in the order of their offsets. */
  get expected(): readonly (readonly SentRecord[])[] {
    const byPartition = new Map<string, SentRecord[]>()
    for (const record of this.#records) {
      const name = `${record.topic}/${record.partition}`
      if (!byPartition.has(name)) byPartition.set(name, [])
      byPartition.get(name)!.push(record)
    }
    return [...byPartition.values()].map((records) => records.sort((a, b) => a.offset - b.offset))
  }

  nextSequence(): number {
    return this.#sent++
  }

  acknowledge(record: SentRecord): void {
    this.#acknowledged++
    if (!this.#excuses.some(({ sentBefore, covers }) => record.sequence < sentBefore && covers(record)))
      this.#records.push(record)
  }

  /**
   * Allows the loss of some of the records that have been sent so far.
   * @returns the acknowledged records among them
   */
  excuse(covers: (record: StoredRecord) => boolean): readonly SentRecord[] {
    const excused = this.#records.filter(covers)
    this.#excuses.push({ sentBefore: this.#sent, covers })
    this.#records = this.#records.filter((record) => !covers(record))
    return excused
  }
}
