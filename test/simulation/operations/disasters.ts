// Failures beyond what a cluster tolerates. What they destroy is excused, and whatever survives them must also survive the remedy.

import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import { decodeManifest, type ManifestReference, rootOf } from '../../../src/core/object-storage/manifest.ts'
import { partitionDirectory } from '../../../src/core/object-storage/object-names.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { JOURNAL_FILE } from '../../../src/io/storage/journal/journal-file.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { joinRecoveredCluster } from '../../../src/server/recovery/join-recovered-cluster.ts'
import { recoverDirectory } from '../../../src/server/recovery/recover-directory.ts'
import { MemoryProcess } from '../../../src/testing/process/memory-process.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import { TraceLog } from '../../../src/testing/simulation/trace.ts'
import { demand } from '../invariants/violation.ts'
import { BUCKET } from '../object-storage/tiering-plan.ts'
import { sleep } from '../run/operator.ts'
import type { Application } from './application.ts'
import { AvailableCopies, recordsIn } from './available-copies.ts'
import { recordKey, type StoredRecord } from './ledger.ts'
import { type OperationsContext, repeatCommand } from './operations-context.ts'
import { EVENTS, ORDERS } from './operations-plan.ts'
import { restoreHealth } from './remedies.ts'
import { letOldNodesReturn } from './returning-nodes.ts'

/** Long enough for a node that is cut off to leave the ISRs and to miss records. */
const FALL_BEHIND_MS = 4_500

/** All nodes crash, and come back with a flipped bit in their journals. No replica is known to be complete then. */
export async function damageJournals(context: OperationsContext, application: Application): Promise<void> {
  const { world, fleet, random, onMark } = context
  await calmDown(context)
  if (randomChance(random, 50)) await letFallBehind(context, randomElement(random, fleet.members))
  for (const id of fleet.members) {
    fleet.kill(id)
    const { fileSystem } = fleet.node(id).disk
    const path = `${DATA_DIR}/${JOURNAL_FILE}`
    const text = new TextDecoder('latin1').decode(fileSystem.peek(path) ?? new Uint8Array(0))
    const values = [...text.matchAll(/\d {100}/g)]
    if (values.length > 0) fileSystem.flip(path, randomElement(random, values).index, 1)
  }
  world.network.heal()
  fleet.start(shuffled(random, fleet.members))
  await excuseWhatIsGone(context, () => fleet.members.every((id) => fleet.node(id).isReady))
  await recover(context, application)
  onMark('journals damaged')
}

/** One replica of a partition falls behind, and then the disks of the others are lost. The quorum survives. */
export async function loseInSyncReplicas(
  context: OperationsContext,
  application: Application,
): Promise<void> {
  const { world, fleet, random, onMark } = context
  await calmDown(context)
  const image = newestImage(context)
  const { replicas } = image.topics.get(image.topicIds.get(ORDERS)!)!.partitions[0]!
  const tolerated = Math.floor((fleet.controllers.length - 1) / 2)
  const othersOf = (id: NodeId): readonly NodeId[] => replicas.filter((other) => other !== id)
  const candidates = replicas.filter(
    (id) => othersOf(id).filter((other) => fleet.controllers.includes(other)).length <= tolerated,
  )
  if (candidates.length === 0) return
  const survivor = randomElement(random, candidates)
  await letFallBehind(context, survivor)
  for (const id of othersOf(survivor)) fleet.destroy(id)
  await excuseWhatIsGone(context, () => true)
  world.network.heal()
  fleet.start(othersOf(survivor))
  await recover(context, application)
  onMark('in-sync replicas lost')
}

/** All controllers but one are lost. The survivor may have missed records and metadata, and the others may come back. */
export async function loseMajority(context: OperationsContext, application: Application): Promise<void> {
  const { world, fleet, random, clock, onMark } = context
  await calmDown(context)
  const survivor = randomElement(random, fleet.controllers)
  const lost = fleet.controllers.filter((id) => id !== survivor)
  const keptBrokers = fleet.members.filter((id) => !fleet.controllers.includes(id))
  if (randomChance(random, 50)) await letFallBehind(context, survivor)
  for (const id of lost) fleet.node(id).losePower()
  for (const id of lost) fleet.kill(id)
  world.network.heal()
  await sleep(clock, 200)
  await excuseWhatIsGone(context, () => true)
  await Promise.all([survivor, ...keptBrokers].map((id) => fleet.stop(id)))
  const path = DATA_DIR
  const report = await recoverDirectory(offlineEnvironment(context, survivor), {
    path,
    apply: true,
    keptBrokers,
  })
  world.log(`operator sees the recovery ${JSON.stringify(report)}`)
  for (const { name, partitions } of report.topics) {
    for (const { partition, endOffset } of partitions)
      context.ledger.excuse(
        (one) => one.topic === name && one.partition === partition && one.offset >= (endOffset ?? Infinity),
      )
  }
  for (const id of keptBrokers)
    await joinRecoveredCluster(offlineEnvironment(context, id), {
      path,
      recoveryId: report.recoveryId!,
      apply: true,
    })
  fleet.start([survivor, ...keptBrokers])
  if (randomChance(random, 40)) await letOldNodesReturn(context, lost)
  for (const id of lost) fleet.destroy(id)
  fleet.start(lost)
  if (randomChance(random, 50)) application.restart()
  await recover(context, application)
  onMark('majority lost')
}

