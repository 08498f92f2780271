// The failure detector for brokers. A broker is fenced when its heartbeat session expires, or shortly after its connection to the active
// controller closes. Fencing a broker that still runs is safe, because the new leader epochs invalidate its leaderships.
import { assert } from '../../base/assert.ts'
import type { BrokerEpoch, MetadataOffset, NodeId } from '../../model/ids.ts'

export interface LivenessSettings {
  readonly sessionTimeoutMs: number
  /** broker.disconnect.grace.ms: how long a disconnected broker has to reconnect before it is fenced. */
  readonly disconnectGraceMs: number
}

export interface ExpiredBroker {
  readonly brokerId: NodeId
  readonly brokerEpoch: BrokerEpoch
  readonly evidence: 'heartbeat-missed' | 'link-closed'
  readonly detail: string
}

interface BrokerSession {
  readonly brokerEpoch: BrokerEpoch
  lastHeartbeatMs: number
  disconnectedAtMs: number | null
  appliedOffset: MetadataOffset
}

export class BrokerLiveness {
  readonly #settings: LivenessSettings
  readonly #sessions = new Map<NodeId, BrokerSession>()

  constructor(settings: LivenessSettings) {
    assert(settings.sessionTimeoutMs >= 1, 'broker.session.timeout.ms must be at least 1')
    assert(settings.disconnectGraceMs >= 0, 'broker.disconnect.grace.ms must not be negative')
    this.#settings = settings
  }

  track(broker: { readonly brokerId: NodeId; readonly brokerEpoch: BrokerEpoch }, nowMs: number): void {
    this.#sessions.set(broker.brokerId, {
      brokerEpoch: broker.brokerEpoch,
      lastHeartbeatMs: nowMs,
      disconnectedAtMs: null,
      appliedOffset: 0,
    })
  }

  forget(brokerId: NodeId): void {
    this.#sessions.delete(brokerId)
  }

  isTracked(brokerId: NodeId): boolean {
    return this.#sessions.has(brokerId)
  }

  heartbeat(broker: { readonly brokerId: NodeId; readonly brokerEpoch: BrokerEpoch }, nowMs: number): void {
    const session = this.#sessions.get(broker.brokerId)
    if (session?.brokerEpoch !== broker.brokerEpoch) return
    session.lastHeartbeatMs = nowMs
    session.disconnectedAtMs = null
  }

  onDisconnect(brokerId: NodeId, nowMs: number): void {
    const session = this.#sessions.get(brokerId)
    if (session !== undefined) session.disconnectedAtMs ??= nowMs
  }

  /** Cancels the grace period when the same broker process reconnects. */
  onReconnect(brokerId: NodeId): void {
    const session = this.#sessions.get(brokerId)
    if (session !== undefined) session.disconnectedAtMs = null
  }

  recordAppliedOffset(brokerId: NodeId, metadataOffset: MetadataOffset): void {
    const session = this.#sessions.get(brokerId)
    if (session !== undefined && metadataOffset > session.appliedOffset)
      session.appliedOffset = metadataOffset
  }

  appliedOffset(brokerId: NodeId): MetadataOffset {
    return this.#sessions.get(brokerId)?.appliedOffset ?? 0
  }

  /** The brokers whose session or disconnect grace period has expired. Each is returned until it heartbeats or is untracked. */
  expiredBrokers(nowMs: number): readonly ExpiredBroker[] {
    const expired: ExpiredBroker[] = []
    for (const [brokerId, session] of this.#sessions) {
      if (nowMs < this.#sessionExpiryMs(session)) continue
      const { brokerEpoch, lastHeartbeatMs, disconnectedAtMs } = session
      const silent = nowMs >= lastHeartbeatMs + this.#settings.sessionTimeoutMs
      expired.push({
        brokerId,
        brokerEpoch,
        evidence: silent ? 'heartbeat-missed' : 'link-closed',
        detail: silent
          ? `no heartbeat of broker ${brokerId} for ${Math.round(nowMs - lastHeartbeatMs)} ms`
          : `the link of broker ${brokerId} closed ${Math.round(nowMs - disconnectedAtMs!)} ms ago and did not come back`,
      })
    }
    return expired
  }

  /** When the next broker session or grace period expires; null if no broker is tracked. */
  nextExpiryAtMs(): number | null {
    let next: number | null = null
    for (const session of this.#sessions.values()) {
      const dueAtMs = this.#sessionExpiryMs(session)
      if (next === null || dueAtMs < next) next = dueAtMs
    }
    return next
  }

  #sessionExpiryMs({ lastHeartbeatMs, disconnectedAtMs }: BrokerSession): number {
    const sessionEndMs = lastHeartbeatMs + this.#settings.sessionTimeoutMs
    if (disconnectedAtMs === null) return sessionEndMs
    return Math.min(sessionEndMs, disconnectedAtMs + this.#settings.disconnectGraceMs)
  }
}
