// The TLS of a node or the gateway: checks its settings, and keeps its certificate, key and CAs loaded.

import type { Clock, Timer } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import { type CertificateInfo, certificateInfo, issuerValidities } from '../../io/net/node/tls-credentials.ts'
import type { ListenerTls, TlsCredentials } from '../../io/net/tls.ts'
import { type Transport, withCredentials, withForcedTls } from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { interBrokerListener } from '../listeners/listener-plan.ts'
import { TLS_FILE_SETTINGS } from './input-files.ts'
import { parseTlsFiles, readTlsFiles, type TlsFiles } from './tls-files.ts'

interface TlsConfig extends Pick<ListenerTls, 'clientAuth'> {
  readonly paths: { readonly cert: string; readonly key: string; readonly ca: string | null }
  readonly dialsPeersInPlaintext: boolean
}

/** Returns null for a node without TLS. Throws INVALID_CONFIG for contradictory settings. */
export function readTlsConfig(config: StaticSettings): TlsConfig | null {
  const { texts } = config
  const { [TLS_FILE_SETTINGS.cert]: cert, [TLS_FILE_SETTINGS.key]: key, [TLS_FILE_SETTINGS.ca]: ca } = texts
  const clientAuth = texts['ssl.client.auth'] as TlsConfig['clientAuth']
  const interBrokerProtocol = texts['security.inter.broker.protocol']
  if (cert === null) {
    // A node without TLS may still need ssl.ca.location for its identity provider.
    const isCaUnused = ca !== null && !texts['sasl.oauthbearer.jwks.endpoint.url']?.startsWith('https:')
    if (key === null && !isCaUnused && clientAuth === 'none' && interBrokerProtocol !== 'ssl') return null
    throw new VltavaError(
      'INVALID_CONFIG',
      'ssl.certificate.location: is missing, but other settings ask for TLS; name the certificate of this node.',
    )
  }
  if (key === null)
    throw new VltavaError(
      'INVALID_CONFIG',
      'ssl.key.location: is missing; name the private key of ssl.certificate.location.',
    )
  if (clientAuth !== 'none' && ca === null)
    throw new VltavaError(
      'INVALID_CONFIG',
      'ssl.client.auth: needs ssl.ca.location, or every public authority could name your clients.',
    )
  const { tls } = interBrokerListener(config)
  const dialsPeersInPlaintext = interBrokerProtocol === 'plaintext' || tls === 'off'
  if (dialsPeersInPlaintext && tls === 'required')
    throw new VltavaError(
      'INVALID_CONFIG',
      'security.inter.broker.protocol: PLAINTEXT needs allow.plaintext.listeners=true, or the nodes would refuse each other.',
    )
  return { paths: { cert, key, ca }, clientAuth, dialsPeersInPlaintext }
}

export const RELOAD_INTERVAL_MS = 1_000
/** Warn during this final fraction of the certificate's lifetime. Renewal tools act in the last third. */
const EXPIRY_WARNING_FRACTION = 0.1
/** The warning about a CA starts at most this long before its expiry, since a tenth of a CA's lifetime would be years. */
const CA_EXPIRY_WARNING_MAX_MS = 30 * 24 * 60 * 60 * 1_000

interface NodeTlsOptions {
  readonly config: TlsConfig
  /** What messages call the files. Default: the settings of a node. */
  readonly names?: TlsFiles['names']
  readonly hasPeers: boolean
  readonly clock: Clock
  readonly log: Log
}

interface LoadedTls {
  readonly rawPemFiles: TlsCredentials
  readonly credentials: TlsCredentials
  readonly outgoingCredentials: TlsCredentials
  readonly certificate: CertificateInfo
  readonly issuers: ReturnType<typeof issuerValidities>
}

/** Hot-reloads a node's TLS files by polling, because file watchers miss the symlink swaps of Kubernetes and certbot. */
export class NodeTls {
  readonly listener: Omit<ListenerTls, 'allowsPlain'>
  readonly #options: NodeTlsOptions
  #loadedTls: LoadedTls
  #lastReadCredentials: TlsCredentials
  #reloadErrorMessage: string | null = null
  #loggedExpiryWarning: string | null = null
  #reloadTimer: Timer | null = null

