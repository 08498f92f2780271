// A consumer treats a failure of the object store like the same failure of a disk, so the native protocol reports it under that code.
// The message still names the store.

import type { WireError } from '../../../formats/protocol/error-schema.ts'
import { ERRORS, type ErrorName, errorNameForCode } from '../../../model/error-codes.ts'
import { VltavaError } from '../../../model/errors.ts'

const CODES_FOR_CONSUMERS: Readonly<Partial<Record<ErrorName, ErrorName>>> = {
  REMOTE_STORAGE_UNAVAILABLE: 'STORAGE_ERROR',
  REMOTE_OBJECT_DAMAGED: 'CORRUPT_MESSAGE',
}

export function toConsumerWireError(error: WireError): WireError {
  const name = CODES_FOR_CONSUMERS[errorNameForCode(error.code)]
  return name === undefined ? error : { ...error, code: ERRORS[name].code }
}

export function toConsumerError<Thrown>(thrown: Thrown): Thrown | VltavaError {
  if (!(thrown instanceof VltavaError)) return thrown
  const name = CODES_FOR_CONSUMERS[thrown.code]
  return name === undefined ? thrown : new VltavaError(name, thrown.message, { definite: true })
}

export function isStoreUnavailable(thrown: unknown): boolean {
  return thrown instanceof VltavaError && thrown.code === 'REMOTE_STORAGE_UNAVAILABLE'
}
