import type { CoordinatorContext } from '../../../src/core/groups/context.ts'
import type { ShareGroupView } from '../../../src/core/groups/group-views.ts'
import type { LoadedShareState, ShareGroup } from '../../../src/core/groups/share-group.ts'
import type { ShareStateWrite } from '../../../src/core/groups/share-states.ts'
import type { ShareCaller } from '../../../src/core/groups/share-topics.ts'
import {
  checkGroupConfigValue,
  type GroupConfigBounds,
  queueConfigOf,
} from '../../../src/core/metadata/settings/group-configs.ts'
import type { ComponentSettings } from '../../../src/core/metadata/settings/node-settings.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  NO_QUEUE_OPTIONS,
  type QueueOptions,
  type QueuePolicy,
  type QueueProtocol,
  type QueueStart,
  type ResettableOption,
} from '../../../src/model/queues/queue-policy.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'
import { TestGroup } from './test-group.ts'

const NODE_SETTINGS = { shareDeliveryCountLimit: 5, shareLockDurationMs: 30_000, shareLocksMax: 2_000 }

/** The group "g" as a share group. The topic "t" has four partitions. */
export class TestShareGroup extends TestGroup {
  readonly configs = new Map<string, string>()
  /** The dead-letter topics that the caller may not write to. */
  readonly forbidden = new Set<string>()
  #stateEpoch = 0

  configure(configs: Readonly<Record<string, string>>): this {
    for (const [name, value] of Object.entries(configs))
      this.configs.set(name, checkGroupConfigValue(name, value, {} as GroupConfigBounds))
    return this
  }

  /** A Kafka member's heartbeat. @returns its epoch, and its partitions unless they are unchanged */
  shareBeat(
    memberId: string,
    memberEpoch: number,
    topics: readonly string[] | null = memberEpoch === 0 ? ['t'] : null,
  ): readonly [number, readonly number[] | null] {
    const request = { memberId, memberEpoch, topics, rack: null, clientId: 'c', host: 'h' }
    const result = this.#apply((share, ctx) => share.heartbeat(request, this.#caller('kafka'), ctx))
    return [result.memberEpoch, result.assignment?.flatMap(({ partitions }) => partitions) ?? null]
  }

  /** A native member's heartbeat. */
  work(
    memberId: string,
    options: Partial<QueueOptions> | null = {},
    {
      topics = ['t'],
      from = null,
      leftOut,
    }: { topics?: readonly string[]; from?: QueueStart | null; leftOut?: readonly ResettableOption[] } = {},
  ): void {
    const request = {
      memberId,
      clientId: 'c',
      host: 'h',
      topics: topics.map((topic) => ({ topic, from })),
      options: options && { ...NO_QUEUE_OPTIONS, ...options },
      leftOut,
    }
    this.#apply((share, ctx) => share.queueHeartbeat(request, this.#caller('native'), ctx))
  }

  override leave(memberId: string): void {
    this.run((ctx) => this.share.members.leave(memberId, ctx))
  }

  override disconnect(memberId: string): void {
    this.run((ctx) => this.share.members.onDisconnect(memberId, ctx))
  }

  override pass(ms: number): readonly string[] {
    this.nowMs += ms
    return this.run((ctx) => {
      this.share.members.expire(ctx)
      return ctx.removed.map(({ memberId }) => memberId)
    })
  }

  load({ topic = 't', partition = 0, leaderEpoch = 0, sequence = 0 } = {}): LoadedShareState {
    const request = { topicId: this.catalog.byName(topic)!.topicId, partition, leaderEpoch, sequence }
    return this.run((ctx) => this.share.load(request, this.#caller('native'), ctx))
  }

  /** Writes to partition 0 of "t". */
  write(stateEpoch: number, sequence: number, startOffset: number | null, snapshotBytes = 3): QueuePolicy {
    const snapshot = new Uint8Array(snapshotBytes).fill(7)
    const state = startOffset === null ? null : { ...shareStateAt(startOffset), snapshot }
    const request = { topicId: this.catalog.byName('t')!.topicId, partition: 0, stateEpoch, sequence, state }
    return this.writeState(request)
  }

  writeState(request: ShareStateWrite): QueuePolicy {
    return this.run((ctx) => this.share.write(request, this.#caller('native').config, ctx)).policy
  }

  reset(offsets: Readonly<Record<number, number>>, topic = 't'): void {
    const { topicId } = this.catalog.byName(topic)!
    const resets = Object.entries(offsets).map(([i, startOffset]) => ({
      topicId,
      partition: Number(i),
      startOffset,
    }))
    this.#apply((share, ctx) => share.reset(resets, this.#caller('native'), ctx))
  }

  topicsChanged(): void {
    this.run((ctx) => this.group.topicsChanged(ctx))
  }

  get share(): ShareGroup {
    return this.group.requireShare()
  }

  get view(): ShareGroupView {
    return this.share.view(this.#caller('native').config, this.catalog)
  }

  get policy(): QueuePolicy {
    return this.view.topics.find(({ topic }) => topic === 't')!.policy
  }

  /** Of the partitions of the first topic. */
  get startOffsets(): readonly (number | null)[] {
    return this.view.topics[0]!.partitions.map(({ summary }) => summary?.startOffset ?? null)
  }

  #apply<T>(operation: (share: ShareGroup, ctx: CoordinatorContext) => T): T {
    return this.run((ctx) =>
      this.group.applyToShareGroup('INCONSISTENT_GROUP_PROTOCOL', ctx, (share) => operation(share, ctx)),
    )
  }

  #caller(protocol: QueueProtocol): ShareCaller & { readonly newStateEpoch: () => number } {
    return {
      protocol,
      config: queueConfigOf(NODE_SETTINGS as ComponentSettings<'groups'>, this.configs),
      newStateEpoch: () => ++this.#stateEpoch,
      authorizeDeadLetters: (_topic, target) => {
        if (this.forbidden.has(target)) throw new VltavaError('TOPIC_AUTHORIZATION_FAILED')
      },
    }
  }
}
