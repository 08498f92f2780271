// The ACL checks of the native APIs for backups and the object store. A backup contains every topic and every credential, and a URL in a
// request makes a broker use its own access to that store. So these APIs need `alter` on the cluster, with which a user could grant itself
// any other permission anyway. Only listing the cluster's own backups needs less.

import {
  createBackup,
  deleteBackup,
  listBackups,
  listStoredBackups,
  verifyBackup,
} from '../../formats/protocol/object-storage/backup-apis.ts'
import { checkStore } from '../../formats/protocol/object-storage/damage-apis.ts'
import { planStoreTakeover, takeOverStore } from '../../formats/protocol/object-storage/store-ownership.ts'
import type { BackupState } from '../../model/object-storage/backup-state.ts'
import { ACTIONS } from './actions.ts'
import { type Policy, policiesWithoutTarget, policy, throwIfDenied } from './native-policy.ts'

const HIDDEN_PROBLEM = 'To see the reason, you need alter on the cluster.'

export const BACKUP_POLICIES: readonly Policy[] = [
  ...policiesWithoutTarget(ACTIONS.alterCluster, [
    createBackup,
    listStoredBackups,
    verifyBackup,
    deleteBackup,
    planStoreTakeover,
    takeOverStore,
    checkStore,
  ]),
  policy(listBackups, ACTIONS.describeCluster, async ({ check, permissions, serve }) => {
    throwIfDenied(check())
    const { body } = await serve()
    const backups = permissions.may('alter', 'cluster') ? body.backups : body.backups.map(withoutNames)
    return { body: { ...body, backups } }
  }),
]

/** Hides the parts of a backup's state that may name a topic: its problem, its omissions and its damage. */
function withoutNames({ progress, manifest, damage, ...backup }: BackupState): BackupState {
  const hidden = { partitions: [], hasMore: true }
  return {
    ...backup,
    progress: { ...progress, problem: progress.problem && HIDDEN_PROBLEM },
    manifest: manifest?.omissions ? { ...manifest, omissions: hidden } : manifest,
    ...(damage && { damage: { ...damage, ...hidden, problem: HIDDEN_PROBLEM } }),
  }
}
