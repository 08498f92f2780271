// Reports brokers that lack one of this broker's listeners, since the clients of that listener cannot use their partitions.
import type { Log } from '../../base/log.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import { addressOnListener, type ClientListener } from '../../model/listeners/advertised-listeners.ts'
import { describeListener, SETTINGS_BY_PROTOCOL } from './listener-plan.ts'

export interface OwnListeners {
  readonly nodeId: NodeId
  readonly listeners: readonly ClientListener[]
}

/** One warning per listener. Fenced brokers do not count: a broker's listeners are recorded no later than its unfencing. */
export function missingListenerWarnings(
  { brokers }: Pick<ClusterImage, 'brokers'>,
  { nodeId, listeners }: OwnListeners,
): readonly string[] {
  const own = brokers.get(nodeId)
  if (own === undefined || own.fenced) return []
  return listeners.flatMap((listener) => {
    if (listener.name === null) return []
    const lacking = [...brokers.values()]
      .filter((broker) => broker.brokerId !== nodeId && !broker.fenced)
      .filter((broker) => addressOnListener(broker, listener) === null)
      .map(({ brokerId }) => brokerId)
      .toSorted((a, b) => a - b)
    if (lacking.length === 0) return []
    const who = lacking.length === 1 ? `Broker ${lacking[0]} has` : `Brokers ${lacking.join(', ')} have`
    const effect =
      listener.protocol === 'kafka'
        ? 'cannot use the partitions there'
        : 'are given the inter-broker address instead'
    const fix = `Add ${listener.name} to ${SETTINGS_BY_PROTOCOL[listener.protocol].list} on every broker.`
    return [`${who} no ${describeListener(listener)}, so its clients ${effect}. ${fix}`]
  })
}

/** Returns a function for each new image, which logs a warning when it first applies. */
export function missingListenerLogger(
  log: Log,
  own: OwnListeners,
): (image: Pick<ClusterImage, 'brokers'>) => void {
  let logged: readonly string[] = []
  return (image) => {
    const warnings = missingListenerWarnings(image, own)
    for (const reason of warnings) if (!logged.includes(reason)) log.warn('listener-missing', { reason })
    logged = warnings
  }
}
