import { messageWithCauses } from '../base/error-causes.ts'
import { isError } from '../base/type-checks.ts'
import { ERRORS, type ErrorName } from './error-codes.ts'
import type { LeaderEpoch, Offset } from './ids.ts'

/** A place in a partition, and the leader epoch of the record before it. */
export interface EpochPosition {
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export interface VltavaErrorOptions {
  readonly cause?: unknown
  /** Overrides the value of the table. For example, a delivery time-out is indefinite once the request was sent. */
  readonly definite?: boolean
  readonly retriable?: boolean
  readonly divergence?: EpochPosition
}

/**
 * The public error class. `code` is a name in the error table. `retriable`: the same call can succeed later. `definite`: the
 * operation had no effect.
 */
export class VltavaError extends Error {
  override readonly name = 'VltavaError'
  readonly code: ErrorName
  readonly retriable: boolean
  readonly definite: boolean
  /** With LOG_TRUNCATED: the log may still have the records that were read up to here. null with other codes. */
  readonly divergence: EpochPosition | null

  /** @param detail the wrong value, the allowed ones and the remedy. Default: the message of the table */
  constructor(code: ErrorName, detail?: string, options: VltavaErrorOptions = {}) {
    super(detail ?? ERRORS[code].message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? ERRORS[code].retriable
    this.definite = options.definite ?? ERRORS[code].definite
    this.divergence = options.divergence ?? null
  }

  /** Without it, `JSON.stringify` leaves out the message and the cause of an error. */
  toJSON(): Readonly<Record<string, unknown>> {
    const { name, code, message, retriable, definite, divergence } = this
    const cause = this.cause === undefined ? {} : { cause: messageWithCauses(this.cause) }
    return {
      name,
      code,
      message,
      retriable,
      definite,
      ...(divergence === null ? {} : { divergence }),
      ...cause,
    }
  }
}

/** Makes a VltavaError of any thrown value. Other errors become the cause of an UNKNOWN_SERVER_ERROR. */
export function toVltavaError(thrown: unknown): VltavaError {
  if (thrown instanceof VltavaError) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('UNKNOWN_SERVER_ERROR', message, { cause: thrown })
}
