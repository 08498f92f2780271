import type { ClusterId, NodeId } from '../model/ids.ts'
import { STALE_METADATA_WARNING } from '../model/stale-metadata.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from '../net/transport.ts'

/** The node that answers, so that a launcher can tell its own node from others at the same port. */
interface NodeIdentity {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId | null
  /** Names this run of the node. The lock in its data directory names it as well. */
  readonly runId: string
}

export interface HealthOptions {
  readonly identity: () => NodeIdentity
  readonly readiness: () => Readiness
  /** Answers GET /metrics. */
  readonly metrics: (request: HttpRequest) => Promise<HttpResponse>
  /** Why the node serves records but takes none; null when it takes them. */
  readonly readOnlyReason: () => string | null
  readonly isMetadataStale?: () => boolean
  /** About TLS and logins. */
  readonly warnings?: (() => readonly string[]) | undefined
}

/**
 * GET /healthz: the process answers. GET /readyz: a JSON object with the progress of each role; 503 while the node does not
 * serve. Both report when the node is read-only or its metadata is stale. Neither changes the status: the node still serves
 * reads, and a lost quorum would take all brokers out of service at once. GET /metrics: for Prometheus.
 */
export function healthHandler(options: HealthOptions): HttpHandler {
  return (request) => {
    const { path } = request
    if (path === '/metrics') return options.metrics(request)
    const readOnly = options.readOnlyReason()
    const isStale = options.isMetadataStale?.() === true
    if (path === '/healthz') {
      const stale = isStale ? `stale: ${STALE_METADATA_WARNING}\n` : ''
      const body = `ok\n${stale}${readOnly === null ? '' : `read-only: ${readOnly}\n`}`
      return { status: 200, body, contentType: 'text/plain; charset=utf-8' }
    }
    if (path !== '/readyz') return null
    const warnings = options.warnings?.() ?? []
    return readyAnswer(
      { ...(isStale && { stale: STALE_METADATA_WARNING }), ...options.readiness() },
      {
        readOnly,
        ...options.identity(),
        ...(warnings.length > 0 && { warnings }),
      },
    )
  }
}

function readyAnswer(
  readiness: Readiness & { readonly stale?: string },
  more: NodeIdentity & { readonly readOnly: string | null; readonly warnings?: readonly string[] },
): HttpResponse {
  return {
    status: readiness.ready ? 200 : 503,
    body: `${JSON.stringify({ ...readiness, ...more })}\n`,
    contentType: 'application/json',
  }
}

/** The steps of a starting broker, in order. */
export interface BrokerReadiness {
  /** The controller knows this run of it. */
  readonly registered: boolean
  /** It has applied its own registration and all metadata before it, and has opened its logs. */
  readonly caughtUp: boolean
  /** The controller lets it serve, and its metadata says so too. */
  readonly unfenced: boolean
}

export interface Readiness {
  readonly ready: boolean
  /** The missing step, in a few words; null when the node is ready. */
  readonly reason: string | null
  /** null without that role. */
  readonly broker: BrokerReadiness | null
  /** null without that role. */
  readonly controller: { readonly leaderKnown: boolean } | null
}

/** A node with both roles is ready with its broker: a broker needs a quorum to become unfenced. */
export function readinessOf(node: {
  readonly isStopping: boolean
  readonly broker: BrokerReadiness | null
  readonly controller: { readonly leaderKnown: boolean } | null
}): Readiness {
  const { broker, controller } = node
  const reason = node.isStopping ? 'the node is stopping' : missingStep(broker, controller)
  return { ready: reason === null, reason, broker, controller }
}

function missingStep(broker: Readiness['broker'], controller: Readiness['controller']): string | null {
  if (broker !== null) {
    // A broker has caught up before it is unfenced. Later it may open the log of a new replica, for which nothing waits.
    if (broker.registered && broker.unfenced) return null
    if (!broker.registered) return 'the broker is not registered yet'
    if (!broker.caughtUp) return 'the broker has not caught up with the metadata yet'
    return 'the broker is not unfenced yet'
  }
  if (controller === null) return 'the node is starting'
  return controller.leaderKnown ? null : 'the controller quorum has no leader'
}
