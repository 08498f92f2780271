// Files of other programs in a data directory, such as a backup or the results of fsck. Vltava must not touch them (STO-24).
import type { Random } from '../../../src/base/random.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { randomElement } from '../../../src/testing/process/random-choices.ts'
import { DATA_DIR, type SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { InvariantViolation } from '../invariants/violation.ts'

export interface ForeignFilesOptions {
  readonly cluster: Pick<SimulatedCluster, 'nodes'>
  readonly random: Random
  readonly onTrace: (line: string) => void
}

/** Directories without files of Vltava, at each level that it lists. */
const DIRECTORIES = ['lost+found', 'topics/lost+found', 'topics/backup-2026'] as const

const encoder = new TextEncoder()

export class ForeignFiles {
  readonly #options: ForeignFilesOptions
  /** The added files of each node by path. */
  readonly #files = new Map<NodeId, Map<string, Uint8Array>>()
  #made = 0

  constructor(options: ForeignFilesOptions) {
    this.#options = options
  }

  /**
   * Adds a file, whether the node runs or not.
   * @returns false on an empty disk, where Vltava could not tell whose directory it is
   */
  add(node: SimulatedNode): boolean {
    if (node.disk.fileSystem.peek(`${DATA_DIR}/meta.json`) === null) return false
    const path = `${DATA_DIR}/${randomElement(this.#options.random, DIRECTORIES)}/notes-${++this.#made}`
    const bytes = encoder.encode(`what others wrote ${this.#made}`)
    node.disk.fileSystem.plant(path, bytes)
    const files = this.#files.get(node.id) ?? new Map<string, Uint8Array>()
    this.#files.set(node.id, files.set(path, bytes))
    this.#options.onTrace(`${node.name} has a foreign file ${path}`)
    return true
  }

  /** Forgets the files of a node whose disk was replaced. */
  forget(id: NodeId): void {
    this.#files.delete(id)
  }

  /** @throws InvariantViolation when a file is missing or changed. */
  check(): void {
    for (const { id, name, disk } of this.#options.cluster.nodes) {
      for (const [path, bytes] of this.#files.get(id) ?? []) {
        const found = disk.fileSystem.peek(path)
        if (found !== null && found.length === bytes.length && found.every((byte, i) => byte === bytes[i]))
          continue
        const how = found === null ? 'is gone' : 'has other bytes'
        throw new InvariantViolation('STO-24', `${name}: ${path}, which is none of Vltava's, ${how}`)
      }
    }
  }
}
