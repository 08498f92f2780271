// Implements `vltava consume --group`. Offsets are committed only for records that were successfully written to stdout.

import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import type { ConsumerBatch } from '../../client/consumer/consumer-batch.ts'
import type { GroupConsumer } from '../../client/groups/group-consumer.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionName } from '../../model/ids.ts'
import { confirmedWrite } from '../terminal/confirmed-write.ts'
import { printToStderr, type Terminal } from '../terminal/terminal.ts'
import type { ParsedConsumeOptions } from './topic-reader.ts'

/** How often to check whether --exit-at-end is reached: a rebalance can take away the last unread partition at any time. */
const POLL_INTERVAL_MS = 100

type OffsetByPartitionName = ReadonlyMap<string, Offset>

export class GroupReader {
  readonly #client: Client
  readonly #group: string
  readonly #options: ParsedConsumeOptions
  readonly #terminal: Terminal
  readonly #consumer: GroupConsumer
  /** Aborted to stop the consumer at the end offsets. Unlike `close`, this still commits the batch that is being printed. */
  readonly #stopAtEndAbort = new AbortController()
  /** For each partition with printed but uncommitted records, the last printed offset. */
  readonly #uncommittedOffsets = new Map<string, Offset>()

  constructor(client: Client, group: string, options: ParsedConsumeOptions, terminal: Terminal) {
    this.#client = client
    this.#group = group
    this.#options = options
    this.#terminal = terminal
    const { topics, from, readFrom, isolation, after, causal } = options
    this.#consumer = client.consumer({
      group,
      topics,
      from,
      readFrom,
      isolation,
      after,
      causal,
      signal: this.#stopAtEndAbort.signal,
      onStalled: ({ reason, detail }) => {
        // Suppress the client's slow-handler warning: here it only means that stdout is read slowly, e.g. by a pager.
        if (reason !== 'handler') printToStderr(terminal, detail)
      },
      onCommitted: (positions) => {
        for (const position of positions)
          if (position.offset > (this.#uncommittedOffsets.get(partitionName(position)) ?? -1))
            this.#uncommittedOffsets.delete(partitionName(position))
      },
    })
  }

  /** Consumes, commits and leaves the group. Returns whether all printed records were committed. */
  async run(): Promise<boolean> {
    try {
      const ends = this.#options.exitAtEnd ? await this.#fetchEndOffsets() : null
      const printing = this.#print(ends)
      await (ends === null
        ? printing
        : Promise.race([printing, this.#stopAtEndOffsets(ends).then(() => printing)]))
    } catch (error) {
      throw withResetAdvice(error)
    } finally {
      await this.#consumer.close()
    }
    if (this.#uncommittedOffsets.size === 0) return true
    const names = [...this.#uncommittedOffsets.keys()].join(', ')
    printToStderr(
      this.#terminal,
      `vltava: the last records of ${names} were written but not committed, so the group may repeat them.`,
    )
    return false
  }

  async #fetchEndOffsets(): Promise<OffsetByPartitionName> {
    await this.#consumer.ready()
    return new Map((await this.#consumer.endOffsets()).map((end) => [partitionName(end), end.offset]))
  }

  /** Asking for the next batch lets the consumer commit the previous one. `ends` is null without --exit-at-end. */
  async #print(ends: OffsetByPartitionName | null): Promise<void> {
    const { interrupted } = this.#terminal
    let left = this.#options.maxRecords
    for await (const batch of this.#consumer.batches()) {
      const end = ends === null ? Number.POSITIVE_INFINITY : (ends.get(partitionName(batch)) ?? 0)
      const records = batch.records.filter(({ offset }, i) => offset < end && i < left)
      if (interrupted.aborted) return
      const isWritten = await confirmedWrite(this.#terminal, this.#options.render(records))
      // After an interrupt, a slow reader may still get the records.
      if (records.length > 0 && (isWritten || (interrupted.aborted && !this.#terminal.isOutputClosed())))
        this.#uncommittedOffsets.set(partitionName(batch), records.at(-1)!.offset)
      // If the write fails, return without requesting the next batch, so that this one is not committed.
      if (!isWritten) return
      left -= records.length
      if (left === 0 || records.length < batch.records.length) this.#seekToUnprinted(batch, records.length)
      if (left === 0) return
    }
  }

  /** Seeks to the first unprinted record, so that only the printed part of the batch is committed. */
  #seekToUnprinted(batch: ConsumerBatch, writtenCount: number): void {
    const assigned = this.#consumer.assignment().find((one) => partitionName(one) === partitionName(batch))
    if (assigned === undefined) return
    const offset = batch.records[writtenCount]?.offset ?? batch.nextOffset
    this.#consumer.pause([assigned])
    this.#consumer.seek(assigned, { offset, leaderEpoch: batch.leaderEpoch })
  }

  async #stopAtEndOffsets(ends: OffsetByPartitionName): Promise<void> {
    while (!(this.#consumer.isClosed || (await this.#hasReachedEndOffsets(ends))))
      await delay(POLL_INTERVAL_MS)
    this.#stopAtEndAbort.abort()
  }

  /** Whether every partition is consumed to its end offset or owned by another connected member of a stable group. */
  async #hasReachedEndOffsets(ends: OffsetByPartitionName): Promise<boolean> {
    const open = new Set(ends.keys())
    for (const position of await this.#consumer.positions()) {
      if (position.offset < (ends.get(partitionName(position)) ?? 0)) return false
      open.delete(partitionName(position))
    }
    if (open.size === 0) return true
    const { state, members } = await this.#client.admin.groups.describe(this.#group)
    const { memberId } = this.#consumer.health()
    const others = members.filter((member) => member.isConnected && member.memberId !== memberId)
    for (const partition of others.flatMap(({ assignment }) => assignment))
      open.delete(partitionName(partition))
    return state === 'stable' && open.size === 0
  }
}

/** Rewrites an offset error to suggest `vltava group reset` instead of seeking, which a CLI user cannot do in a group. */
function withResetAdvice(error: unknown): unknown {
  if (!(error instanceof VltavaError && ['OFFSET_OUT_OF_RANGE', 'LOG_TRUNCATED'].includes(error.code)))
    return error
  const detail = `${error.message.replace(/ Seek .*$/, '')} "vltava group reset" moves the committed offsets.`
  return new VltavaError(error.code, detail, { cause: error })
}
