// An operator who runs the offline commands on the disks of stopped nodes.

import { silentLog } from '../../../src/base/log.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { type FileSystem, readSmallFile } from '../../../src/io/storage/files/file-system.ts'
import { type JoinReport, joinRecoveredCluster } from '../../../src/server/recovery/join-recovered-cluster.ts'
import {
  type RecoverOptions,
  type RecoveryReport,
  recoverDirectory,
} from '../../../src/server/recovery/recover-directory.ts'
import type { OfflineEnvironment } from '../../../src/server/recovery/stopped-directory.ts'
import { MemoryProcess } from '../../../src/testing/process/memory-process.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import { Stage, type StageOptions, type VirtualTopic } from '../../support/stage.ts'

export const FEW_INTERNAL_PARTITIONS = {
  'offsets.topic.num.partitions': 2,
  'transaction.state.log.num.partitions': 2,
}

/** Three nodes by default. They may end by themselves, as a node does that refuses to join a recovered cluster. */
export async function startRecoverable(
  options: Partial<StageOptions> & { readonly hasDedicatedControllers?: boolean } = {},
): Promise<Stage> {
  const settings = { ...FEW_INTERNAL_PARTITIONS, ...options.settings }
  const stage = new Stage({ nodes: 3, mayFail: true, ...options, settings })
  if (options.hasDedicatedControllers === true)
    for (const node of stage.nodes.slice(0, options.voters)) node.settings = { 'process.roles': 'controller' }
  await stage.start()
  return stage
}

export const imageOn = (stage: Stage, id: number): ClusterImage => stage.node(id).server!.controller!.image

/** Creates a topic, and waits until its three replicas are in sync. */
export async function fullTopic(
  stage: Stage,
  name: string,
  configs: Readonly<Record<string, string>> = {},
): Promise<VirtualTopic> {
  const topic = await stage.createTopic({ name, configs })
  await topic.untilFull()
  return topic
}

export async function replaceDisks(stage: Stage, ...ids: readonly number[]): Promise<void> {
  for (const id of ids) stage.node(id).wipeDisk()
  await stage.start(...ids)
}

/** The commands on one stage share a source of random numbers, so that each recovery gets another id. */
const randoms = new WeakMap<Stage, Random>()

export function offlineEnvironment(
  stage: Stage,
  id: number,
): OfflineEnvironment & { readonly clock: SimulatedClock } {
  const { disk, machine } = stage.node(id)
  const clock = new SimulatedClock({ kernel: stage.kernel })
  disk.attach(clock)
  const process = new MemoryProcess({ machine, onFail: () => {} })
  const random = randoms.get(stage) ?? seededRandom(7)
  randoms.set(stage, random)
  return { fileSystem: disk.fileSystem, clock, process, random, cpu: createNodeCpu(), log: silentLog }
}

export function recoverNode(
  stage: Stage,
  id: number,
  options: Partial<RecoverOptions> = {},
): Promise<RecoveryReport> {
  return stage.done(
    recoverDirectory(offlineEnvironment(stage, id), { path: DATA_DIR, apply: true, ...options }),
  )
}

export function joinNode(
  stage: Stage,
  id: number,
  recoveryId: string | null,
  apply = true,
): Promise<JoinReport> {
  const options = { path: DATA_DIR, recoveryId: recoveryId!, apply }
  return stage.done(joinRecoveredCluster(offlineEnvironment(stage, id), options))
}

export async function electAll(stage: Stage): Promise<void> {
  const { admin } = stage.newClient()
  await stage.done(admin.electUncleanLeaders(await stage.done(admin.planUncleanElections({}))))
}

/** The checksum of each file of a stopped node, by path. */
export function checksumsOn(stage: Stage, id: number, directory = DATA_DIR): Promise<Record<string, number>> {
  return stage.done(checksums(offlineEnvironment(stage, id).fileSystem, directory))
}

async function checksums(fileSystem: FileSystem, directory: string): Promise<Record<string, number>> {
  const found: Record<string, number> = {}
  for (const { name, isDirectory } of await fileSystem.list(directory)) {
    const path = `${directory}/${name}`
    if (isDirectory) Object.assign(found, { [path]: 0 }, await checksums(fileSystem, path))
    else found[path] = createNodeCpu().crc32c((await readSmallFile(fileSystem, path))!)
  }
  return found
}

export function outcomesOf(report: RecoveryReport, topic: string): string[] {
  const { partitions } = report.topics.find(({ name }) => name === topic)!
  return partitions.map(({ outcome, endOffset }) => `${outcome} ${endOffset}`)
}
