// Wires the parts of one GroupConsumer, starts them at its first use, and ends them in order.
import type { Timer } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { closedError } from '../common/options.ts'
import { Changes } from './changes.ts'
import { Committer } from './committer.ts'
import type { ConsumerParts, Trouble } from './consumer-parts.ts'
import { type GroupConsumerHealth, groupHealth } from './group-health.ts'
import type { ReadingParts } from './handler-pool.ts'
import { type GroupParts, Handover, type HandoverParts, handoverMaxMs } from './handover.ts'
import { Holdings } from './holdings.ts'
import { isFenced, Membership } from './membership.ts'
import { StoredPositions } from './stored-positions.ts'
import { TopicWatch } from './topic-watch.ts'

export class ConsumerLife {
  readonly parts: HandoverParts & ReadingParts
  readonly handover: Handover
  readonly #onClosed: () => void
  #isStarted = false
  #hasJoined = false
  #isReading = false
  #unreadSinceMs = 0
  #stallTimer: Timer | null = null
  #fatal: VltavaError | null = null
  #closing: Promise<void> | null = null
  #hasClosed = false

  constructor(
    context: ClientContext,
    { options, session }: Pick<ConsumerParts, 'options' | 'session'>,
    onClosed: () => void,
  ) {
    const changes = new Changes(context.environment.clock)
    const shared: ConsumerParts = { context, options, session, changes, fail: (error) => this.#fail(error) }
    const holdings = new Holdings(shared, () => this.parts.group?.committer.progressed())
    const watch = new TopicWatch(shared, () => {
      if (options.group === null && watch.isComplete) this.handover.assign(watch.partitions())
    })
    const group =
      options.group === null ? null : this.#groupParts({ ...shared, holdings, watch }, options.group)
    this.parts = { ...shared, holdings, watch, group, hasEnded: () => this.#hasEnded() }
    this.handover = new Handover(this.parts)
    this.#onClosed = onClosed
  }

  get isClosing(): boolean {
    return this.#closing !== null
  }

  /** Handlers and callbacks may use the consumer while it closes. @throws VltavaError once it has closed. */
  checkUsable(): void {
    if (this.#hasClosed) throw this.#fatal ?? closedError('consumer')
  }

  /** @throws VltavaError INVALID_ARGUMENT while a loop or `run` reads. */
  beginReading(): void {
    if (this.#isReading) {
      const detail =
        'The consumer is being read already; leave that loop or run first, or make another consumer.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#isReading = true
    this.#start()
  }

  endReading(): void {
    this.#isReading = false
    this.#unreadSinceMs = this.#nowMs()
  }

  /** Waits for the assignment, and until each held partition knows its position. @throws VltavaError */
  async located(): Promise<void> {
    const { context, options, changes, holdings, watch } = this.parts
    this.#start()
    const isLocated = (): boolean => {
      if (this.#hasEnded()) throw closedError('consumer')
      const unknown = holdings.feeds.all().find(({ processed }) => processed === null)
      if (unknown !== undefined && unknown.state.failure !== null) throw unknown.state.failure.error
      // A handover may be waiting for the handler or the callback that asks.
      const isAssigned = this.handover.isSettled || this.handover.isCalling || holdings.inHand.size > 0
      return isAssigned && watch.isComplete && unknown === undefined
    }
    if (await changes.until(isLocated, options.requestTimeoutMs)) return
    const detail = `The partitions and their positions were not found within ${options.requestTimeoutMs} ms.`
    throw (
      this.health().lastError ??
      context.metadata.lastFailure ??
      new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    )
  }

  /** Also waits until the group has a start in every topic, which a partition on its way to a member may lack. */
  async ready(): Promise<void> {
    const { context, options, group, watch } = this.parts
    const deadlineMs = context.calls.deadlineMs(options.requestTimeoutMs)
    for (let failures = 1; ; failures++) {
      await this.located()
      if (this.isClosing) throw this.#fatal ?? closedError('consumer')
      if (group === null || options.from === 'beginning') return
      try {
        await group.positions.of(watch.partitions())
        return
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (!(error.retriable || isFenced(error)) || this.#nowMs() >= deadlineMs) throw error
        await group.membership.coordinator.pause(failures)
      }
    }
  }

  health(): GroupConsumerHealth {
    const { group } = this.parts
    const troubles = [
      group?.membership.trouble ?? null,
      group?.committer.trouble ?? null,
      this.handover.trouble,
    ]
    const [trouble = null] = troubles
      .filter((one): one is Trouble => one !== null)
      .toSorted((a, b) => a.sinceMs - b.sinceMs)
    const unreadSinceMs = this.#isReading ? null : this.#unreadSinceMs
    return groupHealth(this.parts, { isOpen: !this.isClosing, fatal: this.#fatal, trouble, unreadSinceMs })
  }

  /** Never rejects. */
  close(): Promise<void> {
    this.beginClosing()
    return this.#closing!
  }

  beginClosing(): void {
    this.#closing ??= this.#close()
  }

  #groupParts(parts: Omit<HandoverParts, 'group'>, groupId: string): GroupParts {
    const { options, holdings, watch } = parts
    const membership = new Membership(parts, groupId, {
      rebalanceTimeoutMs: handoverMaxMs(options.revokeTimeoutMs),
      owned: () => this.handover.owned(),
      onAssignment: (partitions, missingTopics) => {
        this.#hasJoined = true
        watch.doubt(missingTopics)
        this.handover.assign(partitions)
      },
      onLost: () => this.handover.lose(),
    })
    const positions = new StoredPositions(parts, membership, watch)
    return { membership, positions, committer: new Committer(parts, membership, holdings.feeds) }
  }

  #start(): void {
    if (this.#isStarted || this.isClosing) return
    this.#isStarted = true
    this.#unreadSinceMs = this.#nowMs()
    this.#watchStalls()
    this.parts.group?.membership.start()
    this.parts.watch.start()
  }

  #watchStalls(): void {
    const { context, options } = this.parts
    const { clock, log } = context.environment
    this.#stallTimer = clock.setTimer(options.problemAfterMs, () => {
      this.#watchStalls()
      const { stalled } = this.health()
      if (stalled === null) return
      const { reason, detail, record } = stalled
      log.warn('consumer-stalled', { group: options.group, ...record, reason, detail })
      options.onStalled?.(stalled)
    })
  }

  /** A loop ends only after the last commit, so the program may exit behind it. */
  #hasEnded(): boolean {
    if (this.#hasClosed && this.#fatal !== null) throw this.#fatal
    if (this.isClosing) return this.#hasClosed
    const { options, watch, group } = this.parts
    if (watch.missing !== null && !options.waitForTopics) throw watch.missing
    // A member waits out any outage. One that never got in is more likely set up wrongly.
    const trouble = this.#hasJoined ? null : (group?.membership.trouble ?? null)
    if (trouble !== null && this.#nowMs() - trouble.sinceMs >= options.requestTimeoutMs) throw trouble.error
    return false
  }

  #fail(thrown: unknown): void {
    this.#fatal ??= toVltavaError(thrown)
    this.beginClosing()
  }

  async #close(): Promise<void> {
    const { changes, holdings, watch, group } = this.parts
    this.#stallTimer?.cancel()
    await this.handover.close()
    holdings.close()
    watch.close()
    group?.committer.close()
    await group?.membership.leave()
    this.#hasClosed = true
    changes.notify()
    this.#onClosed()
  }

  #nowMs(): number {
    return this.parts.context.environment.clock.monotonicMs()
  }
}
