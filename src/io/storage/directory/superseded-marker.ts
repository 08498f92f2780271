// Remembers that a recovered cluster has refused this directory. Otherwise a supervisor would restart the old nodes until, at some
// moment when the recovered ones are down, they form their old majority.
import { VltavaError } from '../../../model/errors.ts'
import { AtomicFile, type FileDependencies, isObject } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'

export class SupersededMarker {
  readonly #file: AtomicFile

  constructor(dependencies: FileDependencies, dataPath: string) {
    const format = 'superseded'
    this.#file = new AtomicFile({ ...dependencies, path: joinPath(dataPath, format), format, version: 1 })
  }

  /** `recoveryId` names the history that was refused. So `cluster recover` of any release ends the refusal, by changing that id. */
  write(refusal: { readonly recoveryId: string | null; readonly reason: string }): Promise<void> {
    return this.#file.write(refusal)
  }

  /** @throws VltavaError INCONSISTENT_CLUSTER_ID if the directory is still of the history that was refused */
  async check(recoveryId: string | null): Promise<void> {
    const content = await this.#file.read()
    if (content.status === 'absent') return
    if (content.status !== 'ok' || !isObject(content.data))
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `A recovered cluster has refused this node, and ${this.#file.path} is unreadable. Delete that file while the recovered ` +
          'cluster runs, and start this node to see how it can join.',
      )
    if (content.data['recoveryId'] === recoveryId)
      throw new VltavaError('INCONSISTENT_CLUSTER_ID', String(content.data['reason']))
    await this.#file.remove()
  }
}
