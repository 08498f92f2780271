// A new leader loads a share partition at its first fetch. In a queue without workers, pending dead letters would then wait until
// retention has deleted their records. Only the coordinator knows of them, so it asks the leaders to load those partitions.
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { ShareGroupView } from '../../groups/share/share-views.ts'
import { resumeDeadLetters } from '../../protocol/queues/share-peer-apis.ts'
import type { LeaderQueryOptions } from '../requests/lag-meter.ts'

const INTERVAL_MS = 10_000

export class DeadLetterReminder {
  readonly #options: LeaderQueryOptions
  readonly #groups: () => Iterable<ShareGroupView>
  readonly #timer: WakeTimer
  #isStopped = false

  constructor(options: LeaderQueryOptions, groups: () => Iterable<ShareGroupView>) {
    this.#options = options
    this.#groups = groups
    this.#timer = new WakeTimer(options.environment.clock, () => this.#remind())
  }

  /** May be called again. */
  start(): void {
    if (!this.#isStopped) this.#timer.arm(this.#options.environment.clock.monotonicMs() + INTERVAL_MS)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer.cancel()
  }

  #remind(): void {
    const { peers } = this.#options
    for (const { groupId, topics } of this.#groups())
      for (const { topicId, partitions } of topics)
        for (const { partition, summary } of partitions) {
          if (summary === null || summary.archivingCount === 0) continue
          // A reminder that is lost is repeated with the next ones.
          peers.notifyLeader({ topicId, partition }, resumeDeadLetters, { groupId, topicId, partition })
        }
    this.start()
  }
}
