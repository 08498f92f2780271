// Writes transactions straight to a partition's leader, without a coordinator, and knows what consumers must get.
import type { Random } from '../../src/base/random.ts'
import type { LeaderRole } from '../../src/broker/partition/leader-role.ts'
import { type Offset, partitionKey } from '../../src/model/ids.ts'
import type { IsolationLevel } from '../../src/model/transactions.ts'
import type { NodeServer } from '../../src/server/node-server.ts'
import { batchOf, record } from '../formats/record/batches.ts'

export const producerIdFor = (name: string): number => 1_000_000 + name.charCodeAt(0)

export const offsetsOf = ({
  records,
}: {
  readonly records: readonly { readonly offset: Offset }[]
}): Offset[] => records.map(({ offset }) => offset)

export class ScriptedLog {
  readonly #leader: () => LeaderRole
  readonly #valueBytes: number
  readonly #records: { readonly offset: Offset; openBy: string | null; isAborted: boolean }[] = []
  readonly #sequences = new Map<string, number>()
  #endOffset = 0

  constructor(leader: () => LeaderRole, valueBytes = 0) {
    this.#leader = leader
    this.#valueBytes = valueBytes
  }

  /** Partition 0 of the topic, on whichever server leads it. */
  static of(servers: readonly NodeServer[], topic: string, valueBytes = 0): ScriptedLog {
    const leaderOn = ({ broker }: NodeServer): LeaderRole | [] =>
      broker!.registry.find(partitionKey(broker!.registry.appliedImage.topicIds.get(topic)!, 0))?.leader ?? []
    return new ScriptedLog(() => servers.flatMap(leaderOn)[0]!, valueBytes)
  }

  /**
   * `A3` is a batch of three records in the transaction of producer A, and `p` a batch of one record outside of any. `A+` commits
   * and `A-` aborts. A record's value is its offset. Resolves once the high watermark has passed the batches.
   */
  async write(script: string): Promise<void> {
    const leader = this.#leader()
    for (const step of script.split(' ')) this.#append(leader, step[0]!, step.slice(1))
    await new Promise<void>((resolve, reject) =>
      leader.pendingAcks.add({
        endOffset: this.#endOffset,
        settle: (error) => (error === null ? resolve() : reject(error)),
      }),
    )
  }

  endOffset(isolation: IsolationLevel = 'read_committed'): Offset {
    const open =
      isolation === 'read_committed' ? this.#records.find(({ openBy }) => openBy !== null) : undefined
    return open?.offset ?? this.#endOffset
  }

  expected(from = 0, isolation: IsolationLevel = 'read_committed'): Offset[] {
    const endOffset = this.endOffset(isolation)
    const records = this.#records.filter(({ isAborted }) => !isAborted || isolation === 'read_uncommitted')
    return offsetsOf({ records }).filter((offset) => offset >= from && offset < endOffset)
  }

  #append(leader: LeaderRole, name: string, action: string): void {
    const producer = { producerId: producerIdFor(name), producerEpoch: 0 }
    if (action === '+' || action === '-') {
      leader.appendMarker({ ...producer, commit: action === '+', coordinatorEpoch: 0 }, 1)
      this.#endOffset++
      for (const own of this.#records.filter(({ openBy }) => openBy === name))
        Object.assign(own, { openBy: null, isAborted: action === '-' })
      return
    }
    const offsets = Array.from({ length: Number(action || 1) }, () => this.#endOffset++)
    const baseSequence = this.#sequences.get(name) ?? 0
    this.#sequences.set(name, baseSequence + offsets.length)
    const records = offsets.map((offset) =>
      record(`${offset}`.padEnd(this.#valueBytes), { timestampMs: FIRST_TIMESTAMP_MS + offset }),
    )
    leader.append(
      batchOf(records, name === 'p' ? {} : { ...producer, baseSequence, isTransactional: true }),
      -1,
    )
    for (const offset of offsets)
      this.#records.push({ offset, openBy: name === 'p' ? null : name, isAborted: false })
  }
}

/** A record's timestamp is this plus its offset: later than any marker, and safe from retention. */
export const FIRST_TIMESTAMP_MS = 4e12

/** Interleaves three producers and plain records. It includes markers without records, and ends every transaction. */
export function randomScript(random: Random, steps: number): string {
  const step = (): string =>
    random.below(8) === 0 ? 'p2' : `${'ABC'[random.below(3)]}${'1123+--'[random.below(7)]}`
  return [...Array.from({ length: steps }, step), 'A+ B- C-'].join(' ')
}
