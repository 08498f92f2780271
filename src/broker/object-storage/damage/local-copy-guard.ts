// Confirms that the store has records before a replica deletes its own copy of them. It asks the store and not the metadata, so it
// also protects against damage that nobody has noticed or could record.
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  describeRanges,
  intersection,
  type OffsetRange,
  overlaps,
} from '../../../model/tiering/offset-ranges.ts'
import { UPLOAD_READ_BYTES } from '../../../model/tiering/upload-limits.ts'
import { putBackObject } from '../../../remote/log/object-writer.ts'
import { leavesOf, RangeCheck, type RangeDamage } from '../../../remote/log/range-check.ts'
import type { PartitionLog } from '../../../storage/partition-log/partition-log.ts'
import type { BrokerEnvironment } from '../../common/broker-environment.ts'
import type { DamageReporter } from './damage-reporter.ts'

export class LocalCopyGuard {
  readonly #environment: BrokerEnvironment
  readonly #damage: DamageReporter
  readonly #warnings: RateLimitedLog

  constructor(environment: BrokerEnvironment, damage: DamageReporter) {
    this.#environment = environment
    this.#damage = damage
    this.#warnings = new RateLimitedLog(environment)
  }

  /** For local retention. Resolves to `offset`, or to the start of the first damaged object below it. */
  async deletableBelow(log: PartitionLog, offset: Offset): Promise<Offset> {
    const damage = await this.#findDamage(log, offset)
    if (damage === null) return offset
    await this.#record(log, damage)
    return damage.ranges[0]!.startOffset
  }

  /**
   * For a replica that has fallen behind the objects, and must empty its log to start after them. A follower is refused until the
   * leader has repaired the damage, perhaps from this very log. A replica that is to lead cannot wait for that, so it puts back what
   * it can, and goes on.
   * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store
   */
  async beforeDiscard(log: PartitionLog, role: 'leader' | 'follower'): Promise<void> {
    const damage = await this.#findDamage(log, log.logEndOffset)
    if (damage === null) return
    if (role === 'leader') for (const range of damage.ranges) await this.#putBack(log, range)
    await this.#record(log, damage)
    if (role === 'leader') return
    throw new VltavaError(
      'REMOTE_OBJECT_DAMAGED',
      `This replica keeps its log, because the objects of the offsets ${describeRanges(damage.ranges)} are damaged. ${damage.problem}`,
    )
  }

  /** The records stay even if this fails, and the next attempt to delete them comes here again. */
  async #record(log: PartitionLog, { ranges }: RangeDamage): Promise<void> {
    const { topicId, partition } = log
    await this.#damage.confirm(log, ranges, false).catch((error: unknown) => {
      if (!(error instanceof VltavaError)) throw error
      this.#warnings.warn('remote-damage-not-recorded', { topicId, partition, reason: error.message })
    })
  }

  async #findDamage(log: PartitionLog, endOffset: Offset): Promise<RangeDamage | null> {
    if (log.remoteRange === null) return null
    const check = new RangeCheck(this.#damage.readContextOf(log), {
      // An object that is known to be corrupt may have the right size.
      readsRecords: ({ baseOffset: startOffset, endOffset: end }) =>
        this.#damage.knownDamage(log).some((range) => overlaps(range, { startOffset, endOffset: end })),
    })
    return await check.check(log.remoteRange, { startOffset: log.firstReadableOffset, endOffset })
  }

  async #putBack(log: PartitionLog, range: OffsetRange): Promise<void> {
    const { topicId, partition, remoteRange, firstReadableOffset, logEndOffset } = log
    if (remoteRange === null) return
    const environment = this.#environment
    const context = this.#damage.readContextOf(log)
    const local = intersection(range, { startOffset: firstReadableOffset, endOffset: logEndOffset })
    const read = (offset: Offset): ReturnType<PartitionLog['read']> =>
      log.read({ offset, endOffset: logEndOffset, maxBytes: UPLOAD_READ_BYTES, atLeastOneBatch: true })
    for await (const { name, found } of leavesOf(context, remoteRange, local)) {
      if (
        found instanceof VltavaError ||
        !(await putBackObject({ ...context, environment }, found, { read }))
      )
        environment.log.warn('remote-object-not-put-back', { topicId, partition, name })
    }
  }
}
