// Three replicas copy from each other, compact, crash and are repaired, beside a log that is never compacted.
import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { randomChance, randomElement } from '../../../../src/testing/process/random-choices.ts'
import { LOG_PATH, openTestLog, readFile, writeFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { COMPACTING, compact, keyedBatch, type Pair } from './compaction-fixtures.ts'
import {
  append,
  committedRecords,
  copyBatches,
  markerOffsets,
  repairSource,
  TransactionalBatches,
  valuesByKey,
} from './compaction-transaction-fixtures.ts'

const SEEDS = 6
const STEPS = 80

interface Replica {
  disk: MemoryFileSystem
  log: PartitionLog
}

async function open(segmentBytes: number, disk = memoryDisk()): Promise<Replica> {
  const settings = { ...COMPACTING, segmentBytes, deleteRetentionMs: 0 }
  return {
    disk,
    log: (await openTestLog(disk, { settings, tailCacheBytes: 0, toleratesCorruption: true })).log,
  }
}

class History {
  readonly #random: Random
  readonly #original: PartitionLog
  readonly #replicas: readonly Replica[]
  readonly #producers = [1, 2, 3].map((id) => new TransactionalBatches(id, { hasSequences: id < 3 }))

  constructor(random: Random, original: PartitionLog, replicas: readonly Replica[]) {
    this.#random = random
    this.#original = original
    this.#replicas = replicas
  }

  async step(trustsStaleReports: boolean): Promise<void> {
    const random = this.#random
    const replica = randomElement(random, this.#replicas)
    const other = randomElement(
      random,
      this.#replicas.filter((one) => one !== replica),
    ).log
    const { log, disk } = replica
    const dice = random.below(100)
    if (dice < 20) await this.#produce()
    else if (dice < 50) await copyBatches(log, other, 1 + random.below(12))
    else if (dice < 85) await this.#compact(log, trustsStaleReports)
    else if (dice < 92) await this.#damageAndRepair(replica, other)
    else if (dice < 97) Object.assign(replica, await open(log.settings.segmentBytes, disk.afterKill()))
    else if (other.logEndOffset === this.#original.logEndOffset) await log.truncateFullyAndStartAt(0)
    await this.#check(replica.log)
  }

  /** @returns the number of markers that compaction had removed. */
  async finish(): Promise<number> {
    const leader = this.#leader()
    await append(this.#original, ...this.#producers.map((producer) => producer.end('commit')))
    await copyBatches(leader, this.#original)
    for (const { log } of this.#replicas) {
      await copyBatches(log, leader)
      await this.#check(log)
    }
    return (await markerOffsets(this.#original)).length - (await markerOffsets(leader)).length
  }

  #leader(): PartitionLog {
    const complete = this.#replicas.filter(({ log }) => log.logEndOffset === this.#original.logEndOffset)
    return randomElement(this.#random, complete).log
  }

  async #produce(): Promise<void> {
    const random = this.#random
    const leader = this.#leader()
    const pair = (): Pair => [
      `k${random.below(12)}`,
      randomChance(random, 35) ? null : `${random.below(1e6)}`,
    ]
    for (let i = 0; i < 4; i++) {
      const producer = randomElement(random, this.#producers)
      const build = randomElement(random, [
        () => keyedBatch([pair()]),
        () => producer.data(pair()),
        () => producer.data(pair(), pair()),
        () => producer.end('commit', { raisesEpoch: randomChance(random, 50) }),
        () => producer.end('abort', { raisesEpoch: randomChance(random, 50) }),
      ])
      await append(this.#original, build())
    }
    await copyBatches(leader, this.#original)
  }

  async #compact(log: PartitionLog, trustsStaleReports: boolean): Promise<void> {
    const reports = this.#replicas.map((replica) => replica.log.compaction.reportedCleanedBelow)
    await compact(log, { cleanedByAllBelow: trustsStaleReports ? log.logEndOffset : Math.min(...reports) })
  }

  async #damageAndRepair({ disk, log }: Replica, source: PartitionLog): Promise<void> {
    const sealed = (await disk.list(LOG_PATH))
      .map(({ name }) => name)
      .filter((name) => name.endsWith('.log'))
      .sort()
      .slice(0, -1)
    if (sealed.length === 0 || source.logEndOffset < this.#original.logEndOffset) return
    const path = `${LOG_PATH}/${randomElement(this.#random, sealed)}`
    const intact = await readFile(disk, path)
    const position = this.#random.below(intact.length)
    await writeFile(
      disk,
      path,
      intact.map((byte, i) => (i === position ? byte ^ 4 : byte)),
    )
    await log.health.scrub(async () => {})
    const refusal = await log.repair
      .repair(log.health.corruptRanges[0]!, repairSource(source))
      .then(() => null, String)
    if (refusal === null) return
    expect(refusal).toMatch(/could return|this log may need/)
    await log.truncateFullyAndStartAt(0)
  }

  /** A log that is still being copied may lack a value whose successor it has yet to fetch, so only complete logs count. */
  async #check(log: PartitionLog): Promise<void> {
    const { logEndOffset, transactions } = this.#original
    if (log.logEndOffset < logEndOffset) return
    expect(log.transactions.lastStableOffset(logEndOffset)).toBe(transactions.lastStableOffset(logEndOffset))
    const [expected, found] = [await committedRecords(this.#original), await committedRecords(log)]
    expect(valuesByKey(found)).toEqual(valuesByKey(expected))
    const offsets = new Set(found.map(({ offset }) => offset))
    expect(found).toEqual(expected.filter(({ offset }) => offsets.has(offset)))
  }
}

describe('replicas of a compacted log', () => {
  it.each(['current', 'stale'])(
    'TX-20: any transactions, copies, compactions, kills and repairs, %s reports -> the same committed value by key',
    async (reports) => {
      let removedMarkers = 0
      for (let seed = 1; seed <= SEEDS; seed++) {
        const replicas = [await open(170), await open(300), await open(500)]
        const history = new History(seededRandom(seed), (await open(1_000_000)).log, replicas)
        try {
          for (let i = 0; i < STEPS; i++) await history.step(reports === 'stale')
          removedMarkers += await history.finish()
        } catch (cause) {
          throw new Error(`seed ${seed}`, { cause })
        }
      }
      expect(removedMarkers).toBeGreaterThan(SEEDS)
    },
  )
})
