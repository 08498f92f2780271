// The state "failed" of a data directory, which all its parts share. One failed fsync fails the directory for good: it is unknown
// which bytes reached the disk, and a successful retry proves nothing (STO-12).

import { isError } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import { fileErrorCodeOf, isPassing } from './file-system.ts'

/** Trips once, for good. */
export class StorageFailure {
  readonly #listeners = new Set<(error: unknown) => void>()
  #cause: { readonly error: unknown } | null = null

  get isTripped(): boolean {
    return this.#cause !== null
  }

  /** The first call tells every listener; later ones change nothing. */
  trip(error: unknown): void {
    if (this.#cause !== null) return
    this.#cause = { error }
    for (const listener of [...this.#listeners]) listener(error)
    this.#listeners.clear()
  }

  /** @returns a function that ends the subscription. */
  onTrip(listener: (error: unknown) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** The error for an operation that was under way: it may or may not have reached the disk. */
  indefiniteError(): VltavaError {
    return this.#errorOf({ definite: false })
  }

  /** @throws VltavaError STORAGE_ERROR, definite, when the directory has failed. */
  check(): void {
    if (this.#cause !== null) throw this.#errorOf({ definite: true })
  }

  #errorOf({ definite }: { definite: boolean }): VltavaError {
    const message =
      'The data directory failed and takes no more writes; check the disk, then restart the broker.'
    return new VltavaError('STORAGE_ERROR', message, { cause: this.#cause?.error, definite })
  }
}

/** Whether an error of a log or a directory means that disk space or descriptors ran out: the call can succeed later. */
export function isPassingFailure(thrown: unknown): boolean {
  return isPassing(thrown) || (thrown instanceof VltavaError && isPassing(thrown.cause))
}

/** Whether an operator can remove the cause while the node runs: space, descriptors or permissions. */
export function isMendable(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown instanceof VltavaError ? thrown.cause : thrown)
  return isPassingFailure(thrown) || code === 'EACCES' || code === 'EPERM'
}

/** Turns an error of the file system into STORAGE_ERROR. Other errors stay as they are. */
export function storageError(thrown: unknown): unknown {
  if (thrown instanceof VltavaError || fileErrorCodeOf(thrown) === undefined) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('STORAGE_ERROR', message, { cause: thrown })
}
