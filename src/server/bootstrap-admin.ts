// Creates the first user of a cluster from a password file, so that a cluster can require authentication from its first start.

import type { BrokerNode } from '../broker/broker-node.ts'
import { makeScramCredential } from '../client/common/auth.ts'
import { alterUser } from '../formats/protocol/security.ts'
import { VltavaError } from '../model/errors.ts'
import { SCRAM_MECHANISMS, userNameValidationError } from '../model/users.ts'
import type { NodeConfig } from './config.ts'
import { invalidSettingError } from './config-sources.ts'
import type { Environment } from './node-environment.ts'
import {
  CREDENTIAL_FILE_MAX_BYTES,
  cannotBeRead,
  parsePasswordFile,
  readBoundedFileSync,
} from './security/input-files.ts'

const FILE_SETTING = 'bootstrap.admin.password.file'
const USER_SETTING = 'bootstrap.admin.user'
const POLL_INTERVAL_MS = 50
const REQUEST_TIMEOUT_MS = 5_000
const RETRY_BACKOFF_MS = 5_000

interface AdminLogin {
  readonly name: string
  readonly password: string
}

/** Returns null if no bootstrap admin is configured, or the node is no broker. Throws INVALID_CONFIG. */
export function readBootstrapAdmin({ texts, named, roles, rules }: NodeConfig): AdminLogin | null {
  const path = texts[FILE_SETTING]
  if (path === null && named.has(USER_SETTING))
    throw invalidSettingError(USER_SETTING, `needs a password; name a file with it in ${FILE_SETTING}`)
  if (path === null || !roles.broker) return null
  if (texts.login === 'off')
    throw invalidSettingError(FILE_SETTING, 'has no effect without authentication; set login to required')
  const name = texts[USER_SETTING]!
  const problem = userNameValidationError(name)
  if (problem !== null) throw invalidSettingError(USER_SETTING, problem)
  if (rules.isOn && !rules.superUsers.has(`User:${name}`)) {
    throw invalidSettingError(
      'super.users',
      `does not list the bootstrap admin, who could then do nothing; add User:${name}`,
    )
  }
  const invalid = (why: string): Error => invalidSettingError(FILE_SETTING, `${path} ${why}`)
  return { name, password: parsePasswordFile(readPasswordFile(path), invalid) }
}

function readPasswordFile(path: string): Uint8Array {
  try {
    return readBoundedFileSync(path, CREDENTIAL_FILE_MAX_BYTES)
  } catch (error) {
    // Omit the path and the cause, since users sometimes give the password itself instead of a path.
    throw invalidSettingError(FILE_SETTING, `the file ${cannotBeRead(path, error)}`)
  }
}

/** Every broker may try. The controller lets one of them create the user, and never overwrites its password. */
export class BootstrapAdmin {
  readonly #environment: Environment
  readonly #login: AdminLogin
  #broker: BrokerNode | null = null
  #hasSeenUser = false

  constructor(environment: Environment, login: AdminLogin) {
    this.#environment = environment
    this.#login = login
  }

  /** The node is not ready until it knows a user, because clients treat a failed login as fatal. */
  get isPending(): boolean {
    this.#hasSeenUser ||= (this.#broker?.image.users.size ?? 0) > 0
    return !this.#hasSeenUser
  }

  start(broker: BrokerNode): void {
    this.#broker = broker
    const { tasks } = broker
    const onFailure = ({ message }: VltavaError): void =>
      this.#environment.log.warn('bootstrap-admin-failed', { user: this.#login.name, reason: message })
    const onError = { retry: VltavaError, backoff: RETRY_BACKOFF_MS, onFailure }
    tasks.spawn({ name: 'bootstrap-admin', onError }, async () => {
      // Only a ready broker has current metadata, and so knows that the cluster has no users.
      while (!tasks.isStopped && !broker.isReady) await tasks.sleep(POLL_INTERVAL_MS)
      if (!tasks.isStopped && this.isPending) await this.#create(broker)
    })
  }

  async #create(broker: BrokerNode): Promise<void> {
    const { name, password } = this.#login
    const { log } = this.#environment
    const credentials = await Promise.all(
      SCRAM_MECHANISMS.map((mechanism) => makeScramCredential(this.#environment, { mechanism, password })),
    )
    const request = { name, mode: 'create', credentials, removed: [], timeoutMs: REQUEST_TIMEOUT_MS } as const
    try {
      await broker.forward(alterUser, request)
      log.info('bootstrap-admin-created', { user: name })
    } catch (error) {
      if (!(error instanceof VltavaError && error.code === 'DUPLICATE_RESOURCE')) throw error
    }
  }
}
