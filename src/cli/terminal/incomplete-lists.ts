// Says when a listing may be incomplete. Brokers leave out what the user may not describe, so a short or empty list must say whether it can
// be trusted. And if a broker does not respond to a survey for extra columns, the listing is still printed, with a note about the gap.
import type { Admin } from '../../client/admin/admin.ts'
import { unlessCallEnded } from '../../client/admin/admin-call.ts'
import type { BrokerResult } from '../../client/admin/cluster-summary-admin.ts'
import type { Permissions } from '../../client/admin/permissions.ts'
import { toVltavaError } from '../../model/errors.ts'
import { printToStderr, type Terminal } from './terminal.ts'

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
