import { type Infer, integer, nullable, struct, text } from '../../base/schema.ts'
import { ERRORS, type ErrorName, errorNameForCode, VltavaError } from '../../model/errors.ts'

/** Longer error messages are truncated on the wire. */
export const DETAIL_MAX_CHARACTERS = 4_096

/** The error of one partition or topic inside a response that carries several. */
const errorSchema = struct({
  code: integer<number>(-1, 1_000_000),
  detail: text(DETAIL_MAX_CHARACTERS),
})

export type WireError = Infer<typeof errorSchema>

export const errorOrNoneSchema = nullable(errorSchema)

export function toWireError(error: VltavaError): WireError {
  return { code: ERRORS[error.code].code, detail: error.message.slice(0, DETAIL_MAX_CHARACTERS) }
}

export function wireError(code: ErrorName, detail?: string): WireError {
  return { code: ERRORS[code].code, detail: (detail ?? ERRORS[code].message).slice(0, DETAIL_MAX_CHARACTERS) }
}

export function wireErrorOrNone(
  error: { readonly code: ErrorName; readonly detail: string } | null,
): WireError | null {
  return error === null ? null : wireError(error.code, error.detail)
}

export function fromWireError(error: WireError): VltavaError {
  return new VltavaError(errorNameForCode(error.code), error.detail)
}
