import { createToken } from '../../formats/protocol/security.ts'
import { TOKEN_LIFETIME_MAX_MS } from '../../model/limits.ts'
import { type Scope, scopesValidationError } from '../../model/login.ts'
import { ANY_BROKER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { booleanOption, integerOption, type Option, resolveOptions } from '../common/options.ts'
import {
  REQUIRED_TEXT_OPTION,
  startCall,
  TIMEOUT_OPTIONS,
  type TimeoutOptions,
  throwIfInvalidArgument,
} from './admin-call.ts'

/** A topic, some of its keys, or a group that a token may read or write. */
export interface TokenScope extends Omit<Scope, 'isPrefix'> {
  /** Whether `name` is a prefix. Default false. */
  readonly isPrefix?: boolean | undefined
}

/** The options of `tokens.create`. */
export interface CreateTokenOptions extends TimeoutOptions {
  /** What the token may access: 1 to 64 scopes. A group consumer needs `read` on its group and on its topics. */
  readonly scopes: readonly TokenScope[]
  /** How long the token is valid: 1,000 to 86,400,000 ms, default 900,000. It never outlives this client's own login. */
  readonly lifetimeMs?: number | undefined
}

/** The result of `tokens.create`. */
export interface CreatedToken {
  /** The token to pass in `auth: { token }`, or to use with OAUTHBEARER in Kafka clients. */
  readonly token: string
  /** The principal that the token authenticates as. */
  readonly principal: string
  /** When the token expires, in milliseconds since 1970. */
  readonly expiresAtMs: number
}

const CALL_NAME = 'admin.tokens.create'

const TOKEN_OPTIONS = {
  scopes: { allowed: 'a list of { resource, name, access }', check: Array.isArray } as Option<
    readonly TokenScope[]
  >,
  lifetimeMs: integerOption({ min: 1_000, max: TOKEN_LIFETIME_MAX_MS, fallback: 900_000 }),
  ...TIMEOUT_OPTIONS,
} as const

const KEY_OPTION: Option<string | undefined> = { ...REQUIRED_TEXT_OPTION, fallback: { value: undefined } }

const SCOPE_FIELDS = {
  resource: {
    allowed: '"topic" or "group", or "topic-key" for some keys of a topic',
    check: (value) => value === 'topic' || value === 'group' || value === 'topic-key',
  } as Option<Scope['resource']>,
  name: REQUIRED_TEXT_OPTION,
  isPrefix: booleanOption(false),
  access: {
    allowed: '"read" or "write"',
    check: (value) => value === 'read' || value === 'write',
  } as Option<Scope['access']>,
  key: KEY_OPTION,
  keyPrefix: KEY_OPTION,
} as const

/**
 * Creates short-lived tokens for programs that must not hold a password, such as web pages: `client.admin.tokens`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * const auth = { user: 'web', password: process.env.WEB_PASSWORD! }
 * await using client = createClient({ bootstrap: 'wss://127.0.0.1:7101', auth })
 * const { token, expiresAtMs } = await client.admin.tokens.create({
 *   scopes: [{ resource: 'topic', name: 'prices', access: 'read' }],
 *   lifetimeMs: 10 * 60_000,
 * })
 * ```
 */
export class TokenAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Creates a token with this client's permissions, limited to the scopes. Changing the user's password invalidates it.
   * @throws VltavaError INVALID_ARGUMENT; CLUSTER_AUTHORIZATION_FAILED if this client is anonymous or uses such a token itself;
   * INVALID_REQUEST if the cluster does not accept tokens
   */
  async create(options: CreateTokenOptions): Promise<CreatedToken> {
    const { scopes: input, lifetimeMs, ...rest } = resolveOptions(TOKEN_OPTIONS, options, CALL_NAME)
    const scopes = input.map((scope, index) =>
      resolveOptions(SCOPE_FIELDS, scope, `${CALL_NAME}: scopes[${index}]`),
    )
    throwIfInvalidArgument(scopesValidationError(scopes), CALL_NAME)
    const call = startCall(this.#context, rest, CALL_NAME)
    return await call.send(createToken, { scopes, lifetimeMs }, ANY_BROKER)
  }
}
