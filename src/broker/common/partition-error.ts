import { AssertionError } from '../../base/assert.ts'
import { VltavaError } from '../../model/errors.ts'
import { toWireError, type WireError, wireError } from '../../protocol/error-schema.ts'

/**
 * Converts an exception to the error for one partition of a response. The message of an unexpected error is withheld, because it
 * may reveal paths and addresses.
 * @throws AssertionError unchanged, so that it ends the process
 */
export function toPartitionError(thrown: unknown): WireError {
  if (thrown instanceof AssertionError) throw thrown
  return thrown instanceof VltavaError ? toWireError(thrown) : wireError('UNKNOWN_SERVER_ERROR')
}
