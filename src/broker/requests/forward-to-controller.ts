// Passes a client's admin request to the active controller. Some APIs respond only once this broker has applied the change.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { ConfigChange } from '../../core/metadata/decisions/decide-configs.ts'
import { canonicalValue } from '../../core/metadata/settings/config-values.ts'
import { isTiered, TOPIC_SETTINGS } from '../../core/metadata/settings/topic-configs.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { alterConfigs } from '../../formats/protocol/configs.ts'
import { changeTopic } from '../../formats/protocol/peer/metadata-changes.ts'
import { createTopic } from '../../formats/protocol/topics.ts'
import { VltavaError } from '../../model/errors.ts'
import type { HostingContext } from '../partition/partition-registry.ts'

/** What a request may have to wait for before it is forwarded. */
interface ForwardingChecks {
  readonly store: StoreCheck
  /** Returns null if there is nothing to wait for. */
  readonly beforeForwarding: () => Promise<void> | null
}

/** This broker's check of the object store. */
interface StoreCheck {
  readonly hasFailed: boolean
  /** Rejects with INVALID_CONFIG if this broker has no store, and with another error if the store is unusable. */
  requireReady(): Promise<void>
}

export async function forwardToController<A extends AnyApi>(
  { environment: { clock }, controllerChannel, whenApplied, image }: HostingContext,
  api: A,
  request: RequestOf<A>,
  { store, beforeForwarding }: ForwardingChecks,
): Promise<ResponseOf<A>> {
  const { timeoutMs } = request
  const deadlineMs = clock.monotonicMs() + timeoutMs
  if (turnsTieringOn(api, request, image)) await requireStoreForTiering(image, store)
  const wait = beforeForwarding()
  if (wait !== null) await wait
  const leftMs = wait === null ? timeoutMs : Math.max(1, Math.floor(deadlineMs - clock.monotonicMs()))
  const body = await controllerChannel.request(api, request, { timeoutMs: leftMs })
  if (api.respondsAfterApply) {
    await whenApplied(body.metadataOffset, Math.max(0, deadlineMs - clock.monotonicMs()))
  }
  return body
}

/**
 * Whether the request enables tiering for a topic. False if it would change nothing, because applications repeat such requests at each
 * start, even during an outage of the store.
 */
function turnsTieringOn(api: AnyApi, request: unknown, image: () => ClusterImage): boolean {
  if (api === alterConfigs) {
    const { resource, name, changes } = request as RequestOf<typeof alterConfigs>
    if (resource !== 'topic' || !changes.some(enablesTiering)) return false
    const topic = image().topics.get(image().topicIds.get(name) ?? '')
    return topic === undefined || !isTiered(topic.configs)
  }
  const created = createdTopic(api, request)
  return created?.configs.some(enablesTiering) === true && !image().topicIds.has(created.name)
}

/**
 * Refuses to turn tiering on while this broker's check of the object store fails. The controller cannot see the store: it only knows
 * whether the cluster ever had one.
 * @throws VltavaError INVALID_CONFIG, or the retriable BROKER_FENCED until a starting broker has checked the store
 */
export async function requireStoreForTiering(image: () => ClusterImage, store: StoreCheck): Promise<void> {
  try {
    await store.requireReady()
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    // Let the request through if the cluster has never had a store. The controller refuses it, and then also keeps the topic from being
    // auto-created without its configs.
    if (error.code === 'INVALID_CONFIG' && image().objectStoreId === null) return
    if (error.code !== 'INVALID_CONFIG' && !store.hasFailed)
      throw new VltavaError('BROKER_FENCED', error.message, { definite: true })
    throw new VltavaError(
      'INVALID_CONFIG',
      `remote.storage.enable=true needs a working object store. ${error.message}`,
    )
  }
}

function createdTopic(
  api: AnyApi,
  request: unknown,
): Pick<RequestOf<typeof createTopic>, 'name' | 'configs'> | null {
  if (api === createTopic) return request as RequestOf<typeof createTopic>
  const change = api === changeTopic ? (request as RequestOf<typeof changeTopic>).change : null
  return change?.type === 'create' ? change : null
}

function enablesTiering({ name, value }: ConfigChange): boolean {
  return name === 'remote.storage.enable' && canonicalValue(TOPIC_SETTINGS[name], value ?? '') === 'true'
}
