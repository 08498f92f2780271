// `client.admin.users`: creates, lists and deletes users. Deleting a user also ends the *schedules* (repeating timers) that it has made.
import { alterUser, describeUsers } from '../../formats/protocol/security.ts'
import { listTimers } from '../../formats/protocol/timers.ts'
import { NEW_CREDENTIAL_PARAMS } from '../../io/net/scram-keys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { SCRAM_ITERATIONS_MAX, SCRAM_ITERATIONS_MIN, TIMER_PAGE_MAX } from '../../model/limits.ts'
import {
  SCRAM_MECHANISMS,
  type ScramMechanism,
  type UserListing,
  userNameValidationError,
} from '../../model/users.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { makeScramCredential } from '../common/auth.ts'
import {
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
  resolveOptions,
} from '../common/options.ts'
import {
  attemptWithin,
  fetchAllPages,
  REQUIRED_TEXT_OPTION,
  startCall,
  TIMEOUT_OPTIONS,
  type TimeoutOptions,
  throwIfInvalidArgument,
} from './admin-call.ts'
import { askLeader, type PendingTimer, timerPartitions } from './timer-admin.ts'

const PASSWORD_OPTION: Option<string> = {
  allowed: 'text that is not empty',
  check: (value) => typeof value === 'string' && value !== '',
  isSecret: true,
}

const USER_OPTIONS = {
  /** The user name, without `User:`. */
  name: REQUIRED_TEXT_OPTION,
  /** Hashed in the client; never sent to the broker. */
  password: PASSWORD_OPTION,
  /** The SCRAM mechanisms with which the user can authenticate. Default: both. */
  mechanisms: customOption<readonly ScramMechanism[]>({
    fallback: SCRAM_MECHANISMS,
    allowed: `a list with ${SCRAM_MECHANISMS.join(', ')} or both`,
    check: (value) =>
      Array.isArray(value) && value.length > 0 && value.every((name) => SCRAM_MECHANISMS.includes(name)),
  }),
  /** The PBKDF2 iteration count, 4,096 to 16,384. Default 4,096. */
  iterations: integerOption({
    min: SCRAM_ITERATIONS_MIN,
    max: SCRAM_ITERATIONS_MAX,
    fallback: NEW_CREDENTIAL_PARAMS.iterations,
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `users.create` and `users.setPassword`. */
export type UserOptions = OptionsInput<typeof USER_OPTIONS> & {
  readonly name: string
  readonly password: string
}

/** The result of `users.delete`. */
export interface DeletedUser {
  /** The schedules that have ended with the user, as they were just before the deletion. */
  readonly schedules: readonly PendingTimer[]
  /** false if `schedules` may lack some, because a broker did not list them in time, ACLs hid them, or there were over 10,000. */
  readonly isComplete: boolean
}

/**
 * Manages SCRAM users: `client.admin.users`. A change waits up to 2 s until it is in effect on every live broker.
 * @example
 * ```ts
 * import { randomBytes } from 'node:crypto'
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const password = randomBytes(24).toString('base64url')
 * await client.admin.users.create({ name: 'shop', password })
 * ```
 */
export class UserAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Creates a user who logs in with a password.
   * @throws VltavaError DUPLICATE_RESOURCE if the user exists; INVALID_ARGUMENT
   */
  create(options: UserOptions): Promise<void> {
    return this.#storeCredentials('create', options, 'users.create')
  }

  /** Replaces a user's credentials for all mechanisms. Throws RESOURCE_NOT_FOUND. */
  setPassword(options: UserOptions): Promise<void> {
    return this.#storeCredentials('replace', options, 'users.setPassword')
  }

  /**
   * Deletes a user, which ends its schedules, and resolves to a list of them. Its ACLs and quotas remain, and apply to a later user of the
   * same name.
   * @throws VltavaError RESOURCE_NOT_FOUND; POLICY_VIOLATION for the only principal that may change users and ACLs
   */
  async delete(name: string, options: TimeoutOptions = {}): Promise<DeletedUser> {
    const method = 'users.delete'
    throwIfInvalidArgument(
      typeof name === 'string'
        ? userNameValidationError(name)
        : `the name must be text, got a value of type ${typeof name}.`,
      method,
    )
    // Replacing a user's credentials by none deletes the user.
    const request = { name, mode: 'replace', credentials: [], removed: [] } as const
    // If a response was lost, the retry of a deletion that was applied gets RESOURCE_NOT_FOUND. The last argument of `run` names that code,
    // so that the error then says that this call may have deleted the user.
    return await startCall(this.#context, options, method).run(async (call) => {
      // The search comes first: the schedules are gone afterwards, and the caller may be deleting its own user.
      const deleted = await findUserSchedules(call, name)
      await call.send(alterUser, request, CONTROLLER)
      return deleted
    }, 'RESOURCE_NOT_FOUND')
  }

  /** Lists all users, sorted by name. */
  async list(options: TimeoutOptions = {}): Promise<readonly UserListing[]> {
    const call = startCall(this.#context, options, 'users.list')
    return fetchAllPages((after) => call.send(describeUsers, { after }, CONTROLLER))
  }

  async #storeCredentials(mode: 'create' | 'replace', options: UserOptions, method: string): Promise<void> {
    // Check the type here, because the generic error message would print the password.
    throwIfInvalidArgument(
      typeof options !== 'object' || Array.isArray(options)
        ? 'needs one object with name and password.'
        : null,
      method,
    )
    const { name, password, mechanisms, iterations, ...rest } = resolveOptions(USER_OPTIONS, options, method)
    throwIfInvalidArgument(userNameValidationError(name), method)
    const { environment } = this.#context
    await startCall(this.#context, rest, method).run(async (call) => {
      const credentials = await call.abort.step(() =>
        Promise.all(
          [...new Set(mechanisms)].map((mechanism) =>
            makeScramCredential(environment, { mechanism, password, iterations }),
          ),
        ),
      )
      await call.send(alterUser, { name, mode, credentials, removed: [] }, CONTROLLER)
    })
  }
}

