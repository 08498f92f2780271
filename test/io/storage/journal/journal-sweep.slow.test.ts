// Random lives of a directory with a journal, cut off at every file operation: its creation, rounds, write-backs, checkpoints, fences
// and replays. A model knows what each log has reported as written and as flushed.

import { describe, expect, it } from 'vitest'
import type { Random } from '../../../../src/base/random.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import {
  type MemoryFileSystem,
  randomPowerLoss,
} from '../../../../src/io/storage/files/memory-file-system.ts'
import { RING_POSITION } from '../../../../src/io/storage/journal/journal-file.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { nextTurn } from '../../../support/promises.ts'
import { sweepSeeds } from '../../../support/sweeps.ts'
import { sweepCrashes } from '../crash-sweep.ts'
import { P0, P1 } from '../directory-fixtures.ts'
import { batchOf, between, seededRandom, textsOf } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { appendEach, JOURNAL_PATH, LARGE, numbered, openJournaled } from './journal-fixtures.ts'

const PARTITIONS = [P0, P1]
const STEPS = 14
/** A ring of 16 sectors, which wraps and fills within a life. */
const JOURNAL = { fileBytes: 16 * 1024, bufferBytes: 16 * 1024 }

/** What may be in a log, and how much of that must survive a kill and a power loss. */
interface LogModel {
  possible: string[]
  written: number
  flushed: number
  /** While a truncation or deletion is in progress, only the records below this offset need survive. */
  keptBelow: number
}

type Model = readonly LogModel[]
type Opened = Awaited<ReturnType<typeof openJournaled>>

const newModel = (): Model =>
  PARTITIONS.map(() => ({ possible: [], written: 0, flushed: 0, keptBelow: Infinity }))

class Life {
  readonly #logs: PartitionLog[] = []
  readonly #model: Model
  readonly #random: Random
  readonly #opened: Opened
  #texts = 0
  #leaderEpoch = 1

  constructor(opened: Opened, model: Model, random: Random) {
    this.#opened = opened
    this.#model = model
    this.#random = random
  }

  async open(i: number): Promise<void> {
    const onFlushed = (offset: number): void => {
      this.#model[i]!.flushed = offset
    }
    this.#logs[i] = await this.#opened.open(PARTITIONS[i]!, { onFlushed })
  }

  async step(): Promise<void> {
    const kind = this.#random.below(12)
    const i = this.#random.below(2)
    if (kind === 0) await this.#truncate(i, between(this.#random, [0, this.#logs[i]!.logEndOffset]))
    else if (kind === 1) await this.#recreate(i)
    else if (kind === 2) await this.#opened.directory.checkpoint(new Map())
    else if (kind === 3) await Promise.all([this.#opened.directory.journal.checkpoint(), this.#appendRound()])
    else await this.#appendRound()
  }

  async #appendRound(): Promise<void> {
    const random = this.#random
    const written = Array.from({ length: between(random, [1, 4]) }, async () => {
      const i = random.below(2)
      const model = this.#model[i]!
      const text = `r${this.#texts++}`
      const batch = batchOf({ text, paddingBytes: random.below(6) === 0 ? LARGE : random.below(700) })
      const appended = this.#logs[i]!.appendAsLeader(batch, this.#leaderEpoch, {
        mode: random.below(20) > 0 ? 'replicate-first' : 'ack-on-write',
      })
      model.possible.push(text)
      try {
        await appended.written
        model.written = Math.max(model.written, appended.endOffset)
      } catch (error) {
        if ((error as { definite?: boolean }).definite) model.possible.splice(appended.baseOffset)
        throw error
      }
    })
    await Promise.allSettled(written)
    await Promise.all(written)
  }

  async #truncate(i: number, offset: number): Promise<void> {
    await this.#shorten(this.#model[i]!, offset, () => this.#logs[i]!.truncateTo(offset))
    this.#leaderEpoch++
  }

  async #recreate(i: number): Promise<void> {
    await this.#shorten(this.#model[i]!, 0, () => this.#opened.directory.deletePartition(PARTITIONS[i]!))
    await this.open(i)
  }

  async #shorten(model: LogModel, offset: number, change: () => Promise<void>): Promise<void> {
    model.keptBelow = offset
    await change()
    model.possible.splice(offset)
    model.written = Math.min(model.written, offset)
    model.flushed = Math.min(model.flushed, offset)
    model.keptBelow = Infinity
  }
}

