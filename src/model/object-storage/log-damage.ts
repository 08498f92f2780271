// What the cluster metadata holds about the missing and corrupt objects of a tiered partition. It lists offsets and not objects, so
// its size is bounded however many objects are affected (docs/adr/0069-damage-is-recorded-and-repaired.md).
import { boolean, type Infer, list, struct, text } from '../../base/schema.ts'
import { offsetSchema } from '../id-schemas.ts'
import {
  intersection,
  OFFSET_RANGES_MAX,
  type OffsetRange,
  offsetRangeSchema,
  unionOf,
} from './offset-ranges.ts'

export const DAMAGE_PROBLEM_MAX_CHARACTERS = 500

export const offsetRangesSchema = list(offsetRangeSchema, OFFSET_RANGES_MAX)
export const damageProblemSchema = text(DAMAGE_PROBLEM_MAX_CHARACTERS)

/** The known damage of one partition. At least one of `damaged` and `lost` has a range. */
export const logDamageSchema = struct({
  /** The offsets that the leader has yet to examine and upload again. */
  damaged: offsetRangesSchema,
  /** The offsets of objects that the leader could not replace. It tries again from time to time. */
  lost: offsetRangesSchema,
  /** The lost offsets from here on still have a copy. Deleting the records before it ends the loss. */
  resumeOffset: offsetSchema,
  /** Whether a replica was down during the search for copies, and so may have one. */
  hasUnaskedReplica: boolean(),
  /** Names one of the objects, and what is wrong with it. */
  problem: damageProblemSchema,
})

export type LogDamage = Infer<typeof logDamageSchema>

/** The offsets whose objects are damaged or lost, so that the store does not count as a copy of them. */
export function untrustedRanges(damage: LogDamage | undefined): OffsetRange[] {
  return damage === undefined ? [] : unionOf([...damage.damaged, ...damage.lost], 2 * OFFSET_RANGES_MAX)
}

/**
 * The part of the damage that lies within `range`, the offsets that the partition's objects now cover; undefined if none does. Once the
 * records before `resumeOffset` are deleted, all remaining lost offsets have a copy. They then count as `damaged` again, so that the leader
 * uploads them.
 */
export function damageWithin(damage: LogDamage | undefined, range: OffsetRange): LogDamage | undefined {
  if (damage === undefined) return undefined
  const clip = (ranges: readonly OffsetRange[]): OffsetRange[] =>
    unionOf(ranges.map((each) => intersection(each, range)))
  const isRestRepairable = damage.resumeOffset <= range.startOffset
  const damaged = clip(isRestRepairable ? [...damage.damaged, ...damage.lost] : damage.damaged)
  const lost = isRestRepairable ? [] : clip(damage.lost)
  if (damaged.length + lost.length === 0) return undefined
  return { ...damage, damaged, lost, ...(lost.length === 0 && { resumeOffset: 0, hasUnaskedReplica: false }) }
}
