// The file `superseded`. A forced recovery (`vltava cluster recover`) starts a new history of the cluster, and the recovered cluster
// refuses the nodes of the old history. A refused node stores that refusal here, so that it still applies after a restart. Otherwise a
// supervisor would restart the old nodes until, at some moment when the recovered nodes are down, they form their old majority again.
import { VltavaError } from '../../../model/errors.ts'
import type { Refusal } from '../../../model/recovery.ts'
import { AtomicFile, type FileDependencies, isObject } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import { isNodeAddress } from './meta-file.ts'

/** Releases up to 0.5.0 stored only the reason. */
export type StoredRefusal = Pick<Refusal, 'reason'> & Partial<Refusal>

export class SupersededMarker {
  readonly #file: AtomicFile

  constructor(dependencies: FileDependencies, dataPath: string) {
    const format = 'superseded'
    this.#file = new AtomicFile({ ...dependencies, path: joinPath(dataPath, format), format, version: 1 })
  }

  /**
   * `ownRecoveryId` is the id of this directory's last recovery, and so names the history that was refused. Running `cluster recover` on
   * the directory, with any release, changes that id and thereby ends the refusal.
   */
  write(ownRecoveryId: string | null, { reason, recoveryId, by }: Refusal): Promise<void> {
    return this.#file.write({ recoveryId: ownRecoveryId, reason, laterRecoveryId: recoveryId, by })
  }

  /**
   * Resolves to null unless the directory is still of the history that was refused. A marker of an earlier history is removed.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID if the file is unreadable
   */
  async read(ownRecoveryId: string | null): Promise<StoredRefusal | null> {
    const content = await this.#file.read()
    if (content.status === 'absent') return null
    if (content.status !== 'ok' || !isObject(content.data))
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `A recovered cluster has refused this node, and ${this.#file.path} is unreadable. Delete that file while the recovered ` +
          'cluster runs, and start this node to see how it can join.',
      )
    const { recoveryId, reason, laterRecoveryId, by } = content.data
    if (recoveryId !== ownRecoveryId) {
      await this.#file.remove()
      return null
    }
    const isComplete = typeof laterRecoveryId === 'string' && isNodeAddress(by)
    return { reason: String(reason), ...(isComplete && { recoveryId: laterRecoveryId, by }) }
  }
}
