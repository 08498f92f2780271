// A broker's own configuration can set topic defaults, such as log.retention.ms, but all replicas of a topic need the same value. So each
// broker reports these static defaults in its heartbeats, and the active controller writes those on which all agree to the metadata.
import {
  decideStaticTopicDefaults,
  type StaticDefaultsReport,
} from '../core/metadata/decisions/decide-configs.ts'
import type { RequestOf } from '../formats/protocol/api.ts'
import type { brokerHeartbeat } from '../formats/protocol/peer/broker-lifecycle.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset, NodeId } from '../model/ids.ts'
import type { QuorumContext } from './controller.ts'

export class StaticDefaultsAdopter {
  readonly #context: QuorumContext
  readonly #reports = new Map<NodeId, StaticDefaultsReport>()
  /** Finding that a change is too large takes long, so it is tried again only after the metadata has changed. */
  #tooLargeAtOffset: MetadataOffset | null = null
  #loggedProblem = ''

  constructor(context: QuorumContext) {
    this.#context = context
  }

  /** Stores the broker's report, and synchronously proposes any change of the defaults. Returns null if there is nothing to decide. */
  onHeartbeat(
    brokerId: NodeId,
    { brokerEpoch, topicDefaults }: Pick<RequestOf<typeof brokerHeartbeat>, 'brokerEpoch' | 'topicDefaults'>,
  ): Promise<void> | null {
    const { image, activeTerm } = this.#context.controller
    if (activeTerm === null || brokerEpoch < (this.#reports.get(brokerId)?.brokerEpoch ?? -1)) return null
    this.#reports.set(brokerId, { brokerEpoch, configs: topicDefaults ?? [] })
    if (topicDefaults === null && image.staticTopicDefaults.size === 0) return null
    return image.metadataOffset === this.#tooLargeAtOffset ? null : this.#adopt()
  }

  async #adopt(): Promise<void> {
    const { controller } = this.#context
    const { metadataOffset } = controller.image
    try {
      const disagreements = await controller.run((context) =>
        decideStaticTopicDefaults(context, this.#reports),
      )
      this.#logProblem(
        disagreements.length === 0
          ? ''
          : `${disagreements.join('; ')}. The previous value applies until all brokers run with the same one.`,
      )
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      if (thrown.code !== 'INVALID_CONFIG' && thrown.code !== 'INVALID_REQUEST') return
      this.#tooLargeAtOffset = metadataOffset
      this.#logProblem(thrown.message)
    }
  }

  #logProblem(reason: string): void {
    if (reason !== '' && reason !== this.#loggedProblem)
      this.#context.log.warn('topic-defaults-pending', { reason })
    this.#loggedProblem = reason
  }
}
