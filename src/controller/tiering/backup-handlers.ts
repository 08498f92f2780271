import { decideBackupChange } from '../../metadata/tiering/decide-backup.ts'
import type { Router } from '../../net/router.ts'
import { changeBackup } from '../../protocol/tiering/backup-peer-apis.ts'
import type { TieringHandlerOptions } from './command-runner.ts'

export function addBackupHandlers(
  router: Pick<Router, 'handle'>,
  { controller }: TieringHandlerOptions,
): void {
  router.handle(changeBackup, async ({ body }) => ({
    body: await controller().run((context) => decideBackupChange(context, body)),
  }))
}
