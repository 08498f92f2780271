// The decisions about brokers with which tests of other decisions prepare their image.

import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideFenceBroker } from '../../../../src/core/metadata/decisions/decide-brokers.ts'
import { decideHeartbeat, type Heartbeat } from '../../../../src/core/metadata/decisions/decide-heartbeat.ts'
import { contextOf, decided, epochOf } from '../cluster-fixture.ts'

/** The image after the links of these brokers have closed, one after the other. */
export function fenced(image: ClusterImage, ...brokers: readonly number[]): ClusterImage {
  return brokers.reduce((state, brokerId) => {
    const brokerEpoch = epochOf(state, brokerId)
    const due = { brokerId, brokerEpoch, evidence: 'link-closed', detail: 'test' } as const
    return decided(state, decideFenceBroker(contextOf(state), due))
  }, image)
}

/** The heartbeat of a broker that has caught up and wants to serve. */
export function beat(
  image: ClusterImage,
  fields: Partial<Heartbeat> & { readonly brokerId: number },
): ReturnType<typeof decideHeartbeat> {
  return decideHeartbeat(contextOf(image), {
    brokerEpoch: image.brokers.get(fields.brokerId)?.brokerEpoch ?? 0,
    metadataOffset: image.metadataOffset,
    wantUnfenced: true,
    wantShutdown: false,
    offlineLogs: [],
    damagedLogs: [],
    droppedTails: [],
    appliedByOthers: Number.POSITIVE_INFINITY,
    ...fields,
  })
}

export function unfenced(image: ClusterImage, brokerId: number): ClusterImage {
  return decided(image, beat(image, { brokerId }))
}
