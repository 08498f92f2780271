import { decideDamageReport } from '../../core/metadata/object-storage/decide-damage.ts'
import { decideRemoteLogCommits } from '../../core/metadata/object-storage/decide-remote-log.ts'
import { wireErrorOrNone } from '../../formats/protocol/error-schema.ts'
import { commitRemoteLog } from '../../formats/protocol/object-storage/commit-remote-log.ts'
import { reportDamage } from '../../formats/protocol/object-storage/damage-apis.ts'
import type { Router } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TieringHandlerOptions } from './command-runner.ts'

export function addRemoteLogHandlers(
  router: Pick<Router, 'handle'>,
  { controller }: TieringHandlerOptions,
): void {
  router.handle(commitRemoteLog, async ({ body, connection: { identity } }) => {
    if (identity === null) throw new VltavaError('CLUSTER_AUTHORIZATION_FAILED')
    const { metadataOffset, partitions } = await controller().run((context) =>
      decideRemoteLogCommits(context, { ...body, brokerId: identity.nodeId }),
    )
    const results = partitions.map(({ error, version }) => ({ error: wireErrorOrNone(error), version }))
    return { body: { metadataOffset, partitions: results } }
  })
  router.handle(reportDamage, async ({ body }) => ({
    body: await controller().run((context) => decideDamageReport(context, body.report)),
  }))
}
