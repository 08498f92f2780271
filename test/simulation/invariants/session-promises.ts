// The promises to users with sessions, judged by offsets and values alone, so that a wrong token cannot hide a fault.
import { demand } from './violation.ts'

export interface Placed {
  readonly partition: number
  readonly offset: number
  readonly leaderEpoch: number
  readonly value: string
}

/** A session tells of lost records in its newest 8 leader epochs, and a read takes one of them. */
const EPOCHS_KEPT = 7

/** One user's dealings with one partition. */
interface Dealings {
  seenEnd: number
  /** Acknowledged since the last read. */
  unread: Placed[]
  /** Of these, the user was told that one is lost. */
  doubted: Placed[]
}

export class SessionPromises {
  readonly #dealings = new Map<string, Dealings>()
  /** Writes that a read has vouched for, and records that one has shown. */
  readonly #promised = new Map<string, Placed>()
  /** One write of each list was reported as lost. */
  readonly #losses: (readonly Placed[])[] = []
  /** By value: for each partition, the end of the records that it depends on. */
  readonly #dependencies = new Map<string, readonly number[]>()

  wrote(user: string, write: Placed): void {
    const dealings = this.#of(user, write.partition)
    const all = [...dealings.unread, write]
    const epochs = [...new Set(all.map(({ leaderEpoch }) => leaderEpoch))]
      .sort((a, b) => b - a)
      .slice(0, EPOCHS_KEPT)
    dealings.unread = all.filter(({ leaderEpoch }) => epochs.includes(leaderEpoch))
    dealings.doubted.push(...all.filter(({ leaderEpoch }) => !epochs.includes(leaderEpoch)))
  }

  /** The user read the last records of a partition. */
  read(
    user: string,
    page: {
      readonly partition: number
      readonly logStart: number
      readonly end: number
      readonly records: readonly Placed[]
    },
  ): void {
    const { partition, logStart, end, records } = page
    const dealings = this.#of(user, partition)
    const { seenEnd, unread } = dealings
    const shown = `${user} was shown partition ${partition} up to ${end}`
    demand(end >= seenEnd, 'MONOTONIC', () => `${shown}, but up to ${seenEnd} before`)
    for (const { offset } of unread)
      demand(offset < end, 'OWN-WRITES', () => `${shown}, but wrote offset ${offset}`)
    // Below the log's start, a replica cannot tell a deleted record from a lost one, and the read succeeds without either.
    const vouched = unread.filter(({ offset }) => offset >= logStart)
    for (const record of [...vouched, ...records]) this.#promise(record)
    Object.assign(dealings, { seenEnd: end, unread: [], doubted: [] })
  }

  /** The user got TOKEN_TRUNCATED. */
  toldOfLoss(user: string, partition: number): void {
    const dealings = this.#of(user, partition)
    dealings.doubted = [...dealings.doubted, ...dealings.unread]
    dealings.unread = []
    this.#losses.push([...dealings.doubted])
  }

  /** The value depends on all that the user has written and seen. */
  answers(user: string, value: string, partitions: number): void {
    const ends = Array.from({ length: partitions }, (_, partition) => {
      const { seenEnd, unread } = this.#of(user, partition)
      return Math.max(seenEnd, ...unread.map(({ offset }) => offset + 1))
    })
    this.#dependencies.set(value, ends)
  }

  /** @param passed how far the causal consumer has delivered a partition, or its records are deleted. */
  delivered(record: Placed, passed: (partition: number) => number): void {
    this.#promise(record)
    for (const [partition, end] of (this.#dependencies.get(record.value) ?? []).entries()) {
      const detail = (): string =>
        `${record.value} came with partition ${partition} at ${passed(partition)}, and needs it at ${end}`
      demand(passed(partition) >= end, 'CAUSAL', detail)
    }
  }

  /** Call it once all records were delivered. */
  checkLosses(): void {
    for (const writes of this.#losses) {
      const isOneGone = writes.some(
        (write) =>
          this.#promised.get(placeOf(write))?.value !== write.value ||
          this.#promised.get(placeOf(write))?.leaderEpoch !== write.leaderEpoch,
      )
      demand(
        isOneGone,
        'FALSE-LOSS',
        () => `TOKEN_TRUNCATED, but the log has all of [${writes.map(({ value }) => value).join(', ')}]`,
      )
    }
  }

  #promise(record: Placed): void {
    const { value } = this.#promised.get(placeOf(record)) ?? record
    demand(
      value === record.value,
      'OWN-WRITES',
      () => `reads have vouched for both ${value} and ${record.value} at ${placeOf(record)}`,
    )
    this.#promised.set(placeOf(record), record)
  }

  #of(user: string, partition: number): Dealings {
    const key = `${user}/${partition}`
    if (!this.#dealings.has(key)) this.#dealings.set(key, { seenEnd: 0, unread: [], doubted: [] })
    return this.#dealings.get(key)!
  }
}

const placeOf = ({ partition, offset }: Placed): string => `${partition}@${offset}`
