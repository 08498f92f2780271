// Schedules the background check that looks for missing or corrupt objects in the store, and limits its rate. A pass is one check of all
// objects. One broker is on duty for it, the active broker with the lowest id. The metadata says when a pass is due, so another broker can
// take over at any point.
//
// In the context, `probe` knows whether this broker can rely on the store, and `damage` records findings and requests in the metadata.
import type { TaskRun } from '../../../base/async/task-monitor.ts'
import { NEVER, type TaskLoop } from '../../../base/async/task-scope.ts'
import { type Backoff, backoffDelayMs } from '../../../base/backoff.ts'
import { isChoreBroker } from '../../../core/metadata/cluster-image.ts'
import { msUntilCheck } from '../../../core/object-storage/schedules.ts'
import { UploadPacer } from '../../../core/object-storage/tiering.ts'
import { checkStore } from '../../../formats/protocol/object-storage/damage-apis.ts'
import { withReadsThrough } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import { ACTIONS } from '../../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../../security/acl/native-policy.ts'
import { type BackupContext, readyStore } from '../backup/backup-context.ts'
import { CheckPass } from './check-pass.ts'

const PASS_BACKOFF: Backoff = { baseMs: 1_000, maxMs: 60_000 }
const STEP_BACKOFF: Backoff = { baseMs: 100, maxMs: 2_000 }
/** An object that the store keeps refusing, such as an archived one, must not hold up the others. */
const STEP_ATTEMPTS = 4
/** How soon the checker notices that the wall clock has jumped. */
const POLL_MAX_MS = 3_600_000

export class StoreChecker {
  /** Totals since the broker started. */
  readonly counters = { checkedObjects: 0, readBytes: 0 }
  readonly #context: BackupContext
  readonly #loop: TaskLoop
  readonly #startedAtMs: number
  readonly #requests = new UploadPacer()
  readonly #bytes = new UploadPacer()
  #inputs = ''

  constructor(context: BackupContext) {
    this.#context = context
    this.#startedAtMs = context.environment.clock.monotonicMs()
    this.#loop = context.tasks.whenWoken(
      { name: 'object-check', onError: { retry: VltavaError, backoff: PASS_BACKOFF } },
      (run) => this.#runIfDue(run),
    )
  }

  /**
   * Reschedules the check if the duty, the interval or an operator's request has changed. Call it after the image's settings are applied.
   */
  onImage(): void {
    const { settings, image } = this.#context
    const inputs = this.#isOnDuty
      ? `${settings.remote.checkIntervalMs} ${image().storeCheck.requestedAt}`
      : ''
    if (inputs === this.#inputs) return
    this.#inputs = inputs
    this.#loop.runNow()
  }

  addHandlers(router: AuthorizingRouter): void {
    const { probe, damage, freshImage } = this.#context
    router.handle(checkStore, perRequest(ACTIONS.alterCluster), async ({ body }) => {
      await probe.requireReady()
      if (body.start) await damage.report({ type: 'check-requested' })
      return { body: { check: (await freshImage()).storeCheck } }
    })
  }

  get #isOnDuty(): boolean {
    const { stores, tasks, image, nodeId } = this.#context
    return stores.own !== null && !tasks.isStopped && isChoreBroker(image(), nodeId)
  }

  get #msUntilDue(): number {
    const { environment, settings, image } = this.#context
    const { clock } = environment
    const now = { wallMs: clock.wallMs(), uptimeMs: clock.monotonicMs() - this.#startedAtMs }
    return msUntilCheck(image().storeCheck, settings.remote.checkIntervalMs, now)
  }

  /** Runs a pass if one is due. Resolves to the delay before the next call. */
  async #runIfDue(run: TaskRun): Promise<number> {
    const context = this.#context
    const waitMs = this.#isOnDuty ? this.#msUntilDue : NEVER
    if (waitMs > 0) {
      run.skip()
      return waitMs === NEVER ? NEVER : Math.min(waitMs, POLL_MAX_MS)
    }
    const store = withReadsThrough(await readyStore(context), (request, sizeBytes) =>
      this.#retry(() => this.#pace(sizeBytes).then(request)),
    )
    const image = await context.freshImage()
    // The broker may have been replaying old metadata.
    if (this.#msUntilDue > 0) return 0
    const { objectCount, damagedCount, problem } = await new CheckPass(context, {
      store,
      image,
      retry: (step) => this.#retry(step),
      onChecked: () => this.counters.checkedObjects++,
    }).run()
    context.environment.log.info('remote-objects-checked', { objectCount, damagedCount, problem })
    if (problem !== null) run.recordFailure(new VltavaError('REMOTE_STORAGE_UNAVAILABLE', problem))
    return STEP_BACKOFF.baseMs
  }

  async #pace(sizeBytes: number): Promise<void> {
    const { environment, settings, tasks } = this.#context
    const nowMs = environment.clock.monotonicMs()
    this.counters.readBytes += sizeBytes
    const waitMs = Math.max(
      this.#requests.reserve(1, settings.remote.checkRequestsPerSecond, nowMs),
      this.#bytes.reserve(sizeBytes, settings.remote.checkBytesPerSecond, nowMs),
    )
    if (waitMs > 0) await tasks.sleep(waitMs)
  }

  /**
   * Retries a step up to STEP_ATTEMPTS times. Failures during an outage of the whole store do not count, so that a long pass survives it.
   */
  async #retry<T>(step: () => Promise<T>): Promise<T> {
    const { tasks, probe } = this.#context
    for (let failures = 0; ; ) {
      if (!this.#isOnDuty) throw new VltavaError('ABORTED', 'This broker no longer checks the store.')
      try {
        return await step()
      } catch (error) {
        if (!(error instanceof VltavaError) || (!probe.hasFailed && ++failures === STEP_ATTEMPTS)) throw error
      }
      await tasks.sleep(
        probe.hasFailed ? STEP_BACKOFF.maxMs : backoffDelayMs(STEP_BACKOFF, Math.max(1, failures)),
      )
    }
  }
}