  private constructor(options: NodeTlsOptions, credentials: TlsCredentials) {
    const { clientAuth } = options.config
    this.#options = options
    this.#loadedTls = parseAndCheckTlsFiles(credentials, options)
    this.#lastReadCredentials = credentials
    this.listener = { clientAuth, credentials: () => this.#loadedTls.credentials }
  }

  /** Throws INVALID_CONFIG if the TLS files are unusable. */
  static async open(options: NodeTlsOptions): Promise<NodeTls> {
    return new NodeTls(options, await readTlsFiles(tlsFiles(options)))
  }

  /** TLS warnings for the public /readyz endpoint; they contain no file paths. */
  get warnings(): readonly string[] {
    const stale = 'The node cannot use its changed TLS files; see tls-reload-failed in its log.'
    return [this.#reloadErrorMessage === null ? null : stale, this.#expiryWarning()].filter(
      (text) => text !== null,
    )
  }

  *problems(): Iterable<NodeFinding> {
    const { certificate, issuers } = this.#loadedTls
    const nowMs = this.#options.clock.wallMs()
    // After the expiry, new connections fail, and a node that is stopped cannot join again.
    const expiry = (what: string, validTo: string, advice: string): NodeFinding =>
      Date.parse(validTo) < nowMs
        ? {
            code: 'certificate-expiring',
            severity: 'degraded',
            message: `${what} expired on ${validTo}`,
            advice,
          }
        : { code: 'certificate-expiring', message: `${what} expires on ${validTo}`, advice }
    if (isEnding(certificate, nowMs)) {
      const advice = 'Renew the file in ssl.certificate.location. The node loads it without a restart.'
      yield expiry('its certificate', certificate.validTo, advice)
    }
    for (const issuer of issuers) {
      if (!isEnding(issuer, nowMs) || Date.parse(issuer.validTo) - nowMs > CA_EXPIRY_WARNING_MAX_MS) continue
      const advice =
        'Make all nodes and clients trust a new CA beside this one. Then issue new certificates with it.'
      yield expiry(
        `the CA of its certificate (${issuer.subject.replaceAll('\n', ', ')})`,
        issuer.validTo,
        advice,
      )
    }
    if (this.#reloadErrorMessage !== null) {
      yield {
        code: 'tls-files-unusable',
        message: 'its TLS files have changed and cannot be used, so it keeps the previous ones',
        advice:
          'Correct them before the node restarts, or it will not start. The event tls-reload-failed in its log has the reason.',
      }
    }
  }

  /**
   * Wraps the transport with which this node dials others. It uses the current TLS files, and forces TLS unless peers are to be dialed in
   * plaintext.
   */
  secure(transport: Transport): Transport {
    const trusting = withCredentials(transport, () => this.#loadedTls.outgoingCredentials)
    return this.#options.config.dialsPeersInPlaintext ? trusting : withForcedTls(trusting)
  }

  start(): void {
    this.#reloadTimer = this.#options.clock.setTimer(RELOAD_INTERVAL_MS, () => {
      const again = (): void => {
        if (this.#reloadTimer !== null) this.start()
      }
      // `reload` logs its own failures.
      this.reload().then(again, again)
    })
  }

  stop(): void {
    this.#reloadTimer?.cancel()
    this.#reloadTimer = null
  }

  /** Applies changed files to new connections, or keeps the old ones and logs the error. Open connections are not affected. */
  async reload(): Promise<void> {
    const { log } = this.#options
    try {
      this.#applyIfTwoReadsMatch(await readTlsFiles(tlsFiles(this.#options)))
    } catch (error) {
      const reason = `${(error as Error).message} The node keeps the files that it read before.`
      if (reason !== this.#reloadErrorMessage) log.error('tls-reload-failed', { reason })
      this.#reloadErrorMessage = reason
    }
    const expiry = this.#expiryWarning()
    if (expiry !== null && expiry !== this.#loggedExpiryWarning)
      log.warn('tls-certificate-ending', { reason: expiry })
    this.#loggedExpiryWarning = expiry
  }

  #applyIfTwoReadsMatch(read: TlsCredentials): void {
    // Wait until two consecutive reads agree: a half-written certificate chain or CA bundle can be valid by itself.
    const isSettled = isSameCredentials(read, this.#lastReadCredentials)
    this.#lastReadCredentials = read
    if (!isSettled) return
    if (!isSameCredentials(read, this.#loadedTls.rawPemFiles)) {
      this.#loadedTls = parseAndCheckTlsFiles(read, this.#options)
      const { serialNumber, validTo } = this.#loadedTls.certificate
      this.#options.log.info('tls-reloaded', { serialNumber, validTo })
    }
    this.#reloadErrorMessage = null
  }

  #expiryWarning(): string | null {
    const { certificate } = this.#loadedTls
    const nowMs = this.#options.clock.wallMs()
    if (!isEnding(certificate, nowMs)) return null
    const { validTo } = certificate
    return `The certificate ${Date.parse(validTo) < nowMs ? 'expired' : 'expires'} on ${validTo}; renew ${tlsFiles(this.#options).names.cert}.`
  }
}

function isEnding(
  { validFrom, validTo }: Pick<CertificateInfo, 'validFrom' | 'validTo'>,
  nowMs: number,
): boolean {
  const endMs = Date.parse(validTo)
  return endMs - nowMs <= (endMs - Date.parse(validFrom)) * EXPIRY_WARNING_FRACTION
}

function tlsFiles({ config, names = TLS_FILE_SETTINGS }: NodeTlsOptions): TlsFiles {
  return { paths: config.paths, names, code: 'INVALID_CONFIG' }
}

function isSameCredentials(a: TlsCredentials, b: TlsCredentials): boolean {
  return a.cert === b.cert && a.key === b.key && a.ca === b.ca
}

function parseAndCheckTlsFiles(rawPemFiles: TlsCredentials, options: NodeTlsOptions): LoadedTls {
  const credentials = parseTlsFiles(tlsFiles(options), rawPemFiles, options.clock.wallMs())
  const certificate = certificateInfo(credentials.cert!)
  const { allowsClientAuth } = certificate
  if (!allowsClientAuth && options.hasPeers && options.config.clientAuth === 'required') {
    throw new VltavaError(
      'INVALID_CONFIG',
      'ssl.certificate.location: lacks the extended key usage clientAuth, which the other nodes need with ssl.client.auth=required; issue it with serverAuth and clientAuth.',
    )
  }
  // Do not present a server-only certificate as a client: peers would reject it. The cluster secret authenticates the node.
  return {
    rawPemFiles,
    credentials,
    certificate,
    issuers: issuerValidities(credentials),
    outgoingCredentials: allowsClientAuth ? credentials : { ca: credentials.ca },
  }
}
