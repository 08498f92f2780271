// The ACL checks of the native APIs for restores. A restore reads any topic of a backup with the brokers' access to the store, and can add
// users and ACLs. So it needs `alter` on the cluster, with which a user could grant itself any other permission anyway. Listing restores
// needs the same, because the list names topics and stores.
import {
  cancelRestore,
  downloadHistory,
  listRestores,
  startRestore,
} from '../../formats/protocol/object-storage/restore-apis.ts'
import { ACTIONS } from './actions.ts'
import { type Policy, policiesWithoutTarget } from './native-policy.ts'

export const RESTORE_POLICIES: readonly Policy[] = policiesWithoutTarget(ACTIONS.alterCluster, [
  startRestore,
  listRestores,
  cancelRestore,
  downloadHistory,
])
