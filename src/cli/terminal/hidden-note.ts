// Brokers leave out of a list what the user may not describe, so a short or empty list must say whether it can be trusted.
import type { Admin } from '../../client/admin/admin.ts'
import { unlessCallEnded } from '../../client/admin/admin-call.ts'
import type { Permissions } from '../../client/admin/permissions.ts'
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
