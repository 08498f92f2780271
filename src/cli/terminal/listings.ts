// Prints long listings, and says when one may be incomplete. Brokers leave out what the user may not describe, so a short or empty list
// must say whether it can be trusted. And if a broker does not respond to a survey for extra columns, the listing is still printed, with a
// note about the gap.
import type { Admin } from '../../client/admin/admin.ts'
import { unlessCallEnded } from '../../client/admin/admin-call.ts'
import type { BrokerResult } from '../../client/admin/cluster-summary-admin.ts'
import type { Permissions } from '../../client/admin/permissions.ts'
import { toVltavaError } from '../../model/errors.ts'
import { jsonLine } from './output.ts'
import { printToStderr, type Terminal, write } from './terminal.ts'
import { parseOptionalInteger } from './text-options.ts'

/** Rows that share their column widths. A longer listing is printed as several tables, so that it needs no more memory. */
const ROWS_PER_TABLE = 1_000
/** The default of --limit, unless the output is JSON. */
export const DEFAULT_TABLE_LIMIT = 100

export function parseListLimit(text: string | undefined): number | null {
  return parseOptionalInteger(text, { option: '--limit', min: 1, max: Number.MAX_SAFE_INTEGER })
}

interface Listing<Item, Row> {
  readonly json: boolean | undefined
  readonly limit: number | null
  readonly toJson: (item: Item) => object
  readonly toRow: (item: Item) => Row
  readonly toTable: (rows: readonly Row[]) => string
}

/** Prints the items as lines of JSON or as tables, and returns their number. That is one more than the limit if items were left out. */
export async function printListing<Item, Row>(
  items: AsyncIterable<Item>,
  { json, limit, toJson, toRow, toTable }: Listing<Item, Row>,
  { stdout }: Terminal,
): Promise<number> {
  const rows: Row[] = []
  let count = 0
  try {
    for await (const item of items) {
      if (count++ === limit) break
      if (json === true) await write(stdout, jsonLine(toJson(item)))
      else if (rows.push(toRow(item)) === ROWS_PER_TABLE) await write(stdout, toTable(rows.splice(0)))
    }
    return count
  } finally {
    if (rows.length > 0) await write(stdout, toTable(rows))
  }
}

/** Formats a time in UTC without its milliseconds. */
export function formatUtcSeconds(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/\.\d+Z$/, 'Z')
}

const PERMISSIONS_TIMEOUT_MS = 5_000

const mayHideTopics = ({ partlyHidden = [] }: Permissions): boolean => partlyHidden.includes('topic')
/** `describe` on the cluster lists the names of all groups. */
const mayHideGroups = ({ partlyHidden = [], cluster }: Permissions): boolean =>
  partlyHidden.includes('group') && !cluster.includes('describe')

const MAY_HIDE = {
  topics: mayHideTopics,
  groups: mayHideGroups,
  queues: mayHideGroups,
  transactions: ({ partlyHidden = [] }) => partlyHidden.includes('transactional-id'),
  'hanging transactions': mayHideTopics,
  'topics with timers': mayHideTopics,
  // Listing timers takes `read`, not only `describe`.
  timers: ({ isEnforced }) => isEnforced,
} as const satisfies Record<string, (permissions: Permissions) => boolean>

/** Returns whether the list is known to be complete. If not, it says so on stderr. */
export async function confirmNothingHidden(
  admin: Admin,
  listed: keyof typeof MAY_HIDE,
  terminal: Terminal,
): Promise<boolean> {
  try {
    const permissions = await admin.permissions({ timeoutMs: PERMISSIONS_TIMEOUT_MS })
    if (!MAY_HIDE[listed](permissions)) return true
    printToStderr(terminal, `Only the ${listed} that this user may see are listed; ACLs may hide others.`)
  } catch (thrown) {
    printToStderr(terminal, `Whether ACLs hide ${listed} is unknown: ${unlessCallEnded(thrown).code}.`)
  }
  return false
}

/** A survey asks every broker for its part of an answer, such as the sizes of its logs or the lags of its groups. */
export interface Survey<Response> {
  readonly responses: readonly Response[]
  /** Why responses are missing, such as "broker 2 is down". */
  readonly gaps: readonly string[]
}

export async function surveyWithGaps<Response>(
  survey: Promise<readonly BrokerResult<Response>[]>,
  terminal: Pick<Terminal, 'interrupted'>,
): Promise<Survey<Response>> {
  try {
    const brokers = await survey
    return {
      responses: brokers.flatMap(({ answer }) => (answer === null ? [] : [answer])),
      gaps: brokers.flatMap(({ brokerId, error }) =>
        error === null ? [] : `broker ${brokerId} ${failureText(error.code)}`,
      ),
    }
  } catch (error) {
    return { responses: [], gaps: [`the cluster ${failureText(toVltavaError(error).code)}`] }
  } finally {
    terminal.interrupted.throwIfAborted()
  }
}

function failureText(code: string): string {
  if (code === 'BROKER_FENCED') return 'is down'
  return code === 'UNSUPPORTED_VERSION' ? 'runs an incompatible version' : `failed with ${code}`
}

/** The note below a table in which some values are unknown. */
export function gapsNote(subject: string, gaps: readonly string[]): string {
  return `${subject} could not be measured in full${gaps.length === 0 ? '' : `: ${gaps.join('; ')}`}.`
}
