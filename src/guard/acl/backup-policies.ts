// A backup has every topic and every credential, and a URL makes a broker use its own access to a store. So all but the list of
// the cluster's backups needs `alter` on the cluster, with which a user could grant itself any other permission.
import {
  createBackup,
  deleteBackup,
  listBackups,
  listStoredBackups,
  verifyBackup,
} from '../../protocol/tiering/backup-apis.ts'
import { planStoreTakeover, takeOverStore } from '../../protocol/tiering/store-ownership.ts'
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
  ]),
  policy(listBackups, ACTIONS.describeCluster, async ({ check, permissions, serve }) => {
    throwIfDenied(check())
    const { body } = await serve()
    // A problem may name a topic.
    const backups = body.backups.map((backup) =>
      backup.progress.problem === null || permissions.may('alter', 'cluster')
        ? backup
        : { ...backup, progress: { ...backup.progress, problem: HIDDEN_PROBLEM } },
    )
    return { body: { ...body, backups } }
  }),
]
