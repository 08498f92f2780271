import { describe, expect, it } from 'vitest'
import { listBackupsPolicy } from '../../../src/broker/object-storage/backup/backup-handlers.ts'
import type { Permissions } from '../../../src/security/acl/permissions.ts'

describe('the policy of list-backups', () => {
  it.each([true, false])(
    'a problem names a topic, alter on the cluster is %s -> shown only with it',
    async (mayAlter) => {
      const response = await listBackupsPolicy.authorize({
        body: { backupId: null },
        payload: new Uint8Array(0),
        check: () => null,
        permissions: { may: () => mayAlter } as unknown as Permissions,
        serve: () =>
          ({
            body: {
              backups: [
                {
                  progress: { problem: 'Partition 0 of salaries has no leader.' },
                  manifest: { omissions: { partitions: [{ topic: 'salaries' }] } },
                  damage: { partitions: [{ topic: 'salaries' }] },
                },
              ],
            },
          }) as never,
      })
      expect(JSON.stringify(response).includes('salaries')).toBe(mayAlter)
    },
  )
})
