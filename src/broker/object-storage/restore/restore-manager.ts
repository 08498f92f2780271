// A broker's entry point for restores: the request handlers, and the runner that does the work.
import { settledWithin } from '../../../base/async/settled-within.ts'
import type { AuthorizingRouter } from '../../../guard/acl/native-authorization.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import { minIsrOf } from '../../../metadata/eligible-replicas.ts'
import { restoringPartitions } from '../../../metadata/tiering/decide-restore.ts'
import {
  isRestoreRunning,
  RESTORE_MESSAGE_MAX_CHARACTERS,
  type RestoreState,
} from '../../../model/tiering/restore-state.ts'
import type { ResponseOf } from '../../../protocol/api.ts'
import {
  cancelRestore,
  checkRestoreSource,
  listRestores,
  type RestoreReport,
  reportRestores,
  startRestore,
} from '../../../protocol/tiering/restore-apis.ts'
import { PolledCalls } from '../backup/polled-calls.ts'
import {
  activeBrokerIds,
  catalogAt,
  commitRestoreChange,
  type RestoreContext,
  removePins,
} from './restore-context.ts'
import { labelOf, RestoreRunner } from './restore-runner.ts'
import { beginRestore } from './restore-start.ts'

/** Each has the metadata of a backup in memory. */
const CONCURRENT_STARTS_MAX = 4
/** How long a response waits for a broker or a store that it can do without. */
const OPTIONAL_WAIT_MS = 1_000

type BrokerReports = ResponseOf<typeof reportRestores>['restores']

export class RestoreManager {
  readonly #context: RestoreContext
  readonly #runner: RestoreRunner

  constructor(context: RestoreContext) {
    this.#context = context
    this.#runner = new RestoreRunner(context)
  }

  onImage(): void {
    this.#runner.onImage()
  }

  addHandlers(router: AuthorizingRouter): void {
    const context = this.#context
    const starts = new PolledCalls<string>(context, 'restore-start', CONCURRENT_STARTS_MAX)
    router.handle(startRestore, async ({ body }, permissions) => ({
      body: { result: await starts.poll(body, () => beginRestore(context, body, permissions)) },
    }))
    router.handle(listRestores, async () => ({ body: await this.#list() }))
    router.handle(cancelRestore, async ({ body }) => ({ body: await this.#cancel(body.restoreId) }))
    router.handle(checkRestoreSource, async ({ body }) => {
      await catalogAt(context, body.url).readManifest(body)
      return { body: { hasStore: context.stores.own !== null } }
    })
    router.handle(reportRestores, () => ({ body: { restores: this.localProgress } }))
  }

  /** This broker's part in each running restore. */
  get localProgress(): BrokerReports {
    return [...this.#context.image().restores.values()].filter(isRestoreRunning).map(({ restoreId }) => {
      const { finishedBytes, problem } = this.#runner.progress(restoreId)
      return { restoreId, finishedBytes, problem: problem?.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS) ?? null }
    })
  }

  async #list(): Promise<ResponseOf<typeof listRestores>> {
    const { freshImage, peers, environment } = this.#context
    const image = await freshImage()
    const restores = [...image.restores.values()]
    const reports: BrokerReports[] = []
    const requests = (restores.some(isRestoreRunning) ? activeBrokerIds(image) : []).map(
      async (brokerId, i) => {
        const { body } = await peers.toBroker(brokerId, reportRestores, {}, { timeoutMs: OPTIONAL_WAIT_MS })
        reports[i] = body.restores
      },
    )
    await settledWithin(environment.clock, requests, OPTIONAL_WAIT_MS)
    return {
      restores: restores.map((restore) => describe(image, restore, reports.flat())),
      metadataOffset: image.metadataOffset,
    }
  }

  /** The pin is optional here, because a store that is gone for good is one reason to cancel. */
  async #cancel(restoreId: string): Promise<ResponseOf<typeof cancelRestore>> {
    const context = this.#context
    await commitRestoreChange(context, restoreId, { type: 'cancel' })
    const restore = context.image().restores.get(restoreId)
    if (restore === undefined) return { isPinned: true }
    let isPinned = true
    const removal = removePins(context, restore).then((isRemoved) => {
      isPinned = !isRemoved
    })
    await settledWithin(context.environment.clock, [removal], OPTIONAL_WAIT_MS)
    return { isPinned }
  }
}

function describe(image: ClusterImage, restore: RestoreState, all: BrokerReports): RestoreReport {
  const { restoreId, status, sizeBytes } = restore
  if (!isRestoreRunning(restore))
    return {
      restore,
      downloadingPartitionCount: 0,
      finishedBytes: status === 'complete' ? sizeBytes : 0,
      problem: null,
    }
  const reports = all.filter((report) => report.restoreId === restoreId)
  const unfinished = restoringPartitions(image, restoreId)
  const remainingBytes =
    unfinished.reduce((sum, { remoteLog }) => sum + remoteLog.range.sizeBytes, 0) -
    reports.reduce((sum, { finishedBytes }) => sum + finishedBytes, 0)
  const blocked = unfinished.find(
    ({ topic, partition, source }) =>
      partition.leader === null || (source.download && partition.isr.length < minIsrOf(topic, partition)),
  )
  const outage =
    blocked && `${labelOf(blocked)} has too few in-sync replicas. \`vltava cluster health\` shows why.`
  return {
    restore,
    downloadingPartitionCount: unfinished.filter(({ source }) => source.download).length,
    finishedBytes: status === 'creating' ? 0 : Math.max(0, sizeBytes - Math.max(0, remainingBytes)),
    problem: reports.find(({ problem }) => problem !== null)?.problem ?? outage ?? null,
  }
}
