// A cluster on virtual time, and an operator who runs the offline commands on the disks of its stopped nodes.
import { silentLog } from '../../../src/base/log.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { Client } from '../../../src/client/client.ts'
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
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { VirtualCluster } from '../virtual-cluster.ts'
import { VirtualTopic } from '../virtual-topic.ts'

export const FEW_INTERNAL_PARTITIONS = {
  'offsets.topic.num.partitions': 2,
  'transaction.state.log.num.partitions': 2,
}

export class Stage {
  readonly virtual: VirtualCluster
  readonly #random = seededRandom(7)

  constructor(virtual: VirtualCluster) {
    this.virtual = virtual
  }

  static async start(
    options: Partial<ConstructorParameters<typeof VirtualCluster>[0]> & {
      readonly hasDedicatedControllers?: boolean
    } = {},
  ): Promise<Stage> {
    const settings = { ...FEW_INTERNAL_PARTITIONS, ...options.settings }
    const virtual = new VirtualCluster({ seed: 1, nodes: 3, ...options, settings })
    for (const node of virtual.cluster.nodes) {
      if (options.hasDedicatedControllers === true && node.id <= options.voters!)
        node.settings = { 'process.roles': 'controller' }
      node.start()
    }
    await virtual.untilAllReady()
    return new Stage(virtual)
  }

  node(id: number): SimulatedNode {
    return this.virtual.cluster.node(id)
  }

  client(): Client {
    return this.virtual.cluster.client().client
  }

  imageOn(id: number): ClusterImage {
    return this.node(id).server!.controller!.image
  }

  async topic(name: string, configs: Readonly<Record<string, string>> = {}): Promise<VirtualTopic> {
    const topic = await VirtualTopic.create(this.virtual, { name, configs })
    await topic.untilFull()
    return topic
  }

  kill(...ids: readonly number[]): void {
    for (const id of ids) this.node(id).kill()
  }

  async startNodes(...ids: readonly number[]): Promise<void> {
    for (const id of ids) this.node(id).start()
    await this.virtual.until(() => ids.every((id) => this.node(id).isReady))
  }

  async replace(...ids: readonly number[]): Promise<void> {
    for (const id of ids) this.node(id).wipeDisk()
    await this.startNodes(...ids)
  }

  environment(id: number): OfflineEnvironment & { readonly clock: SimulatedClock } {
    const { disk, machine } = this.node(id)
    const clock = new SimulatedClock({ kernel: this.virtual.kernel })
    disk.attach(clock)
    const process = new MemoryProcess({ machine, onFail: () => {} })
    const { fileSystem } = disk
    return { fileSystem, clock, process, random: this.#random, cpu: createNodeCpu(), log: silentLog }
  }

  recover(id: number, options: Partial<RecoverOptions> = {}): Promise<RecoveryReport> {
    return this.virtual.done(
      recoverDirectory(this.environment(id), { path: DATA_DIR, apply: true, ...options }),
    )
  }

  join(id: number, recoveryId: string | null, apply = true): Promise<JoinReport> {
    const options = { path: DATA_DIR, recoveryId: recoveryId!, apply }
    return this.virtual.done(joinRecoveredCluster(this.environment(id), options))
  }

  async electAll(): Promise<void> {
    const { admin } = this.client()
    const plans = await this.virtual.done(admin.planUncleanElections({}))
    await this.virtual.done(admin.electUncleanLeaders(plans))
  }

  /** The checksum of each file of a stopped node, by path. */
  files(id: number, directory = DATA_DIR): Promise<Record<string, number>> {
    return this.virtual.done(checksums(this.environment(id).fileSystem, directory))
  }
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
