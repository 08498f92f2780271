// Flips bits of committed records on the disk of one replica at a time, as a damaged medium does. The other members of the ISR
// must have the same records intact and keep them, or no replica could repair the damage.
import type { ChecksumsAndCodecs } from '../../../src/base/cpu.ts'
import type { Random } from '../../../src/base/random.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../../src/core/metadata/cluster-image.ts'
import {
  ATTRIBUTES_POSITION,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  nextOffsetOf,
} from '../../../src/formats/record/batch-format.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { randomChance, randomElement } from '../../../src/testing/process/random-choices.ts'
import { DATA_DIR, type SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedDisk } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'

export interface BitFlipsOptions {
  readonly cluster: Pick<SimulatedCluster, 'nodes'>
  readonly newestMetadata: () => ClusterImage | null
  /** All records below this offset are committed. @param key topic id and partition */
  readonly committedEnd: (key: string) => number
  /** The largest log start offset of any replica. Damage below it needs no repair, because no client reads there. */
  readonly logStartOf: (topic: string, partition: number) => number
  /** Whether a member of the ISR besides this node keeps its copy, whatever becomes of moves. */
  readonly isKeptByAnother: (topic: string, partition: PartitionImage, nodeId: NodeId) => boolean
  readonly cpu: ChecksumsAndCodecs
  readonly random: Random
  readonly onTrace: (line: string) => void
}

/** The number of last batches of a partition that `end` chooses from. */
const LAST_BATCHES = 4

/** The log of a partition, below the directory of all topics. */
interface Place {
  readonly directory: string
  readonly logStartOffset: number
}

interface Batch {
  readonly path: string
  readonly position: number
  readonly sizeBytes: number
  /** Exclusive. */
  readonly endOffset: number
}

export class BitFlips {
  readonly #options: BitFlipsOptions

  constructor(options: BitFlipsOptions) {
    this.#options = options
  }

  /** The replicas with flipped bits, as `node-1 topic/0`. */
  get left(): readonly string[] {
    return this.#places().flatMap((place) =>
      this.#damaged(place).map(({ name }) => `${name} ${place.directory}`),
    )
  }

  /** The nodes with flipped bits in this partition. */
  nodesLeft(topic: string, partition: number): readonly NodeId[] {
    const image = this.#options.newestMetadata()
    const found = image?.topics.get(image.topicIds.get(topic) ?? '')
    if (found === undefined) return []
    return this.#damaged(this.#placeOf(found, partition)).map(({ id }) => id)
  }

  /**
   * @param where `end` chooses one of the last batches of a partition, which usually lie above its recovery point
   * @returns false when no record could be damaged
   */
  strike(node: SimulatedNode, where: 'anywhere' | 'end' = 'anywhere'): boolean {
    const { random } = this.#options
    const targets = this.#targets(node, where)
    if (targets.length === 0) return false
    const { path, position, sizeBytes } = randomElement(random, targets)
    // Most bytes are payload, but most of the interesting damage is in the header.
    const drawn = randomChance(random, 50) ? random.below(HEADER_BYTES) : random.below(sizeBytes)
    const at = position + drawn
    const hit = node.disk.fileSystem.flip(path, at, 1 << random.below(8))
    if (hit) this.#options.onTrace(`${node.name} has a flipped bit at ${at} of ${path}`)
    return hit
  }

  #targets(node: SimulatedNode, where: 'anywhere' | 'end'): readonly Batch[] {
    const { isKeptByAnother, newestMetadata } = this.#options
    const hurt = this.left
    const targets: Batch[] = []
    for (const topic of newestMetadata()?.topics.values() ?? []) {
      for (const partition of topic.partitions) {
        const place = this.#placeOf(topic, partition.partition)
        const { directory } = place
        if (!isKeptByAnother(topic.name, partition, node.id)) continue
        if (hurt.some((replica) => replica.endsWith(directory))) continue
        const found = this.#targetsIn(node, place)
        targets.push(...(where === 'end' ? found.slice(-LAST_BATCHES) : found))
      }
    }
    return targets
  }

  /**
   * Leaves out the last batch of the active segment, and batches without an intact fsynced batch behind them. Above the recovery
   * point such damage looks like a torn write once a power loss has removed the rest. The disk answers and not the log, because
   * the node may be down between two power losses.
   */
  #targetsIn({ disk }: SimulatedNode, place: Place): readonly Batch[] {
    const { directory, logStartOffset } = place
    const committedEnd = this.#options.committedEnd(directory)
    const paths = logPaths(disk, directory)
    return paths.flatMap((path) => {
      const batches = batchesOf(disk, path)
      const isActive = path === paths.at(-1)
      const followed = batches.filter((_, i) => this.#isThereForGood(disk, batches[i + 1]))
      const whole = isActive ? followed : batches
      return whole.filter(({ endOffset }) => endOffset > logStartOffset && endOffset <= committedEnd)
    })
  }

  /** Whether a batch is intact and no power loss can damage it. */
  #isThereForGood({ fileSystem }: SimulatedDisk, batch: Batch | undefined): boolean {
    if (batch === undefined) return false
    const { path, position, sizeBytes } = batch
    if (!fileSystem.isDurable(path, { start: position, end: position + sizeBytes })) return false
    const bytes = fileSystem.peek(path)!.subarray(position, position + sizeBytes)
    return this.#options.cpu.crc32c(bytes.subarray(ATTRIBUTES_POSITION)) === crcOf(bytes, 0)
  }

  #damaged(place: Place): readonly SimulatedNode[] {
    return this.#options.cluster.nodes.filter((node) => isDamaged(node, place))
  }

  #places(): readonly Place[] {
    return [...(this.#options.newestMetadata()?.topics.values() ?? [])].flatMap((topic) =>
      topic.partitions.map(({ partition }) => this.#placeOf(topic, partition)),
    )
  }

  #placeOf({ topicId, name }: TopicImage, partition: number): Place {
    return {
      directory: `${topicId}/${partition}`,
      logStartOffset: this.#options.logStartOf(name, partition),
    }
  }
}

/** Whether a bit is flipped at or above the log start offset. */
function isDamaged({ disk }: SimulatedNode, { directory, logStartOffset }: Place): boolean {
  return logPaths(disk, directory).some((path) => {
    const positions = disk.fileSystem.flippedPositions(path)
    if (positions.length === 0) return false
    const deletedBytes = batchesOf(disk, path)
      .filter(({ endOffset }) => endOffset <= logStartOffset)
      .map(({ position, sizeBytes }) => position + sizeBytes)
    return positions.some((position) => position >= Math.max(0, ...deletedBytes))
  })
}

function logPaths({ fileSystem }: SimulatedDisk, directory: string): readonly string[] {
  const path = `${DATA_DIR}/topics/${directory}`
  const names = fileSystem.peekNames(path).filter((name) => name.endsWith('.log'))
  return names.map((name) => `${path}/${name}`)
}

/** The complete batches of a file as they were written. */
function batchesOf({ fileSystem }: SimulatedDisk, path: string): readonly Batch[] {
  const bytes = fileSystem.peek(path)!
  const batches: Batch[] = []
  for (let position = 0; position + HEADER_BYTES <= bytes.length; ) {
    const sizeBytes = batchSizeOf(bytes, position)
    if (sizeBytes < HEADER_BYTES || position + sizeBytes > bytes.length) break
    batches.push({ path, position, sizeBytes, endOffset: nextOffsetOf(bytes, position) })
    position += sizeBytes
  }
  return batches
}
