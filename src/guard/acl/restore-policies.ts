import { cancelRestore, listRestores, startRestore } from '../../protocol/tiering/restore-apis.ts'
import { ACTIONS } from './actions.ts'
import { type Policy, policiesWithoutTarget } from './native-policy.ts'

export const RESTORE_POLICIES: readonly Policy[] = policiesWithoutTarget(ACTIONS.alterCluster, [
  startRestore,
  listRestores,
  cancelRestore,
])