async function live(disk: MemoryFileSystem, model: Model, seed: number): Promise<void> {
  const log = { segmentBytes: 4_000, flushMessages: seed % 3 === 0 ? 4 : 1 }
  const opened = await openJournaled(disk, { journal: JOURNAL, log })
  const life = new Life(opened, model, seededRandom(seed))
  for (const i of PARTITIONS.keys()) await life.open(i)
  for (let step = 0; step < STEPS; step++) await life.step()
  await opened.directory.close({ cleanBrokerEpoch: 7 })
}

async function examine(disk: MemoryFileSystem, model: Model, isKill: boolean): Promise<void> {
  const { open, failures } = await openJournaled(disk, { journal: JOURNAL, isEnabled: false })
  for (const [i, { possible, written, flushed, keptBelow }] of model.entries()) {
    const log = await open(PARTITIONS[i]!)
    const texts = await textsOf(log)
    expect(texts).toEqual(possible.slice(0, texts.length))
    expect(texts.length).toBeGreaterThanOrEqual(
      Math.min(keptBelow, isKill ? Math.max(written, flushed) : flushed),
    )
    expect([log.health.corruptRanges, log.health.mayHaveLostLastRecords]).toEqual([[], false])
  }
  expect(failures).toEqual([])
}

describe('a directory with a journal', () => {
  it.each(sweepSeeds([1, 2, 3]))(
    'life %i, cut off at every operation -> nothing acknowledged is lost, nothing truncated is back',
    async (seed) => {
      const operations = await sweepCrashes<Model>({
        state: newModel,
        run: (disk, model) => live(disk, model, seed),
        check: examine,
        randomLosses: 2,
      })
      expect(operations).toBeGreaterThan(150)
    },
  )

  it.each(sweepSeeds([4, 6]))(
    'life %i, with a disk that is full from each operation on -> the same after a restart',
    async (seed) => {
      for (let fullFrom = 1, isEnded = false; !isEnded; fullFrom++) {
        const disk = memoryDisk({
          onOperation: ({ kind, path, sequence }) =>
            sequence >= fullFrom && kind === 'write' && path !== JOURNAL_PATH
              ? posixError('ENOSPC', path)
              : undefined,
        })
        const model = newModel()
        await live(disk, model, seed).catch((error: unknown) => {
          expect(String(error)).toMatch(/ENOSPC|takes no records|directory failed/)
        })
        await nextTurn()
        isEnded = disk.operations < fullFrom
        await examine(disk.afterKill(), model, true)
        await examine(disk.afterPowerLoss(randomPowerLoss(seededRandom(fullFrom))), model, false)
      }
    },
  )

  it.each([false, true])(
    'a replay, cut off at every operation (corrupt: %s) -> the next one has the same result',
    async (isCorrupt) => {
      await sweepCrashes<null>({
        async prepare(disk) {
          const { open } = await openJournaled(disk)
          const [truncated, other] = [await open(P0), await open(P1)]
          await appendEach(truncated, numbered('a', 4), 300)
          await truncated.truncateTo(2)
          await appendEach(other, numbered('b', 4), 300)
          await appendEach(truncated, ['c'])
          if (isCorrupt) disk.flip(JOURNAL_PATH, RING_POSITION + 100, 1)
        },
        state: () => null,
        run: async (disk) => {
          await openJournaled(disk)
        },
        async check(disk) {
          const { open } = await openJournaled(disk)
          const logs = [await open(P0), await open(P1)]
          expect(await Promise.all(logs.map((log) => textsOf(log)))).toEqual([
            ['a0', 'a1', 'c'],
            numbered('b', 4),
          ])
          expect(logs.map(({ health }) => health.mayHaveLostLastRecords)).toEqual([isCorrupt, isCorrupt])
        },
      })
    },
  )
})
