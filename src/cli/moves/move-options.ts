// The options and messages that `broker drain`, `cluster balance` and `partition reassign` share.

import { plainRate } from '../../base/units.ts'
import type { StuckPartition } from '../../client/admin/drain-plan.ts'
import { CONCURRENT_MOVES_DEFAULT, CONCURRENT_MOVES_MAX } from '../../client/admin/follow-moves.ts'
import { THROTTLE_RANGE, type ThrottleState } from '../../client/admin/move-throttle.ts'
import { printToStderr, type Terminal } from '../terminal/terminal.ts'
import { parseInteger, parseQuantity } from '../terminal/text-options.ts'

export const AT_ONCE_OPTION = [
  '--at-once <count>',
  'how many partitions may move at the same time',
  String(CONCURRENT_MOVES_DEFAULT),
] as const

export function parseAtOnce(text: string): number {
  return parseInteger(text, { option: '--at-once', min: 1, max: CONCURRENT_MOVES_MAX })
}

/** Parses --throttle into bytes per second. */
export function parseThrottle(text: string): number {
  return parseQuantity(plainRate(text, 'bytes'), { option: '--throttle', unit: 'bytes', ...THROTTLE_RANGE })
}

export function printThrottleState(throttle: ThrottleState, terminal: Terminal): void {
  if (throttle === 'removed') printToStderr(terminal, 'The throttle was taken away.')
  if (throttle === 'kept')
    printToStderr(
      terminal,
      'The throttle stays: "vltava partition reassign --verify" takes it away when nothing moves.',
    )
}

export function reportUnmovablePartitions(partitions: readonly StuckPartition[], terminal: Terminal): void {
  for (const { topic, partition, reason } of partitions)
    printToStderr(terminal, `${topic}/${partition} stays: ${reason.replace(/\.$/, '')}.`)
}
