import { AssertionError } from '../../base/assert.ts'
import { toWireError, type WireError, wireError } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'

/**
 * Converts an exception to a partition's error in a response. The message of an unexpected error is withheld, because it may
 * reveal paths and addresses. An AssertionError is rethrown to end the process.
 */
export function toPartitionError(thrown: unknown): WireError {
  if (thrown instanceof AssertionError) throw thrown
  return thrown instanceof VltavaError ? toWireError(thrown) : wireError('UNKNOWN_SERVER_ERROR')
}
