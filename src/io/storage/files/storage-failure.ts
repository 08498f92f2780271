// The failed state of a data directory, shared by all its logs. One failed fsync fails the directory permanently: it is unknown
// which bytes reached the disk, and a successful retry proves nothing (STO-12).
import { isError } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import { fileErrorCodeOf, isTransientError } from './file-system.ts'

export class StorageFailure {
  readonly #listeners = new Set<(error: unknown) => void>()
  #cause: { readonly error: unknown } | null = null

  get hasFailed(): boolean {
    return this.#cause !== null
  }

  /** Marks the directory as failed. Only the first call notifies the listeners. */
  markFailed(error: unknown): void {
    if (this.#cause !== null) return
    this.#cause = { error }
    for (const listener of [...this.#listeners]) listener(error)
    this.#listeners.clear()
  }

  onFailure(listener: (error: unknown) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** The error for an operation in flight, which may or may not have reached the disk. */
  unknownOutcomeError(): VltavaError {
    return this.#createError({ definite: false })
  }

  /** @throws VltavaError STORAGE_ERROR (definite: nothing was written) if the directory has failed. */
  throwIfFailed(): void {
    if (this.#cause !== null) throw this.#createError({ definite: true })
  }

  #createError({ definite }: { definite: boolean }): VltavaError {
    const message =
      'The data directory failed and takes no more writes; check the disk, then restart the broker.'
    return new VltavaError('STORAGE_ERROR', message, { cause: this.#cause?.error, definite })
  }
}

/** Like `isTransientError`, but also looks at the cause of a VltavaError. */
export function isTransientFailure(thrown: unknown): boolean {
  return isTransientError(thrown) || (thrown instanceof VltavaError && isTransientError(thrown.cause))
}

/** Whether an operator can fix the cause without a restart: disk space, descriptors, permissions, or a program that uses the files. */
export function isOperatorFixable(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown instanceof VltavaError ? thrown.cause : thrown)
  return isTransientFailure(thrown) || code === 'EACCES' || code === 'EPERM' || code === 'EBUSY'
}

export function storageError(thrown: unknown): unknown {
  if (thrown instanceof VltavaError || fileErrorCodeOf(thrown) === undefined) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('STORAGE_ERROR', message, { cause: thrown })
}
