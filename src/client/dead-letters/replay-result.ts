// The result of a replay or a skip, and the sentences in which the CLI, the console and errors report it.
import { plural } from '../../base/display.ts'
import { VltavaError } from '../../model/errors.ts'
import type { DeadLetterPosition } from './dead-letter-options.ts'
import type { MaybeHeldBack } from './letter-scan.ts'

/** What `deadLetters.replay()` or `deadLetters.skip()` did, or would do in a dry run. */
export interface ReplayResult extends MaybeHeldBack {
  /** The topic that the letters were read from. */
  readonly deadLetterTopic: string
  /** Whether this was a dry run, which changed nothing. */
  readonly dryRun: boolean
  /** The number of letters that were replayed or skipped. */
  readonly count: number
  /** The topics that received the copies. Empty after `skip`. */
  readonly destinations: readonly { readonly topic: string; readonly count: number }[]
  /** Whether `limit` ended the call before the last selected letter. */
  readonly hasMore: boolean
  /**
   * Whether the single `letter` was replayed, but is still pending, so that a later replay copies it again. That happens only to a
   * letter after a pending one, once about 1,000 such letters of a partition are done.
   */
  readonly staysPending: boolean
  /** How many records were deleted, usually by retention, before the progress had passed them. An upper bound on a shared topic. */
  readonly expired: number
  /** How many records were passed over because they have no dead-letter headers. They stay in the topic. */
  readonly unrecognized: number
  /** The positions of the first 100 of those records. */
  readonly unrecognizedAt: readonly DeadLetterPosition[]
}

export const STAYS_PENDING_REASON =
  'earlier letters of its group are pending, and either too many later ones are done or the cluster awaits "vltava cluster finalize"'

const NAMED_ITEMS_MAX = 5

function firstItems(items: readonly string[]): string {
  return items.slice(0, NAMED_ITEMS_MAX).join(', ') + (items.length > NAMED_ITEMS_MAX ? ' and more' : '')
}

function listPositions(positions: readonly DeadLetterPosition[]): string {
  return firstItems(positions.map(({ partition, offset }) => `${partition}/${offset}`))
}

/** @throws VltavaError TRANSACTION_STILL_OPEN if an open transaction hides letters */
export function requireAllLetters({ heldBackAt }: MaybeHeldBack): void {
  if (heldBackAt) throw new VltavaError('TRANSACTION_STILL_OPEN', describeHeldBack(heldBackAt))
}

export function describeHeldBack(heldBackAt: readonly DeadLetterPosition[]): string {
  return `An open transaction hides the letters from partition/offset ${listPositions(heldBackAt)} on. Try again when it has ended; "vltava transaction list" shows it.`
}

export function describeExpired(expired: number): string {
  return `Retention or a deletion removed up to ${plural(expired, 'letter')} that had not been replayed.`
}

/** The result in sentences, for the CLI, the console and errors. The first gives the count; any others need attention. */
export function describeReplay(result: ReplayResult, action: 'replay' | 'skip'): readonly string[] {
  const { dryRun, count, destinations, hasMore, staysPending, expired, unrecognized, unrecognizedAt } = result
  const verb = dryRun ? `Would ${action}` : { replay: 'Replayed', skip: 'Skipped' }[action]
  const topics = destinations.map((one) =>
    destinations.length > 1 ? `${one.topic} (${one.count})` : one.topic,
  )
  const lines = [`${verb} ${plural(count, 'letter')}${topics.length > 0 ? ` to ${firstItems(topics)}` : ''}.`]
  if (hasMore) lines.push('More letters are pending.')
  if (staysPending && action === 'replay')
    lines.push(`It stays pending, because ${STAYS_PENDING_REASON}. A later replay sends it again.`)
  if (result.heldBackAt) lines.push(describeHeldBack(result.heldBackAt))
  if (expired > 0) lines.push(describeExpired(expired))
  if (unrecognized > 0) {
    const places = listPositions(unrecognizedAt)
    lines.push(
      `${dryRun ? 'Would pass' : 'Passed'} over ${plural(unrecognized, 'record')} without dead-letter headers, at partition/offset ${places}.`,
    )
  }
  return lines
}
