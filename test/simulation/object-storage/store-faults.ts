// Faults of the object store, one at a time, independent of those of the nodes.
import type { Random } from '../../../src/base/random.ts'
import type { MemoryBucket } from '../../../src/io/object-storage/store/memory-store.ts'
import {
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { sleep } from '../run/operator.ts'
import type { SideLoadOptions } from '../run/side-load.ts'
import type { StoreFault, TieringPlan } from '../run/simulation-plan.ts'
import { BUCKET } from './tiering-plan.ts'

/** A request that has failed takes effect within this time, if at all. */
export const LATE_MAX_MS = 2_000
const STEP_MS = 100

export interface StoreFaultsOptions
  extends Pick<SideLoadOptions, 'cluster' | 'isCalm' | 'onMark' | 'onTrace'> {
  readonly tiering: TieringPlan
  readonly clock: SimulatedClock
  readonly random: Random
  /** The mean duration of a fault, and of the pause before it. */
  readonly meanMs: number
}

/** Resolves when the faults are over. */
export async function injectStoreFaults(options: StoreFaultsOptions): Promise<void> {
  const { cluster, tiering, clock, random, meanMs, isCalm, onMark, onTrace } = options
  const bucket = cluster.buckets.get(BUCKET)
  const wait = async (): Promise<void> => {
    for (let leftMs = meanMs * randomExponential(random); leftMs > 0 && !isCalm(); leftMs -= STEP_MS)
      await sleep(clock, STEP_MS)
  }
  bucket.pageSize = tiering.listingPageSize
  while (!isCalm()) {
    Object.assign(bucket.faults, { jitterMs: tiering.storeDelayMs, lateMaxMs: LATE_MAX_MS })
    await wait()
    if (isCalm() || tiering.storeFaults.length === 0) continue
    const fault = randomElement(random, tiering.storeFaults)
    onTrace(`store fault ${fault}`)
    onMark(`store fault ${fault}`)
    begin(fault, bucket, options)
    await wait()
    onTrace('store is healed')
    bucket.heal()
  }
  bucket.heal()
}

const RATES = {
  down: { outage: 'down' },
  denied: { outage: 'denied' },
  slow: { jitterMs: 1_500 },
  errors: { failPercent: 25 },
  'lost-responses': { lostResponsePercent: 25 },
  late: { latePercent: 25 },
} as const

function begin(fault: StoreFault, bucket: MemoryBucket, options: StoreFaultsOptions): void {
  const { cluster, clock, random } = options
  if (fault === 'one-node') {
    const { id } = randomElement(random, cluster.nodes)
    bucket.intercept = ({ nodeId }) => (nodeId === id ? { outcome: 'down' } : undefined)
  } else if (fault === 'writer-stalls') {
    strikeWriter(bucket, options, (node) => {
      node.pause()
      clock.setTimer(randomIntBetween(random, 200, 2_000), () => node.resume())
    })
  } else if (fault === 'writer-dies') {
    strikeWriter(bucket, options, (node) => {
      node.kill()
      clock.setTimer(200, () => node.start())
    })
  } else Object.assign(bucket.faults, RATES[fault])
}

/** Random faults rarely hit the moments between an object, its manifest and their commit (OBJ-03, OBJ-11). */
function strikeWriter(
  bucket: MemoryBucket,
  { cluster, clock, random, isCalm }: StoreFaultsOptions,
  strike: (node: SimulatedNode) => void,
): void {
  let putsLeft = randomIntBetween(random, 1, 6)
  bucket.intercept = ({ operation, nodeId }) => {
    if (operation !== 'put' || --putsLeft !== 0) return undefined
    clock.setTimer(random.below(4), () => {
      const node = cluster.nodes.find(({ id }) => id === nodeId)
      if (node !== undefined && !isCalm()) strike(node)
    })
    return { delayMs: 2 }
  }
}
