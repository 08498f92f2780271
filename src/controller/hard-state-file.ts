// The metadata/hard-state file: Raft term and vote. A node that forgot its vote could vote twice in one term, so a missing or
// corrupt file is fatal (RAFT-02).

import type { HardState } from '../core/raft/raft.ts'
import { AtomicFile, isNonNegativeInteger, isObject } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { ControllerEnvironment } from './controller-environment.ts'

const INITIAL_HARD_STATE: HardState = { term: 0, votedFor: null }

export class HardStateFile {
  readonly #file: AtomicFile

  constructor(environment: ControllerEnvironment, metadataPath: string) {
    this.#file = new AtomicFile({
      ...environment,
      path: joinPath(metadataPath, 'hard-state'),
      format: 'hard-state',
      version: 1,
    })
  }

  /** Writes the initial hard state (term 0, no vote) if the file is missing. Call it before the node joins the quorum. */
  async createIfAbsent(): Promise<void> {
    const content = await this.#file.read()
    if (content.status === 'absent') await this.write(INITIAL_HARD_STATE)
  }

  async read(): Promise<HardState> {
    const content = await this.#file.read()
    switch (content.status) {
      case 'ok':
        return this.#parse(content.data)
      case 'absent':
        throw this.#storageError('is missing')
      case 'newer':
        throw this.#storageError(`has version ${content.version}, which a later release wrote`)
      case 'damaged':
        throw this.#storageError(`is damaged: ${content.reason}`)
    }
  }

  /** Resolves once the hard state is durable. */
  async write({ term, votedFor }: HardState): Promise<void> {
    await this.#file.write({ term, votedFor })
  }

  #parse(data: unknown): HardState {
    if (isObject(data)) {
      const { term, votedFor } = data as { readonly term?: unknown; readonly votedFor?: unknown }
      if (isNonNegativeInteger(term) && (votedFor === null || isNonNegativeInteger(votedFor)))
        return { term, votedFor }
    }
    throw this.#storageError('does not hold a term and a vote')
  }

  #storageError(problem: string): VltavaError {
    const detail =
      `${this.#file.path} ${problem}. Without it this node could vote twice in one term, so it does not start. ` +
      'Restore the file, or start with an empty data directory: the node then joins as a new voter.'
    return new VltavaError('STORAGE_ERROR', detail, { definite: true, retriable: false })
  }
}
