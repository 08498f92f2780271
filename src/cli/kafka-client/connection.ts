// One connection of the small Kafka client in `vltava migrate`: TLS, version negotiation, and requests with a timeout.
import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { decodeResponse, encodeRequest } from '../../formats/kafka-wire/codec/frame.ts'
import type { Decoded, Encodable, KafkaApi } from '../../formats/kafka-wire/codec/schema.ts'
import { FrameSplitter } from '../../io/net/node/frame-splitter.ts'
import { type DialError, isUntrustedCertificate } from '../../io/net/node/tls-problems.ts'
import { formatKafkaAddress, type KafkaAddress } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import { MIGRATE_RESPONSE_ELEMENTS_MAX, MIGRATE_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import type { Endpoint } from './endpoint.ts'

/** An API with the versions for which its caller fills in the request correctly. */
export type Call<Api extends KafkaApi> = readonly [api: Api, minVersion: number, maxVersion: number]
export type Request<Api extends KafkaApi> = Encodable<Api['request']>
export type Response<Api extends KafkaApi> = Decoded<Api['response']>

export interface Timeouts {
  /** The time limit for connecting and getting the first response. */
  readonly connectMs: number
  readonly requestMs: number
}

const CLIENT_ID = 'vltava-migrate'

export class KafkaConnection {
  /** What error messages call the broker, such as "the source at kafka-1:9092". */
  readonly peer: string
  readonly #endpoint: Endpoint
  readonly #timeouts: Timeouts
  readonly #socket: Socket
  /** A broker responds in the order of the requests. */
  readonly #pending: Deferred<Uint8Array>[] = []
  #versions: ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }> = new Map()
  #nextCorrelationId = 0
  #responsesCount = 0
  #failure: VltavaError | null = null

  constructor(address: KafkaAddress, endpoint: Endpoint, timeouts: Timeouts) {
    this.peer = `${endpoint.names.cluster} at ${formatKafkaAddress(address)}`
    this.#endpoint = endpoint
    this.#timeouts = timeouts
    // RFC 6066 does not allow an IP address in SNI.
    const sni = isIP(address.host) === 0 ? { servername: address.host } : {}
    this.#socket =
      endpoint.tls === null ? connectTcp(address) : connectTls({ ...address, ...sni, ...endpoint.tls })
    const splitter = new FrameSplitter(MIGRATE_RESPONSE_MAX_BYTES)
    const receiver = {
      onFrame: (frame: Uint8Array): void => {
        this.#responsesCount++
        this.#pending.shift()?.resolve(frame)
      },
      onBadSize: (): void =>
        this.#fail(`does not speak Kafka's protocol. ${this.#protocolHint()}`, { retriable: false }),
    }
    this.#socket.setNoDelay(true)
    this.#socket.on('data', (bytes: Buffer) => splitter.push(bytes, receiver))
    this.#socket.on('error', (error: DialError) => this.#onError(error))
    this.#socket.on('close', () => this.#fail(`closed the connection. ${this.#protocolHint()}`))
  }

  get isOpen(): boolean {
    return this.#failure === null
  }

  /** Must be the first request. Every release of Kafka since 0.10 accepts version 0. */
  async negotiateVersions(): Promise<void> {
    const { apiKeys } = await this.#exchange(apiVersionsApi, 0, {}, this.#timeouts.connectMs)
    this.#versions = new Map(apiKeys.map((range) => [range.apiKey, range]))
  }

  async send<Api extends KafkaApi>(
    [api, min, max]: Call<Api>,
    request: Request<Api>,
  ): Promise<Response<Api>> {
    const offered = this.#versions.get(api.key)
    const version = Math.min(max, offered?.maxVersion ?? -1)
    if (version >= Math.max(min, offered?.minVersion ?? 0))
      return await this.#exchange(api, version, request, this.#timeouts.requestMs)
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `${this.peer} does not support versions ${min} to ${max} of ${api.name}. Connect to a broker of Kafka 2.0 or newer.`,
    )
  }

  close(): void {
    this.#fail('is no longer connected.', { retriable: false })
  }

  async #exchange<Api extends KafkaApi>(
    api: Api,
    version: number,
    request: Request<Api>,
    timeoutMs: number,
  ): Promise<Response<Api>> {
    if (this.#failure !== null) throw this.#failure
    const correlationId = this.#nextCorrelationId++
    const parts = encodeRequest(api, version, correlationId, request, CLIENT_ID)
    const frame = deferred<Uint8Array>()
    this.#pending.push(frame)
    this.#socket.write(Buffer.concat(parts))
    const timer = setTimeout(
      () =>
        this.#fail(`did not respond to ${api.name} within ${timeoutMs / 1_000} s. ${this.#protocolHint()}`),
      timeoutMs,
    )
    const bytes = await frame.promise.finally(() => clearTimeout(timer))
    try {
      const decoded = decodeResponse(api, version, bytes, MIGRATE_RESPONSE_ELEMENTS_MAX)
      if (decoded.correlationId === correlationId) return decoded.response
      this.#fail('responded to another request.', { retriable: false })
    } catch (error) {
      this.#fail(`sent a malformed response: ${(error as Error).message}`, { retriable: false })
    }
    throw this.#failure!
  }

  #onError({ code = '', message }: DialError): void {
    const { ca, cert } = this.#endpoint.names
    if (isUntrustedCertificate(code))
      this.#fail(`has a certificate from an unknown CA. Give the CA with ${ca}.`, { retriable: false })
    else if (/alert (certificate required|bad certificate|unknown ca|certificate unknown)/.test(message))
      this.#fail(`needs a client certificate that it trusts. Give one with ${cert}.`, { retriable: false })
    else if (/CERT/.test(code)) this.#fail(`has an invalid certificate: ${message}.`, { retriable: false })
    else if (/^(ECONNRESET|ECONNABORTED|EPIPE|EPROTO|ERR_SSL)/.test(code))
      this.#fail(`broke off the connection (${code}). ${this.#protocolHint()}`)
    else this.#fail(`cannot be reached (${code || message}).`)
  }

  /** Kafka does not report a wrong security protocol: it closes the connection at the first request that it cannot accept. */
  #protocolHint(): string {
    const { tls, sasl, names } = this.#endpoint
    if (this.#responsesCount === 0)
      return tls === null
        ? `Check that this is a Kafka listener. If it uses TLS, give ${names.ca} or ${names.config}.`
        : 'Check that this is a Kafka listener with TLS, and whether it needs a client certificate.'
    return this.#responsesCount === 1 && sasl === null
      ? `If the listener uses SASL, give ${names.user} or ${names.config}.`
      : ''
  }

  #fail(problem: string, { retriable = true } = {}): void {
    this.#failure ??= new VltavaError('BOOTSTRAP_UNREACHABLE', `${this.peer} ${problem}`.trim(), {
      retriable,
    })
    this.#socket.destroy()
    for (const request of this.#pending.splice(0)) request.reject(this.#failure)
  }
}