/** Somebody deletes data objects of the tiered topic. */
export async function loseObjects(context: OperationsContext, application: Application): Promise<void> {
  const { world, random, clock, onMark } = context
  await calmDown(context)
  await sleep(clock, random.below(4_000))
  if (randomChance(random, 50)) {
    // Otherwise a cache of earlier reads has most objects.
    for (const id of context.fleet.members) context.fleet.node(id).kill()
    await calmDown(context)
  }
  const bucket = world.cluster.buckets.get(BUCKET)
  const keys = dataObjects(context)
  if (keys.length === 0) return
  // The newest objects are those whose records are still on the disks.
  const choice = randomChance(random, 50) ? keys.slice(-2) : keys
  const lost = shuffled(random, choice)
    .slice(0, randomIntBetween(random, 1, 2))
    .map((key) => {
      const records = recordsOfObject(context, key)
      world.log(`operator loses ${key}`)
      bucket.remove(key)
      return records
    })
  // A replica may have confirmed an object just before, and be deleting its records.
  await sleep(clock, 300)
  const copies = await excuseWhatIsGone(context, () => true)
  const beyondRepair = lost.filter((records) => !records.every((record) => copies.has(record))).flat()
  onMark(`objects lost ${beyondRepair.length > 0 ? 'without' : 'with'} a local copy`)
  const startMax = Math.max(logStartOffset(context), ...beyondRepair.map(({ offset }) => offset + 1))
  // Local retention gets its chance to delete the last copy.
  await sleep(clock, random.below(4_000))
  context.fleet.beginFaults()
  await repeatCommand(context, 'REMEDY', (admin) => admin.backups.checkStore())
  await restoreHealth(context)
  // The remedy lists what it deletes. But it must not be needed for records that could be repaired.
  const start = logStartOffset(context)
  demand(
    start <= startMax,
    'REMEDY',
    () => `${EVENTS} starts at ${start}, but had copies from ${startMax} on`,
  )
  await application.checkWholeLog('REMEDY', EVENTS)
  await application.checkReads('REMEDY')
}

async function recover(context: OperationsContext, application: Application): Promise<void> {
  application.forgetInternalState()
  context.fleet.beginFaults()
  await restoreHealth(context)
  await application.checkReads('REMEDY')
  await application.checkWrites('REMEDY')
  await restoreHealth(context)
}

/** A node that is down has no open logs, so the copies are counted in a cluster without faults. */
async function calmDown(context: OperationsContext): Promise<void> {
  context.fleet.endFaults()
  await restoreHealth(context)
}

async function letFallBehind({ world, fleet, clock }: OperationsContext, id: NodeId): Promise<void> {
  const { name } = fleet.node(id)
  world.log(`operator cuts off node ${id}`)
  world.network.partition([[name], world.cluster.hostNames.filter((host) => host !== name)])
  await sleep(clock, FALL_BEHIND_MS)
}

/** Collects the copies of the running nodes and of the store until the condition holds, and excuses all other records. */
async function excuseWhatIsGone(
  context: OperationsContext,
  isComplete: () => boolean,
): Promise<AvailableCopies> {
  const { world, ledger, clock, plan } = context
  const copies = new AvailableCopies()
  for (let leftMs = 60_000; ; leftMs -= 20) {
    copies.addLogs(world.cluster.runningNodes())
    if (isComplete()) break
    demand(leftMs > 0, 'LIVENESS', () => 'the nodes do not start')
    await sleep(clock, 20)
  }
  if (plan.topics.includes(EVENTS))
    for (const key of dataObjects(context)) copies.addRecords(recordsOfObject(context, key))
  const gone = ledger.excuse((record) => !copies.has(record))
  if (gone.length > 0) world.log(`operator has lost ${gone.length} records, first ${recordKey(gone[0]!)}`)
  return copies
}

function newestImage({ world }: OperationsContext): ClusterImage {
  const images = world.cluster.runningNodes().flatMap(({ server }) => server.broker?.image ?? [])
  return images.reduce((newest, image) => (image.metadataOffset > newest.metadataOffset ? image : newest))
}

function logStartOffset(context: OperationsContext): number {
  const { topics, topicIds } = newestImage(context)
  return topics.get(topicIds.get(EVENTS)!)!.partitions[0]!.remoteLog?.range.startOffset ?? 0
}

function recordsOfObject({ world }: OperationsContext, key: string): readonly StoredRecord[] {
  const bytes = world.cluster.buckets.get(BUCKET).peek(key) ?? new Uint8Array(0)
  return [...recordsIn({ topic: EVENTS, partition: 0 }, bytes)]
}

/** The keys of the data objects that the metadata names, in the order of their offsets. */
function dataObjects(context: OperationsContext): readonly string[] {
  const { clusterId, topics, topicIds } = newestImage(context)
  const topicId = topicIds.get(EVENTS)!
  const range = topics.get(topicId)!.partitions[0]!.remoteLog?.range
  const directory = partitionDirectory(clusterId!, topicId, 0)
  const keysBelow = (expected: ManifestReference | null): readonly string[] => {
    if (expected === null) return []
    const { name, level } = expected
    const location = directory + name
    if (level === 0) return [location]
    const bytes = context.world.cluster.buckets.get(BUCKET).peek(location)
    // A node that was cut off may name a manifest that has been collected since.
    if (bytes === null) return []
    return decodeManifest({ name, location }, bytes, { expected, cpu: createNodeCpu() }).entries.flatMap(
      keysBelow,
    )
  }
  return keysBelow(range === undefined ? null : rootOf(range))
}

/** For a command that runs on the machine of a stopped node. */
function offlineEnvironment({ world, fleet, clock, random, onFailure }: OperationsContext, id: NodeId) {
  const { disk, name, machine } = fleet.node(id)
  disk.attach(clock)
  return {
    ...{ clock, random, fileSystem: disk.fileSystem, cpu: createNodeCpu() },
    process: new MemoryProcess({ machine, onFail: onFailure }),
    log: new TraceLog({ name, onLine: (line) => world.log(line), onEvent: () => {}, onError: () => {} }),
  }
}
