import { describe, expect, it } from 'vitest'
import type { Random } from '../../../../src/base/random.ts'
import { baseOffsetOf, batchSizeOf } from '../../../../src/formats/record/batch-format.ts'
import {
  type MemoryFileSystem,
  randomPowerLoss,
} from '../../../../src/io/storage/files/memory-file-system.ts'
import { sweepCrashes } from '../crash-sweep.ts'
import { P0, PATH } from '../directory-fixtures.ts'
import { between, LOG_PATH, seededRandom } from '../fixtures.ts'
import { openJournaled } from '../journal/journal-fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { build, expectToMatch, type ModelBatch, open, replicate } from './transaction-fixtures.ts'
import { findingsOf } from './verify-findings.ts'

const DIRECTORY = `${PATH}/topics/${P0.topicId}/0`
const KINDS = ['data', 'data', 'data', 'abort', 'abort', 'abort', 'commit', 'plain'] as const
const SEEDS = Array.from({ length: Number(process.env['TRANSACTION_LOG_SEEDS'] ?? 4) }, (_, i) => i + 1)

/** Producer 9 is rare, so its transactions span hundreds of others. */
function randomBatches(random: Random, count: number): ModelBatch[] {
  return Array.from({ length: count }, () => [
    KINDS[random.below(KINDS.length)]!,
    random.below(300) === 0 ? 9 : random.below(4),
  ])
}

async function loseDerivedFiles(disk: MemoryFileSystem, random: Random): Promise<void> {
  for (const name of disk.peekNames(DIRECTORY)) {
    if (!/(producer-state|txnindex|has-transactions)$/.test(name) || random.below(5) > 0) continue
    if (random.below(2) === 0) await disk.remove(`${DIRECTORY}/${name}`)
    else disk.flip(`${DIRECTORY}/${name}`, 90, 1)
  }
}

/** Flips a bit in the first batch of a sealed segment, if there is one. Returns that batch as another replica has it. */
function corruptOneBatch(disk: MemoryFileSystem, random: Random): Uint8Array | null {
  const sealed = disk
    .peekNames(DIRECTORY)
    .filter((name) => name.endsWith('.log'))
    .slice(1, -1)
  if (sealed.length === 0) return null
  const path = `${DIRECTORY}/${sealed[random.below(sealed.length)]}`
  const bytes = disk.peek(path)!
  const intact = bytes.slice(0, batchSizeOf(bytes, 0))
  return disk.flip(path, 65, 1) ? intact : null
}

describe('the transactions of a log', () => {
  it.each(SEEDS)(
    'TX-17, TX-22: rolls, truncations, deletions, crashes, repairs and lost files, seed %i -> as in the model',
    async (seed) => {
      const random = seededRandom(seed)
      const options = {
        isEnabled: seed % 4 < 2,
        log: { segmentBytes: 30_000, flushMessages: seed % 2 === 0 ? 1 : 100_000 },
      }
      let disk = memoryDisk()
      let log = await (await openJournaled(disk, options)).open(P0)
      let leaderEpoch = 1
      const model: ModelBatch[] = []
      for (let step = 0; step < 50; step++) {
        const choice = step === 0 ? 0 : random.below(16)
        if (choice < 8) {
          const batches = randomBatches(
            random,
            choice === 0 ? 3_500 : between(random, [1, choice < 3 ? 400 : 10]),
          )
          model.push(...batches)
          await replicate(log, batches.map(build), leaderEpoch)
        } else if (choice < 11) {
          model.length = Math.max(log.logStartOffset, model.length - random.below(choice === 8 ? 3_000 : 30))
          await log.truncateTo(model.length)
          leaderEpoch++
        } else if (choice === 11) {
          await log.flush()
          await log.deleteRecordsBefore(between(random, [log.logStartOffset, log.logEndOffset]))
        } else {
          if (choice === 12) await log.producers.saveNow()
          disk = choice === 13 ? disk.afterKill() : disk.afterPowerLoss(randomPowerLoss(random))
          await loseDerivedFiles(disk, random)
          const bytes = choice === 13 ? corruptOneBatch(disk, random) : null
          log = await (await openJournaled(disk, options)).open(P0)
          if (bytes !== null) {
            await log.health.scrub(async () => {})
            const range = log.health.corruptRanges.find(({ offset }) => offset === baseOffsetOf(bytes, 0))!
            await log.repair.repair(range, async () => ({ bytes, compactedBelow: 0 }))
          }
          // A follower drops what a power loss has torn.
          const [torn] = log.health.corruptRanges
          if (torn !== undefined) await log.truncateTo(torn.offset)
          model.length = log.logEndOffset
          leaderEpoch++
        }
        await expectToMatch(log, model, between(random, [log.logStartOffset, log.logEndOffset]))
      }
      await log.close()
      expect(
        (await findingsOf(disk, DIRECTORY)).filter((finding) => finding.includes('transaction')),
      ).toEqual([])
    },
  )

  it('TX-17, TX-22: a crash before each file operation of appends and a truncation -> as in the model', async () => {
    const before: ModelBatch[] = [
      ['data', 1],
      ['data', 2],
      ['abort', 2],
      ['abort', 1],
      ['data', 3],
    ]
    const after: ModelBatch[] = [...before.slice(0, 3), ['data', 2], ['commit', 1], ['abort', 2]]
    const settings = { segmentBytes: 160 }
    const operations = await sweepCrashes({
      state: () => ({ model: before }),
      async run(disk, state) {
        const log = await open(disk, { settings })
        for (const batch of before) await replicate(log, [build(batch)])
        await log.truncateTo(3)
        state.model = after
        for (const batch of after.slice(3)) await replicate(log, [build(batch)], 2)
      },
      async check(disk, { model }) {
        const hasFlag = disk.peekNames(LOG_PATH).includes('has-transactions')
        const log = await open(disk, { settings })
        expect(hasFlag || log.logEndOffset === 0).toBe(true)
        await expectToMatch(log, model.slice(0, log.logEndOffset), log.logEndOffset >> 1)
      },
      randomLosses: 1,
    })
    expect(operations).toBeGreaterThan(50)
  })
})