/** The longest delay of the deletion, unless half of the call's time is less. */
const SEARCH_MAX_MS = 5_000
/** The search stops at this many schedules, which bounds the memory of the result. */
const SCHEDULES_MAX = 10_000

/**
 * Finds the schedules that the deletion of a user will end. The brokers end them by themselves, so a partition of the timer topic that does
 * not respond only shortens the list: it must not keep anybody from revoking a user's access.
 * @throws VltavaError UNSUPPORTED_VERSION if a broker would keep a schedule running; ABORTED, CLOSED
 */
async function findUserSchedules(call: Call, name: string): Promise<DeletedUser> {
  const principal = `User:${name}`
  const schedules: PendingTimer[] = []
  /** The schedules on brokers that would not end them with the user. */
  const surviving: PendingTimer[] = []
  /** Resolves to whether all of the partition's schedules were listed, by a broker that will end them. */
  const search = async (part: Call, partition: PartitionIndex): Promise<boolean> => {
    const query = { partition, topic: null, id: null, limit: TIMER_PAGE_MAX, schedulesOnly: true, principal }
    for (let page = await askLeader(part, listTimers, { ...query, after: null }); ; ) {
      const found = page.endsWithUser ? schedules : surviving
      for (const { id, ...timer } of page.timers)
        if (timer.schedule?.principal === principal) found.push({ ...timer, timerId: id } as PendingTimer)
      if (page.next === null || found.length > SCHEDULES_MAX) return page.next === null && found === schedules
      page = await askLeader(part, listTimers, { ...query, after: page.next })
    }
  }
  // If the search fails or runs out of time, `outcome` is the error, and the lists keep what was found until then.
  const outcome = await attemptWithin(call, Math.min(SEARCH_MAX_MS, call.remainingMs / 2), async (part) => {
    const partitions = await timerPartitions(part, null)
    const results = await Promise.allSettled(partitions.map((partition) => search(part, partition)))
    return results.every((result) => result.status === 'fulfilled' && result.value)
  })
  const [survivor] = surviving
  if (survivor !== undefined)
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `User ${JSON.stringify(name)} was not deleted: its schedule ${JSON.stringify(survivor.timerId)} of topic ${survivor.topic} is on a broker whose release would keep it running. Cancel the user's schedules, which "vltava timer list --schedules" shows, or upgrade the brokers.`,
    )
  return { schedules: schedules.toSorted((a, b) => a.dueMs - b.dueMs), isComplete: outcome === true }
}
