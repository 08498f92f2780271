// A listener is *exposed* if it is on a non-loopback address. This file warns of exposed listeners that lack TLS or need no login. It also
// refuses to start one without TLS on a node that otherwise uses security, unless the operator has allowed that (SEC-06).
import type { Log } from '../../base/log.ts'
import type { Process } from '../../base/process.ts'
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import { isLoopbackHost } from '../../io/net/server-address.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataCache } from '../../security/common/metadata-cache.ts'
import {
  describeListener,
  type ListenerConfig,
  type PlannedListener,
  planListeners,
  SETTINGS_BY_PROTOCOL,
} from '../listeners/listener-plan.ts'

export class NetworkExposureCheck {
  readonly #textSettings: StaticSettings['texts']
  readonly #exposed: readonly PlannedListener[]
  /** The first exposed listener without TLS, unless the operator has allowed such listeners. */
  readonly #plaintextWithoutOptIn: PlannedListener | undefined
  #hasUsersOrAcls = false

  /** Throws INVALID_CONFIG if the settings forbid a listener of this node to serve without TLS. */
  constructor(config: ListenerConfig) {
    const { texts } = config
    this.#textSettings = texts
    // An unnamed Kafka listener may also be opened by default, unless its port is set to -1.
    const isKafkaOff =
      config.named.has('kafka.listener.port') && config.integers['kafka.listener.port'] === -1
    const hasKafka = config.roles.broker && !isKafkaOff
    const listeners = [
      ...planListeners(config, 'native'),
      ...(hasKafka ? planListeners(config, 'kafka') : []),
    ]
    this.#exposed = listeners.filter(({ host }) => !isLoopbackHost(host))
    this.#plaintextWithoutOptIn =
      texts['allow.plaintext.listeners'] === 'true'
        ? undefined
        : this.#exposed.find(({ tls }) => tls === 'off')
    if (this.#plaintextWithoutOptIn === undefined) return
    if (texts['allow.plaintext.listeners'] === 'false')
      throw this.#configError('allow.plaintext.listeners is false')
    if (texts.login !== 'off') throw this.#configError('logins are on')
    if (texts.authorizer === 'on') throw this.#configError('the authorizer is on')
    if (texts['ssl.certificate.location'] !== null) throw this.#configError('it has a certificate')
  }

  get warnings(): readonly string[] {
    const warnings = [
      ...this.#exposed.map((listener) => this.#plaintextWarning(listener)),
      ...this.#exposed.map((listener) => this.#anonymousAccessWarning(listener)),
    ]
    return [...new Set(warnings)].filter((text) => text !== null)
  }

  /**
   * Logs the warnings, and exits if a node without TLS finds users or ACLs in the metadata at startup. A running node only warns,
   * so that creating the first user does not stop the whole cluster.
   */
  watch(metadata: MetadataCache, { log, process }: { readonly log: Log; readonly process: Process }): void {
    for (const reason of this.warnings) log.warn('node-exposed', { reason })
    const plaintext = this.#plaintextWithoutOptIn
    if (plaintext === undefined) return
    // A broker's first metadata image contains everything up to its own registration.
    let isStarting = true
    metadata.onImage(({ users, acls }) => {
      const hadSome = this.#hasUsersOrAcls
      this.#hasUsersOrAcls = users.size + acls.size > 0
      if (this.#hasUsersOrAcls && !hadSome) {
        if (isStarting) process.fail(this.#configError('the cluster has users or rules').message, null)
        else log.warn('node-exposed', { reason: this.#plaintextWarning(plaintext) })
      }
      isStarting = false
    })
  }

  #plaintextWarning(listener: PlannedListener): string | null {
    if (listener.tls === 'required') return null
    const plain = `The node serves on ${describeHost(listener)} without TLS`
    if (listener.tls === 'optional') {
      // Another listener may depend on allow.plaintext.listeners.
      const fix =
        listener.name === null
          ? 'Remove allow.plaintext.listeners'
          : `Set ${listener.name}:SSL in listener.security.protocol.map`
      return `${plain} too. ${fix} once all callers use TLS.`
    }
    if (this.#hasUsersOrAcls)
      return `${plain}, and will not start so again, because the cluster has users or rules. ${this.#optInHint(listener)}`
    return `${plain}, so the network can read and change all traffic. ${this.#tlsHint(listener)}.`
  }

  #anonymousAccessWarning(listener: PlannedListener): string | null {
    const needsCertificate =
      this.#textSettings['ssl.client.auth'] === 'required' && listener.tls === 'required'
    if (needsCertificate || this.#textSettings.login === 'required') return null
    return `The node serves on ${listener.host} without requiring a login. Set login=required.`
  }

  #tlsHint({ name, securityProtocol }: PlannedListener): string {
    const steps = [
      ...(this.#textSettings['ssl.certificate.location'] === null
        ? ['ssl.certificate.location and ssl.key.location']
        : []),
      ...(securityProtocol === null ? [] : [`${name}:SSL in listener.security.protocol.map`]),
    ]
    return `Set ${steps.join(', and ')}`
  }

  #optInHint(listener: PlannedListener): string {
    return `${this.#tlsHint(listener)}, or allow.plaintext.listeners=true on a trusted network.`
  }

  #configError(because: string): VltavaError {
    const listener = this.#plaintextWithoutOptIn!
    const setting = listener.name === null ? 'listener.host' : SETTINGS_BY_PROTOCOL[listener.protocol].list
    return new VltavaError(
      'INVALID_CONFIG',
      `${setting}: the node may not listen on ${describeHost(listener)} without TLS, because ${because}. ${this.#optInHint(listener)}`,
    )
  }
}

function describeHost(listener: PlannedListener): string {
  return listener.name === null ? listener.host : `${listener.host} (${describeListener(listener)})`
}
