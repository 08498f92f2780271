// A restore reads any topic of a backup with the brokers' access to the store, and can add users and ACLs. So it needs `alter` on
// the cluster, with which a user could grant itself any other permission. So does the list, which names topics and stores.
import type { Acl } from '../../model/acls.ts'
import { cancelRestore, listRestores, startRestore } from '../../protocol/tiering/restore-apis.ts'
import { ACTIONS } from './actions.ts'
import { type Policy, policiesWithoutTarget, policy, throwIfDenied } from './native-policy.ts'

/** Only the handler reads the backup's ACLs. */
export interface AuthorizedRestore {
  /** Whether the caller could still alter the cluster with these ACLs added. Absent if the client is unrestricted. */
  readonly mayAlterClusterWith?: (added: readonly Acl[]) => boolean
}

export const RESTORE_POLICIES: readonly Policy[] = [
  ...policiesWithoutTarget(ACTIONS.alterCluster, [listRestores, cancelRestore]),
  policy(startRestore, ACTIONS.alterCluster, ({ body, check, permissions, serve }) => {
    throwIfDenied(check())
    const caller: AuthorizedRestore = {
      mayAlterClusterWith: (added) => permissions.mayAlterClusterWith(added),
    }
    return serve({ ...body, ...caller })
  }),
]
