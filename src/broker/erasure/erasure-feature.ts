// Serves the requests that report the progress of an erasure. It is a feature of its own because it needs the key index, the queues and the
// log cleaner (ADR 117).
import { removeErasedCopies } from '../../formats/protocol/keys/erasure-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import { CopyCheck, type CopyCheckOptions } from './copy-check.ts'
import { ErasureStatus } from './erasure-status.ts'

export function erasureFeature(
  context: FeatureContext,
  parts: Omit<CopyCheckOptions, keyof FeatureContext>,
): BrokerFeature {
  const options = { ...context, ...parts }
  const copies = new CopyCheck(options)
  return {
    addHandlers: (router) => {
      new ErasureStatus({ ...options, copies }).addHandlers(router)
      router.handle(removeErasedCopies, async ({ body }) => {
        const topic = context.image().topics.get(body.topicId)
        if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID')
        return { body: { reason: await parts.letters.settle(topic) } }
      })
    },
    onImage: () => parts.letters.replicas.onImage(context.registry.appliedImage, context.nodeId),
    memory: () => ({}),
  }
}
