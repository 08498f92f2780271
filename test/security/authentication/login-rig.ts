import { seededRandom } from '../../../src/base/random.ts'
import { makeScramCredential } from '../../../src/client/common/auth.ts'
import { ScramClient } from '../../../src/client/common/scram-client.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { buildClientFirst, buildOAuthBearerMessage } from '../../../src/core/security/sasl-messages.ts'
import type { TlsInfo } from '../../../src/io/net/tls.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { createNodeMac, createSyncHashing } from '../../../src/io/platform/node/node-crypto.ts'
import { ANONYMOUS } from '../../../src/model/login.ts'
import type { ScramCredential, ScramMechanism } from '../../../src/model/users.ts'
import {
  Authenticator,
  type AuthenticatorOptions,
} from '../../../src/security/authentication/authenticator.ts'
import { LoginSession } from '../../../src/security/authentication/login-session.ts'
import { AuditLog } from '../../../src/security/common/audit-log.ts'
import { MetadataCache } from '../../../src/security/common/metadata-cache.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { settle } from '../../io/net/settle.ts'
import { CLUSTER, SECRET } from '../../io/net/test-node.ts'

const TLS: TlsInfo = { subject: null, expiresAtMs: null }

/** An authenticator whose metadata and clock the test drives. */
export class LoginRig {
  readonly clock = new ManualClock()
  readonly log = new RecordingLog()
  readonly environment = {
    clock: this.clock,
    log: this.log,
    random: seededRandom(1),
    cpu: createNodeCpu(),
    mac: createNodeMac(),
    hashing: createSyncHashing(),
  }
  readonly metadata = new MetadataCache()
  readonly audit = new AuditLog(this)
  readonly authenticator: Authenticator
  /** The reasons for which logins ended. */
  readonly ends: string[] = []

  constructor(options: Partial<AuthenticatorOptions> = {}) {
    this.authenticator = new Authenticator({
      environment: this.environment,
      metadata: this.metadata,
      audit: this.audit,
      mode: 'required',
      mechanisms: ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN', 'OAUTHBEARER'],
      secret: SECRET,
      fetchCommitOffset: () => Promise.resolve(0),
      checkJwt: null,
      ...options,
    })
  }

  store(name: string, credential: ScramCredential): void {
    const image = this.metadata.image ?? { ...EMPTY_IMAGE, clusterId: CLUSTER }
    const users = new Map(image.users).set(name, { name, credentials: [credential] })
    this.metadata.update({ ...image, users, metadataOffset: image.metadataOffset + 1 })
  }

  async withUser(
    name = 'alice',
    password = 'right',
    mechanism: ScramMechanism = 'SCRAM-SHA-256',
  ): Promise<this> {
    this.store(name, await makeScramCredential(this.environment, { mechanism, password }))
    return this
  }

  session(tls: TlsInfo | null = TLS): LoginSession {
    const connection = { login: ANONYMOUS, tls, isOpen: true, onClose: () => {} }
    return new LoginSession(this.authenticator, {
      protocol: 'native',
      remoteAddress: '192.0.2.1',
      connection,
      closeConnection: (reason) => this.ends.push(reason),
    })
  }

  /** @param onTheWay may change each message of the client */
  scram(
    user: string,
    password: string,
    onTheWay = (message: string): string | Promise<string> => message,
  ): Promise<void> {
    const session = this.session()
    const client = new ScramClient(this.environment.hashing, { user, password })
    return client.prove(
      buildClientFirst(user, 'nonce'),
      async (message) => (await session.handleSaslMessage(client.mechanism, await onTheWay(message))).message,
    )
  }

  async plain(user: string, password: string, session = this.session()): Promise<void> {
    await session.handleSaslMessage('PLAIN', `\0${user}\0${password}`)
  }

  /** @returns the principal */
  async bearer(token: string): Promise<string> {
    const session = this.session()
    await session.handleSaslMessage('OAUTHBEARER', buildOAuthBearerMessage(token))
    return session.grant!.login.principal
  }

  /** Lets up to five seconds pass until the work is done. */
  async done<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const finish = (): void => {
      isDone = true
    }
    work.then(finish, finish)
    for (let turn = 0; turn < 100; turn++) {
      await settle(this.clock)
      if (isDone) break
      this.clock.advance(50)
    }
    return work
  }
}
