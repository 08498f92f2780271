// Sends the commits of all partitions to the controller, with one request in flight at a time.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { RemoteLogCommit } from '../../model/tiering/remote-log-commit.ts'
import { REMOTE_LOG_COMMITS_MAX } from '../../model/tiering/upload-limits.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { wireError } from '../../protocol/error-schema.ts'
import { commitRemoteLog } from '../../protocol/tiering/commit-remote-log.ts'
import type { RemoteContext } from './remote-context.ts'

export type CommitterOptions = Pick<RemoteContext, 'environment' | 'controllerChannel' | 'whenApplied'>

type CommitResult = ResponseOf<typeof commitRemoteLog>['partitions'][number]

const TIMEOUT_MS = 5_000

export class RemoteLogCommitter {
  readonly #options: CommitterOptions
  /** At most two for each partition: one of its uploads or retention, and one of DeleteRecords. */
  readonly #queued: { readonly commit: RemoteLogCommit; readonly result: Deferred<CommitResult> }[] = []
  #isSending = false

  constructor(options: CommitterOptions) {
    this.#options = options
  }

  /** Resolves to the controller's decision, which this broker has then usually applied. Rejects if the outcome is unknown. */
  commit(commit: RemoteLogCommit): Promise<CommitResult> {
    const result = deferred<CommitResult>()
    this.#queued.push({ commit, result })
    if (!this.#isSending)
      this.#sendQueued().catch((error: unknown) =>
        this.#options.environment.process.fail('the commits of remote logs stopped', error),
      )
    return result.promise
  }

  async #sendQueued(): Promise<void> {
    const { controllerChannel, whenApplied } = this.#options
    this.#isSending = true
    while (this.#queued.length > 0) {
      const sent = this.#queued.splice(0, REMOTE_LOG_COMMITS_MAX)
      try {
        const request = { partitions: sent.map(({ commit }) => commit) }
        const response = await controllerChannel.request(commitRemoteLog, request, { timeoutMs: TIMEOUT_MS })
        await whenApplied(response.metadataOffset, TIMEOUT_MS)
        for (const [i, { result }] of sent.entries())
          result.resolve(response.partitions[i] ?? { error: wireError('UNKNOWN_SERVER_ERROR'), version: 0 })
      } catch (error) {
        for (const { result } of sent) result.reject(error)
      }
    }
    this.#isSending = false
  }
}
