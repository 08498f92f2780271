import { messageWithCauses } from '../base/error-causes.ts'
import { isError } from '../base/type-checks.ts'
import { ERRORS, type ErrorName } from './error-codes.ts'
import type { LeaderEpoch, Offset } from './ids.ts'

/** An offset in a partition, and the leader epoch of the record before it. */
export interface EpochPosition {
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export interface VltavaErrorOptions {
  readonly cause?: unknown
  /** Overrides the default in the error table. For example, a delivery timeout is indefinite once the request was sent. */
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
  /** For LOG_TRUNCATED: records read before this offset may still be in the log. null for other codes. */
  readonly divergence: EpochPosition | null

  /** @param detail states the invalid value, the allowed ones and the remedy. Defaults to the message in the error table */
  constructor(code: ErrorName, detail?: string, options: VltavaErrorOptions = {}) {
    super(detail ?? ERRORS[code].message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? ERRORS[code].retriable
    this.definite = options.definite ?? ERRORS[code].definite
    this.divergence = options.divergence ?? null
  }

  /** Without this, `JSON.stringify` omits the message and the cause. */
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

/** Wraps any other thrown value as the cause of an UNKNOWN_SERVER_ERROR. */
export function toVltavaError(thrown: unknown): VltavaError {
  if (thrown instanceof VltavaError) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('UNKNOWN_SERVER_ERROR', message, { cause: thrown })
}
