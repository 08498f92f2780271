// Routes a Kafka request by its API key: decodes it, passes it through the quotas and its policy to its handler, and encodes the response.
//
// A *policy* is the ACL check of one API. Its `action` names the permission and the quota class. Its `authorize` passes the allowed part of
// the request to the handler through `serve`, and adds errors for the rest.
import { assert } from '../../base/assert.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { decodeRequest, decodeRequestHeader, encodeResponse } from '../../formats/kafka-wire/codec/frame.ts'
import type { KafkaApi } from '../../formats/kafka-wire/codec/schema.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import { UNRESTRICTED } from '../../security/acl/permissions.ts'
import type {
  IncomingCallHandler,
  KafkaClientConnection,
  KafkaHandler,
  KafkaRouter,
} from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import type { Policy } from '../serving/policy.ts'
import type { KafkaThrottler } from './kafka-throttler.ts'

interface Route {
  readonly api: KafkaApi
  readonly quota: QuotaClass
  readonly handler: IncomingCallHandler
}

export class Dispatcher implements KafkaRouter {
  readonly #routes = new Map<number, Route>()
  readonly #broker: BrokerNode
  readonly #throttler: KafkaThrottler | undefined

  /** Without a throttler, no quotas apply. */
  constructor(broker: BrokerNode, throttler?: KafkaThrottler) {
    this.#broker = broker
    this.#throttler = throttler
  }

  get apis(): readonly KafkaApi[] {
    return [...this.#routes.values()].map(({ api }) => api)
  }

  handle<A extends KafkaApi>(api: A, policy: Policy<NoInfer<A>>, handler: KafkaHandler<A>): void
  handle(api: KafkaApi, { action, authorize }: Policy<KafkaApi>, handler: KafkaHandler<KafkaApi>): void {
    assert(!this.#routes.has(api.key), `Kafka's API ${api.name} has a handler already`)
    const { authorizer } = this.#broker.guard
    const authorized: IncomingCallHandler = (call) => {
      const { broker, request, version, connection } = call
      if (!authorizer.needsAuthorization(connection.login))
        return handler({ ...call, permissions: UNRESTRICTED })
      const permissions = authorizer.permissionsFor(connection, 'kafka', api.name)
      return authorize({
        request,
        version,
        check: (target) => action.check(permissions, target),
        permissions,
        broker,
        serve: (changes) =>
          handler({ ...call, permissions, request: { ...(request as object), ...changes } }),
      })
    }
    this.#routes.set(api.key, { api, quota: action.quota, handler: authorized })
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
    const { api, quota, handler } = route
    if (version < api.minVersion || version > api.maxVersion) {
      const detail = `${api.name} version ${version} is not served; ${api.minVersion} to ${api.maxVersion} are.`
      if (apiKey !== apiVersionsApi.key) throw new VltavaError('UNSUPPORTED_VERSION', detail)
      // A newer client parses this as version 0 and retries with a supported version.
      const unsupported = { errorCode: KAFKA_ERRORS.UNSUPPORTED_VERSION, apiKeys: [versionRange(api)] }
      return Promise.resolve(encodeResponse(apiVersionsApi, 0, correlationId, unsupported))
    }
    const request = decodeRequest(api, header, frame)
    const call = { broker: this.#broker, request, version, clientId: header.clientId, connection }
    const result =
      this.#throttler === undefined
        ? handler(call)
        : this.#throttler.serve({ quota, call, handler, sizeBytes: frame.length })
    return Promise.resolve(result).then((response) =>
      response === null ? [] : encodeResponse(api, version, correlationId, response),
    )
  }
}

export function versionRange(api: KafkaApi): Record<'apiKey' | 'minVersion' | 'maxVersion', number> {
  return { apiKey: api.key, minVersion: api.advertisedMinVersion, maxVersion: api.maxVersion }
}
