// Builds the errors of appends and gets. An error is `definite` if the call is known to have had no effect.
import { VltavaError } from '../../model/errors.ts'

/** A copy with another message or `definite`, which keeps what a failed condition has found. */
export function restated(error: VltavaError, detail: string, definite: boolean): VltavaError {
  const { code, retriable, cause, currentVersion, endOffset } = error
  return Object.assign(
    new VltavaError(code, detail, { definite, retriable, cause }),
    currentVersion !== undefined && { currentVersion },
    endOffset !== undefined && { endOffset },
  )
}

/** Sets `definite` to what the attempts of the call have shown, which overrides the default of the error's code. */
export function withDefinite(error: VltavaError, definite: boolean): VltavaError {
  if (definite) return error.definite ? error : restated(error, error.message, true)
  const detail = `${error.message} The outcome is unknown: an attempt was not confirmed, and may be stored.`
  return restated(error, detail, false)
}

export function mismatchedResponseError(api: string): VltavaError {
  const detail = `The response to ${api} does not match its request.`
  return new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false })
}
