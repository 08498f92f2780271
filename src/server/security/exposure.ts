// Security checks and warnings for a node that listens on a non-loopback address (SEC-06).
import type { Log } from '../../base/log.ts'
import type { Process } from '../../base/process.ts'
import type { MetadataCache } from '../../guard/common/metadata-cache.ts'
import type { StaticSettings } from '../../metadata/settings/current-settings.ts'
import { VltavaError } from '../../model/errors.ts'
import { isLoopbackHost } from '../../net/server-address.ts'

const TLS_HINT =
  'Set ssl.certificate.location and ssl.key.location, or allow.plaintext.listeners=true on a trusted network.'

export class NetworkExposureCheck {
  readonly #textSettings: StaticSettings['texts']
  readonly #host: string
  #hasUsersOrAcls = false

  /** Throws INVALID_CONFIG if the settings forbid this node to listen without TLS. */
  constructor({ texts }: StaticSettings) {
    this.#textSettings = texts
    this.#host = texts['listener.host'] ?? '127.0.0.1'
    if (!this.#isPlaintextWithoutOptIn) return
    if (texts['allow.plaintext.listeners'] === 'false')
      throw this.#configError('allow.plaintext.listeners is false')
    if (texts.login !== 'off') throw this.#configError('logins are on')
    if (texts.authorizer === 'on') throw this.#configError('the authorizer is on')
  }

  get warnings(): readonly string[] {
    if (isLoopbackHost(this.#host)) return []
    return [this.#plaintextWarning(), this.#anonymousAccessWarning()].filter((text) => text !== null)
  }

  /**
   * Logs the warnings, and exits if a node without TLS finds users or ACLs in the metadata at startup. A running node only warns,
   * so that creating the first user does not stop the whole cluster.
   */
  watch(
    metadata: MetadataCache,
    { log, process }: { readonly log: Log; readonly process: Pick<Process, 'fail'> },
  ): void {
    for (const reason of this.warnings) log.warn('node-exposed', { reason })
    if (!this.#isPlaintextWithoutOptIn) return
    // A broker's first metadata image contains everything up to its own registration.
    let isStarting = true
    metadata.onImage(({ users, acls }) => {
      const hadSome = this.#hasUsersOrAcls
      this.#hasUsersOrAcls = users.size + acls.size > 0
      if (this.#hasUsersOrAcls && !hadSome) {
        if (isStarting) process.fail(this.#configError('the cluster has users or rules').message, null)
        else log.warn('node-exposed', { reason: this.#plaintextWarning() })
      }
      isStarting = false
    })
  }

  get #hasTls(): boolean {
    return this.#textSettings['ssl.certificate.location'] !== null
  }

  get #allowsPlaintext(): boolean {
    return this.#textSettings['allow.plaintext.listeners'] === 'true'
  }

  get #isPlaintextWithoutOptIn(): boolean {
    return !isLoopbackHost(this.#host) && !this.#hasTls && !this.#allowsPlaintext
  }

  #plaintextWarning(): string | null {
    const plain = `The node serves on ${this.#host} without TLS`
    if (this.#hasTls)
      return this.#allowsPlaintext
        ? `${plain} too. Remove allow.plaintext.listeners once all callers use TLS.`
        : null
    if (this.#hasUsersOrAcls)
      return `${plain}, and will not start so again, because the cluster has users or rules. ${TLS_HINT}`
    return `${plain}, so the network can read and change all traffic. Set ssl.certificate.location and ssl.key.location.`
  }

  #anonymousAccessWarning(): string | null {
    const needsCertificate = this.#textSettings['ssl.client.auth'] === 'required' && !this.#allowsPlaintext
    if (needsCertificate || this.#textSettings.login === 'required') return null
    return `The node serves on ${this.#host} without requiring a login. Set login=required.`
  }

  #configError(because: string): VltavaError {
    return new VltavaError(
      'INVALID_CONFIG',
      `listener.host: the node may not listen on ${this.#host} without TLS, because ${because}. ${TLS_HINT}`,
    )
  }
}
