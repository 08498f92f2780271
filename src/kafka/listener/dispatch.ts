// Routes a Kafka request by its API key: decodes it, passes it through the quotas and the ACLs to its handler, and encodes the response.
import { assert } from '../../base/assert.ts'
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import type { KafkaApi } from '../../formats/kafka-wire/codec/api.ts'
import { decodeRequest, decodeRequestHeader, encodeResponse } from '../../formats/kafka-wire/codec/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import type { KafkaAuthorization } from '../policies/kafka-authorization.ts'
import type {
  IncomingCallHandler,
  KafkaClientConnection,
  KafkaHandler,
  KafkaRouter,
} from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import type { KafkaThrottler } from './kafka-throttler.ts'

export class Dispatcher implements KafkaRouter {
  readonly #routes = new Map<number, { readonly api: KafkaApi; readonly handler: IncomingCallHandler }>()
  readonly #authorization: KafkaAuthorization
  readonly #throttler: KafkaThrottler | undefined

  constructor(authorization: KafkaAuthorization, throttler?: KafkaThrottler) {
    this.#authorization = authorization
    this.#throttler = throttler
  }

  get apis(): readonly KafkaApi[] {
    return [...this.#routes.values()].map(({ api }) => api)
  }

  handle<A extends KafkaApi>(api: A, handler: KafkaHandler<A>): void {
    assert(!this.#routes.has(api.key), `Kafka's API ${api.name} has a handler already`)
    this.#routes.set(api.key, {
      api,
      handler: this.#authorization(api, handler as unknown as KafkaHandler<KafkaApi>),
    })
  }

  /**
   * Calls the handler, synchronously unless throttled, and resolves with the response buffers (none for acks=0). Throws
   * UNSUPPORTED_VERSION and INVALID_REQUEST synchronously, so that no later request starts.
   */
  serve(frame: Uint8Array, connection: KafkaClientConnection): Promise<readonly Uint8Array[]> {
    const header = decodeRequestHeader(frame)
    const { apiKey, apiVersion: version, correlationId } = header
    const route = this.#routes.get(apiKey)
    if (route === undefined)
      throw new VltavaError(
        'UNSUPPORTED_VERSION',
        `The API with key ${apiKey} is not served; ApiVersions lists the others.`,
      )
    const { api, handler } = route
    if (version < api.minVersion || version > api.maxVersion) {
      const detail = `${api.name} version ${version} is not served; ${api.minVersion} to ${api.maxVersion} are.`
      if (apiKey !== apiVersionsApi.key) throw new VltavaError('UNSUPPORTED_VERSION', detail)
      // A newer client parses this as version 0 and retries with a supported version.
      const unsupported = { errorCode: KAFKA_ERRORS.UNSUPPORTED_VERSION, apiKeys: [versionRange(api)] }
      return Promise.resolve(encodeResponse(apiVersionsApi, 0, correlationId, unsupported))
    }
    const request = decodeRequest(api, header, frame)
    const call = { request, version, clientId: header.clientId, connection }
    const result =
      this.#throttler === undefined
        ? handler(call)
        : this.#throttler.serve({ api, call, handler, sizeBytes: frame.length })
    return Promise.resolve(result).then((response) =>
      response === null ? [] : encodeResponse(api, version, correlationId, response),
    )
  }
}

export function versionRange(api: KafkaApi): Record<'apiKey' | 'minVersion' | 'maxVersion', number> {
  return { apiKey: api.key, minVersion: api.advertisedMinVersion, maxVersion: api.maxVersion }
}
