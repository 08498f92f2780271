// Compares what a restore downloads with the free space that the brokers report.
//
// A restore adds topics in *steps*. A topic is either downloaded to its replicas, or stays in the object store and is read from there.

import { byteSize } from '../../../base/display.ts'
import {
  type ClusterImage,
  isBrokerActive,
  mayTakeReplicas,
  ordinaryBrokers,
} from '../../../core/metadata/cluster-image.ts'
import { mustDownload } from '../../../core/metadata/object-storage/restore-step.ts'
import { reportRestores } from '../../../formats/protocol/peer/restores.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { DiskBudget, RestoreState, RestoreStep } from '../../../model/object-storage/restore-state.ts'
import type { StoreContext } from '../common/store-context.ts'

const REPORT_TIMEOUT_MS = 5_000

/** `download`: the operator has asked to download all topics. `hasStore`: this cluster has an object store of its own. */
type Options = Pick<RestoreState, 'download' | 'hasStore'>

/** Asks the brokers for their free space. Leaves out those that are down, or that do not know it. */
export async function measureDisks({ peers, image }: StoreContext): Promise<DiskBudget['brokers']> {
  const reports = await Promise.all(
    activeBrokerIds(image()).map(async (brokerId) => {
      const { body } = await peers.toBroker(brokerId, reportRestores, {}, { timeoutMs: REPORT_TIMEOUT_MS })
      return body.spareBytes === undefined ? [] : [{ brokerId, spareBytes: body.spareBytes }]
    }),
  )
  return reports.flat()
}

/**
 * Estimates how many bytes one broker must download for these steps. The partitions are not placed yet, so the estimate is an even share
 * plus the largest partition. A broker has at most one replica of each partition, which caps the estimate at `singleBytes`.
 */
export function reservedBytes(image: ClusterImage, steps: readonly RestoreStep[], options: Options): number {
  const brokerCount = Math.max(1, placeableBrokerIds(image).length)
  const { copiesBytes, singleBytes, largestBytes } = requiredDownloads(steps, options, brokerCount)
  return Math.min(singleBytes, Math.ceil(copiesBytes / brokerCount) + largestBytes)
}

/**
 * Throws RESTORE_REFUSED if the downloads cannot fit under any placement. Such a restore would fill the disks, and stop the producers of
 * all topics. It refuses nothing unless every broker that can take replicas has reported its free space.
 */
export async function checkRequiredSpace(
  context: StoreContext,
  steps: readonly RestoreStep[],
  options: Options,
): Promise<void> {
  const brokerIds = placeableBrokerIds(context.image())
  const { copiesBytes, largestBytes } = requiredDownloads(steps, options, brokerIds.length)
  if (copiesBytes === 0) return
  const disks = (await measureDisks(context)).filter(({ brokerId }) => brokerIds.includes(brokerId))
  if (disks.length < brokerIds.length) return
  const spare = disks.map(({ spareBytes }) => spareBytes)
  const totalBytes = spare.reduce((sum, bytes) => sum + bytes, 0)
  if (copiesBytes <= totalBytes && largestBytes <= Math.max(...spare)) return
  const withStore = options.download ? ', or restore without --download' : ''
  throw new VltavaError(
    'RESTORE_REFUSED',
    `The restore must download ${byteSize(copiesBytes)} for all replicas, and ${byteSize(largestBytes)} for the largest one. ` +
      `The brokers have ${byteSize(totalBytes)} above their disk reserves. Add disk space` +
      `${options.hasStore ? withStore : ', or set remote.storage.url so that topics can stay in the object store'}.`,
  )
}

export function activeBrokerIds(image: ClusterImage): NodeId[] {
  return ordinaryBrokers(image)
    .filter(isBrokerActive)
    .map(({ brokerId }) => brokerId)
}

function placeableBrokerIds({ brokers }: ClusterImage): number[] {
  return [...brokers.values()].filter(mayTakeReplicas).map(({ brokerId }) => brokerId)
}

/** The bytes to download: for all replicas (`copiesBytes`), for one replica of each partition (`singleBytes`), and for the largest one. */
function requiredDownloads(
  steps: readonly RestoreStep[],
  options: Options,
  brokerCount: number,
): Record<'copiesBytes' | 'singleBytes' | 'largestBytes', number> {
  const sizes = { copiesBytes: 0, singleBytes: 0, largestBytes: 0 }
  for (const part of steps.flatMap((step) => (step.type === 'topics' ? step.topics : []))) {
    if (!mustDownload(options, part)) continue
    for (const { range } of part.partitions) {
      sizes.copiesBytes +=
        range.sizeBytes * Math.min(brokerCount, part.replicationFactor + part.observerCount)
      sizes.singleBytes += range.sizeBytes
      sizes.largestBytes = Math.max(sizes.largestBytes, range.sizeBytes)
    }
  }
  return sizes
}
