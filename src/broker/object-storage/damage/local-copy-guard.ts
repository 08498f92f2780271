// Confirms that the object store has intact records before a replica of a tiered partition deletes its own copy of them. It reads the
// objects in full, so it also finds damage (a missing or corrupt object) that nobody has noticed or could record. Damage that it finds goes
// into the metadata, which makes the leader upload those records again.
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { RangeCheck, type RangeDamage } from '../../../io/object-storage/log/range-check.ts'
import type { PartitionLog } from '../../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  describeRanges,
  intersection,
  type OffsetRange,
  overlaps,
} from '../../../model/object-storage/offset-ranges.ts'
import type { BrokerEnvironment } from '../../common/broker-environment.ts'
import type { DamageReporter } from './damage-reporter.ts'

export class LocalCopyGuard {
  readonly #damage: DamageReporter
  readonly #warnings: RateLimitedLog

  constructor(environment: BrokerEnvironment, damage: DamageReporter) {
    this.#damage = damage
    this.#warnings = new RateLimitedLog(environment)
  }

  /** For local retention. Resolves to `offset`, or to the start of the first damaged object below it. */
  async deletableBelow(log: PartitionLog, offset: Offset): Promise<Offset> {
    const known = this.#damage.knownDamage(log).find(({ endOffset }) => endOffset > log.firstReadableOffset)
    const limit = Math.min(offset, known?.startOffset ?? offset)
    return (await this.damagedBelow(log, limit))[0]?.startOffset ?? limit
  }

  /**
   * Checks the objects of the log's local records below the offset, and resolves to the damaged ranges. The result is empty only if the
   * store has an intact copy of all those records that were uploaded.
   */
  async damagedBelow(log: PartitionLog, offset: Offset): Promise<readonly OffsetRange[]> {
    const damage = await this.#findDamage(log, offset)
    if (damage !== null) await this.#record(log, damage)
    return damage?.ranges ?? []
  }

  /**
   * Called before a replica that has fallen behind the objects empties its log to start after them. It throws while objects of its records
   * are damaged: until they are repaired, perhaps from this very log, or an operator has given up those records.
   * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store
   */
  async beforeDiscard(log: PartitionLog): Promise<void> {
    const damage = await this.#findDamage(log, log.logEndOffset)
    if (damage === null) return
    await this.#record(log, damage)
    throw new VltavaError(
      'REMOTE_OBJECT_DAMAGED',
      `This replica keeps its log, because the objects of the offsets ${describeRanges(damage.ranges)} are damaged. ${damage.problem}`,
    )
  }

  /** Records the damage in the metadata. If that fails, the local records still stay, and the next attempt to delete them tries again. */
  async #record(log: PartitionLog, { ranges }: RangeDamage): Promise<void> {
    const { topicId, partition } = log
    await this.#damage.confirm(log, ranges).catch((error: unknown) => {
      if (!(error instanceof VltavaError)) throw error
      this.#warnings.warn('remote-damage-not-recorded', { topicId, partition, reason: error.message })
    })
  }

  async #findDamage(log: PartitionLog, endOffset: Offset): Promise<RangeDamage | null> {
    const range = log.remoteRange
    const local = { startOffset: log.firstReadableOffset, endOffset }
    if (range === null) return null
    const check = new RangeCheck(this.#damage.readContextOf(log), { readsRecords: () => true })
    // Check the known damage first. A replica that waits for a repair asks again and again, and must not download everything each time.
    const known = this.#damage.knownDamage(log).find((each) => overlaps(each, local))
    if (known !== undefined) {
      const damage = await check.check(range, intersection(local, known))
      if (damage !== null) return damage
    }
    return await check.check(range, local)
  }
}
