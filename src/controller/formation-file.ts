// The metadata/formation file of a controller. A *formation* is the identity that a cluster gets at its first start: its id, and its
// initial voters, each as a node id and a data directory id. The file also stores how this node takes part in the Raft quorum.
//
// A *learner* follows the Raft log without a vote. *Auto-join* is the active controller giving a learner a vote without an operator.

import { type Infer, SchemaError } from '../base/schema.ts'
import { clusterBootstrapSchema } from '../formats/protocol/quorum.ts'
import { AtomicFile, isObject } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import { directoryIdSchema } from '../model/id-schemas.ts'
import type { DirectoryId } from '../model/ids.ts'
import type { ControllerEnvironment } from './controller-environment.ts'

export type Formation = Infer<typeof clusterBootstrapSchema>

export interface QuorumMembership {
  readonly formation: Formation
  /** Whether this data directory belongs to one of the initial voters and has not lost its Raft state. */
  readonly isVoter: boolean
  /**
   * Whether the node joins the controller quorum with this data directory, as an initial voter or as a learner. False if the
   * directory has lost a part of its Raft state.
   */
  readonly takesPart: boolean
  /**
   * The id that the quorum knows this directory by, in place of its own id. It is set if the directory belonged to the cluster before it
   * had its present Raft state. The directory may have voted under its own id and forgotten that, so that id must never vote again
   * (RAFT-23). The node's broker keeps the directory's own id, so the controller still trusts its logs.
   */
  readonly voterDirectoryId?: DirectoryId
  /**
   * Whether the directory joined as a learner under a release with auto-join, and has had no vote that the metadata does not record. Absent
   * means false, as in the files of releases up to 0.3.0.
   *
   * Auto-join must not give back a vote that an operator has removed. If this is true, any such removal is recorded in the metadata, so
   * auto-join can tell whether it may give the directory a vote.
   */
  readonly isNewcomer?: boolean
}

export class FormationFile {
  readonly #file: AtomicFile

  constructor(environment: ControllerEnvironment, metadataPath: string) {
    this.#file = new AtomicFile({
      ...environment,
      path: joinPath(metadataPath, 'formation'),
      format: 'formation',
      version: 1,
    })
  }

  /** Returns null if the file is absent. Throws STORAGE_ERROR if it is unreadable, since this node then cannot know whether it may vote. */
  async read(): Promise<QuorumMembership | null> {
    const content = await this.#file.read()
    switch (content.status) {
      case 'absent':
        return null
      case 'ok':
        return this.#parse(content.data)
      case 'newer':
        throw this.#storageError(
          `has version ${content.version}, which a later release wrote; start that release`,
        )
      case 'damaged':
        throw this.#storageError(
          `is damaged (${content.reason}); restore it, or start with an empty data directory`,
        )
    }
  }

  async write(membership: QuorumMembership): Promise<void> {
    const { formation, isVoter, takesPart, voterDirectoryId, isNewcomer } = membership
    const { clusterId, voters } = formation
    const orderedVoters = voters.map(({ nodeId, directoryId }) => ({ nodeId, directoryId }))
    await this.#file.write({
      clusterId,
      voters: orderedVoters,
      isVoter,
      takesPart,
      ...(voterDirectoryId !== undefined && { voterDirectoryId }),
      ...(isNewcomer === true && { isNewcomer }),
    })
  }

  #parse(data: unknown): QuorumMembership {
    const fields = (isObject(data) ? data : {}) as Partial<
      Record<'clusterId' | 'voters' | 'isVoter' | 'takesPart' | 'voterDirectoryId' | 'isNewcomer', unknown>
    >
    const { clusterId, voters, isVoter, takesPart } = fields
    if (typeof isVoter !== 'boolean' || typeof takesPart !== 'boolean' || !Array.isArray(voters))
      throw this.#storageError('does not hold a formation')
    const wireVoters = voters.map((voter: unknown) => (isObject(voter) ? Object.values(voter) : null))
    try {
      const formation = clusterBootstrapSchema.decode([clusterId, wireVoters], 'formation')
      const membership = {
        formation,
        isVoter,
        takesPart,
        ...(fields.isNewcomer === true && { isNewcomer: true }),
      }
      if (fields.voterDirectoryId === undefined) return membership
      const voterDirectoryId = directoryIdSchema.decode(fields.voterDirectoryId, 'voterDirectoryId')
      // Releases up to 0.6.0 stored `takesPart: false` beside this id.
      return { ...membership, takesPart: true, voterDirectoryId }
    } catch (error) {
      if (!(error instanceof SchemaError)) throw error
      throw this.#storageError(`does not hold a formation (${error.message})`)
    }
  }

  #storageError(problem: string): VltavaError {
    return new VltavaError('STORAGE_ERROR', `${this.#file.path} ${problem}.`, {
      definite: true,
      retriable: false,
    })
  }
}
