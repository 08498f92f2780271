import { decideBackupChange } from '../../core/metadata/object-storage/decide-backup.ts'
import { changeBackup } from '../../formats/protocol/object-storage/backup-peer-apis.ts'
import type { Router } from '../../io/net/router.ts'
import type { TieringHandlerOptions } from './command-runner.ts'

export function addBackupHandlers(
  router: Pick<Router, 'handle'>,
  { controller }: TieringHandlerOptions,
): void {
  router.handle(changeBackup, async ({ body }) => ({
    body: await controller().run((context) => decideBackupChange(context, body)),
  }))
}
