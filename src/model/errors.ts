import { brandErrorClass } from '../base/error-brand.ts'
import { messageWithCauses } from '../base/error-causes.ts'
import { isError } from '../base/type-checks.ts'
import { ERRORS, type ErrorName } from './error-codes.ts'
import type { LeaderEpoch, Offset } from './ids.ts'

/** An offset in a partition, and the leader epoch of the record before it. */
export interface EpochPosition {
  /** The offset in the partition. */
  readonly offset: Offset
  /** The leader epoch of the record before `offset`. */
  readonly leaderEpoch: LeaderEpoch
}

/** The options of `new VltavaError()`. */
export interface VltavaErrorOptions {
  /** The error that led to this one. */
  readonly cause?: unknown
  /** Overrides the default in the error table. For example, a delivery timeout is indefinite once the request was sent. */
  readonly definite?: boolean
  /** Overrides the default in the error table. */
  readonly retriable?: boolean
  /** For LOG_TRUNCATED: where the log diverges from what was read. */
  readonly divergence?: EpochPosition
}

/**
 * The error that the client, the server and the test cluster throw. Branch on its `code`, because messages can change.
 * @example
 * ```ts
 * import { createClient, VltavaError } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * try {
 *   await client.admin.deleteTopic('orders')
 * } catch (error) {
 *   if (!(error instanceof VltavaError) || error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
 *   console.log('The topic was already gone.')
 * }
 * ```
 */
export class VltavaError extends Error {
  static {
    brandErrorClass(VltavaError, 'vltava.error')
  }

  override readonly name = 'VltavaError'
  /** What went wrong, as a name in the error table, such as `UNKNOWN_TOPIC_OR_PARTITION`. */
  readonly code: ErrorName
  /** Whether the same call can succeed later. */
  readonly retriable: boolean
  /** Whether the operation certainly had no effect. If false, a record may have been stored, or a change applied. */
  readonly definite: boolean
  /** For LOG_TRUNCATED: records read before this offset may still be in the log. null for other codes. */
  readonly divergence: EpochPosition | null
  /** For CONDITION_FAILED with `ifVersion`: the key's version, or null if the key is absent. */
  declare readonly currentVersion?: string | null
  /** For CONDITION_FAILED with `ifEndOffset`: the offset at which the partition ends. */
  declare readonly endOffset?: Offset

  /**
   * Creates an error, for example in a mock of the client.
   * @param detail states the invalid value, the allowed ones and the remedy. Defaults to the message in the error table
   */
  constructor(code: ErrorName, detail?: string, options: VltavaErrorOptions = {}) {
    super(detail ?? ERRORS[code].message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? ERRORS[code].retriable
    this.definite = options.definite ?? ERRORS[code].definite
    this.divergence = options.divergence ?? null
  }

  /** Makes `JSON.stringify` include the message and the cause. */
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

export function isCodecUnavailable(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && thrown.code === 'CODEC_UNAVAILABLE'
}
