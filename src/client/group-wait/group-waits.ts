// All of a client's calls of `topic.waitForGroup()`, which waits until a consumer group has committed past given records (ADR 76). The
// calls for the same group and topic share one `OffsetWatch` and its requests, so any number of them leaves the connections free for other
// calls.

import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Timer } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Admin } from '../admin/admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { CallAbort } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { OffsetWatch, type Waiter, type WatchedGroup } from './offset-watch.ts'
import { SharedLookups } from './shared-lookups.ts'
import { type GroupFinding, timeoutError } from './timeout-cause.ts'
import type { WaitArguments } from './wait-arguments.ts'
import { TargetFinder } from './wait-targets.ts'

/** The most calls in progress at once. Each takes about 2 KB. */
const WAITS_MAX = 50_000
/** Pairs of group and topic that are awaited at once. Their polls take at most half of a connection's requests in flight. */
export const WATCHES_MAX = 256
/** How long a call that has timed out may take to find the cause. */
const DIAGNOSIS_MAX_MS = 500
/**
 * The pause before a group is described to explain a timeout. Waits for a stalled group time out in large numbers, and the pause lets them
 * share one description.
 */
const DIAGNOSIS_DELAY_MS = 50

interface Wait extends Waiter {
  readonly args: WaitArguments
  readonly outcome: Deferred<void>
  timer: Timer
  watch: OffsetWatch | null
  lookupError: VltavaError | null
}

export class GroupWaits {
  readonly #context: ClientContext
  readonly #targetFinder: TargetFinder
  readonly #descriptions: SharedLookups<GroupFinding>
  readonly #waits = new Set<Wait>()
  /** Idle watches stay until their place is needed, because they know their coordinator. */
  readonly #watches = new Map<string, OffsetWatch>()
  #isClosed = false

  constructor(context: ClientContext, admin: Admin) {
    this.#context = context
    this.#targetFinder = new TargetFinder(context)
    this.#descriptions = new SharedLookups(async (group) => {
      await context.backoffSleeper.sleep(DIAGNOSIS_DELAY_MS)
      return await admin.groups.describe(group)
    })
    context.metadata.onNotification((change) => {
      for (const { coordinator } of this.#watches.values()) coordinator.applyMetadataChange(change)
    })
  }

  async wait(args: WaitArguments): Promise<void> {
    const { abortListeners, environment } = this.#context
    const abort = new CallAbort(abortListeners, args.signal, 'waitForGroup')
    abort.throwIfAborted()
    if (this.#isClosed) throw closedError('client')
    requireOwnRequest(this.#context)
    if (this.#waits.size >= WAITS_MAX) throw overLimitError(`has ${WAITS_MAX} waits in progress`)
    const wait: Wait = {
      args,
      targets: args.targets ?? [],
      isForEnd: args.targets === null,
      outcome: deferred(),
      timer: environment.clock.setTimer(args.timeoutMs, () => this.#timeOut(wait)),
      watch: null,
      lookupError: null,
      settle: (error) => {
        if (!this.#forget(wait)) return
        if (error === null) wait.outcome.resolve()
        else wait.outcome.reject(error)
      },
    }
    this.#waits.add(wait)
    this.#start(wait).catch((thrown: unknown) => wait.settle(toVltavaError(thrown)))
    await abort.step(
      () => wait.outcome.promise,
      () => this.#forget(wait),
    )
  }

  close(): void {
    this.#isClosed = true
    for (const wait of this.#waits) wait.settle(closedError('client'))
  }

  async #start(wait: Wait): Promise<void> {
    const { group, topic } = wait.args
    const { topicId, targets } = await this.#targetFinder.find(wait.args, (error) => {
      wait.lookupError = error
      return this.#waits.has(wait)
    })
    if (!this.#waits.has(wait)) return
    wait.targets = targets
    wait.watch = this.#watchFor({ group, topic, topicId })
    wait.watch.add(wait)
  }

  /** Returns false if the wait had already ended. */
  #forget(wait: Wait): boolean {
    wait.timer.cancel()
    wait.watch?.remove(wait)
    return this.#waits.delete(wait)
  }

  #watchFor(watched: WatchedGroup): OffsetWatch {
    const key = `${watched.topicId}/${watched.group}`
    const existing = this.#watches.get(key)
    if (existing !== undefined) return existing
    if (this.#watches.size >= WATCHES_MAX) {
      const idle = [...this.#watches].find(([, { isIdle }]) => isIdle)
      if (idle === undefined) throw overLimitError(`waits for ${WATCHES_MAX} pairs of group and topic`)
      this.#watches.delete(idle[0])
    }
    const watch = new OffsetWatch(this.#context, watched)
    this.#watches.set(key, watch)
    return watch
  }

  /** The wait stays in its watch during the diagnosis, so a commit in that time still resolves it. */
  #timeOut(wait: Wait): void {
    const { args, watch } = wait
    const fail = (finding: GroupFinding): void => wait.settle(timeoutError(args, wait.targets, finding))
    if (watch === null) fail(wait.lookupError)
    else if (watch.lastError !== null) fail(watch.lastError)
    else {
      wait.timer = this.#context.environment.clock.setTimer(DIAGNOSIS_MAX_MS, () => fail(null))
      this.#descriptions.get(args.group).then(fail, (thrown: unknown) => fail(toVltavaError(thrown)))
    }
  }
}

function overLimitError(state: string): VltavaError {
  const detail = `waitForGroup: this client ${state}, the most allowed. Try again later, or use shorter timeouts.`
  return new VltavaError('SERVER_BUSY', detail)
}
