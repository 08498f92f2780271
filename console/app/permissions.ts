// The page offers only what the user may do. The brokers enforce it.
import { createContext } from 'preact'
import { useCallback, useContext } from 'preact/hooks'
import type { Permissions } from '../../src/client/browser.ts'
import { ACL_OPERATIONS, type AclOperation } from '../../src/model/acls.ts'
import { SOON, useClient } from './client.ts'
import { usePoll } from './poll.ts'

export const PERMISSIONS_PAUSE_MS = 2_000

export const PermissionsContext = createContext<Permissions | null>(null)

/** The user, and the operations on the cluster. */
export function usePermissions(): Permissions {
  return useContext(PermissionsContext)!
}

/** `delete` on the cluster allows deleting a topic but not its records, so the page tells the two apart. */
export type Allowed = AclOperation | 'delete-topic'

const EVERYTHING: readonly Allowed[] = [...ACL_OPERATIONS, 'delete-topic']

/** null until the cluster has told them. */
export function useOperations(resource: 'topic' | 'group', name: string): readonly Allowed[] | null {
  const { admin } = useClient()
  const { isEnforced } = usePermissions()
  const load = useCallback(async (): Promise<readonly Allowed[] | null> => {
    if (!isEnforced) return null
    const kind = `${resource}s` as const
    const permissions = await admin.permissions({ [kind]: [name], ...SOON })
    const operations = permissions[kind].get(name) ?? []
    const isDeletable = operations.includes('delete') || permissions.deletableThroughCluster?.includes(name)
    return resource === 'topic' && isDeletable ? [...operations, 'delete-topic'] : operations
  }, [admin, isEnforced, resource, name])
  const { value } = usePoll(load, PERMISSIONS_PAUSE_MS)
  return isEnforced ? value : EVERYTHING
}

export function useMay(resource: 'topic' | 'group', name: string): (operation: AclOperation) => boolean {
  const allowed = useOperations(resource, name)
  return (operation) => allowed?.includes(operation) ?? false
}
