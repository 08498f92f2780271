// The options and messages that `broker drain`, `cluster balance`, `partition reassign` and `topic alter` share.

import { formatByteSize, operand } from '../../base/display.ts'
import { plainRate } from '../../base/units.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { StuckPartition } from '../../client/admin/drain-plan.ts'
import {
  CONCURRENT_MOVES_DEFAULT,
  CONCURRENT_MOVES_MAX,
  type OngoingReassignment,
} from '../../client/admin/reassign-calls.ts'
import { isNoLimit } from '../../client/common/config-text.ts'
import { partitionName } from '../../model/ids.ts'
import { THROTTLE_RANGE, THROTTLE_SETTINGS } from '../../model/reassignment-throttle.ts'
import { printToStderr, type Terminal } from './terminal.ts'
import { parseInteger, parseQuantity } from './text-options.ts'

const NOTE_TIMEOUT_MS = 1_000
/** A broker that is down can hold back thousands of partitions. */
const OBSTACLE_LINES_MAX = 10

export const AT_ONCE_OPTION = [
  '--at-once <count>',
  'how many partitions may move at the same time',
  String(CONCURRENT_MOVES_DEFAULT),
] as const

export function parseAtOnce(text: string): number {
  return parseInteger(text, { option: '--at-once', min: 1, max: CONCURRENT_MOVES_MAX })
}

export const THROTTLE_OPTION = [
  '--throttle <bytes>',
  'the most bytes per second that each broker sends and receives for these moves, such as 50MiB; it ends with them',
] as const

/** Parses --throttle into bytes per second; null if it is absent. */
export function parseThrottle(text: string | undefined): number | null {
  if (text === undefined) return null
  return parseQuantity(plainRate(text, 'bytes'), { option: '--throttle', unit: 'bytes', ...THROTTLE_RANGE })
}

/** Names the lowest throttle in the brokers' settings, which one of Kafka's tools may have left behind, if the user may read them. */
export async function noteBrokerThrottle(admin: Admin, terminal: Terminal): Promise<void> {
  const quick = { timeoutMs: NOTE_TIMEOUT_MS }
  const brokers = await admin.describeCluster(quick).then(
    (cluster) => cluster.brokers,
    () => [],
  )
  const limits = await Promise.all(
    brokers
      .filter(({ fenced, isStandby }) => !fenced && !isStandby)
      .map(async ({ brokerId: id }) =>
        (await admin.brokers.describeConfigs(id, quick).catch(() => []))
          .filter(({ name, value }) => THROTTLE_SETTINGS.includes(name) && !isNoLimit(name, value))
          .map(({ name, value }) => ({ id, name, rate: Number(value) })),
      ),
  )
  const [lowest] = limits.flat().sort((a, b) => a.rate - b.rate)
  if (lowest === undefined) return
  const { id, name, rate } = lowest
  const isShared = limits.every((own) => own.some((one) => one.name === name && one.rate === rate))
  printToStderr(
    terminal,
    `The brokers' settings throttle all moves: on ${isShared ? 'every broker' : `broker ${id}`}, ${name} is ${formatByteSize(rate)} a second.`,
  )
}

/** Names the moves in progress for which a command waits, and whose throttles differ from its own. It leaves those alone. */
export function noteOtherThrottles(
  awaited: readonly OngoingReassignment[],
  ownRate: number | null,
  terminal: Terminal,
): void {
  const others = awaited.filter(({ throttleBytesPerSecond = null }) => throttleBytesPerSecond !== ownRate)
  for (const move of others.slice(0, OBSTACLE_LINES_MAX)) {
    const rate = move.throttleBytesPerSecond
    const throttle =
      rate === undefined ? 'has no throttle' : `keeps its throttle of ${formatByteSize(rate)} a second`
    printToStderr(
      terminal,
      `${partitionName(move)} is being moved already, and ${throttle}. To change that: vltava partition reassign ` +
        `${operand(partitionName(move))} --replicas ${move.target.join(',')} --throttle <bytes>`,
    )
  }
  if (others.length > OBSTACLE_LINES_MAX)
    printToStderr(terminal, `And ${others.length - OBSTACLE_LINES_MAX} more.`)
}

export function reportUnmovablePartitions(partitions: readonly StuckPartition[], terminal: Terminal): void {
  for (const partition of partitions) printToStderr(terminal, stayingText(partition))
}

export function stayingText(partition: StuckPartition): string {
  return `${partitionName(partition)} stays: ${partition.reason.replace(/\.$/, '')}.`
}

export function waitingText(move: StuckPartition): string {
  return `Waiting: ${partitionName(move)} ${move.reason}.`
}

/**
 * Returns a function for the obstacles that each round of a command finds. It prints those that are new, a few at a time. An obstacle must
 * be there in two rounds in a row, because an election or a restart is not worth a line.
 */
export function obstaclePrinter(printLine: (text: string) => void): (texts: readonly string[]) => void {
  let previous = new Set<string>()
  let printed = new Set<string>()
  return (texts) => {
    const lasting = texts.filter((text) => previous.has(text))
    const fresh = lasting.filter((text) => !printed.has(text))
    for (const text of fresh.slice(0, OBSTACLE_LINES_MAX)) printLine(text)
    if (fresh.length > OBSTACLE_LINES_MAX) printLine(`And ${fresh.length - OBSTACLE_LINES_MAX} more.`)
    previous = new Set(texts)
    printed = new Set(lasting)
  }
}
