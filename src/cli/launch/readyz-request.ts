// Requests a node's readiness. A node serves it without TLS and authentication, whatever its settings.
import { nodeHttp } from '../../io/platform/node/node-modules.ts'

const RESPONSE_MAX_LENGTH = 64 * 1024

export interface ReadyzResponse {
  readonly ready: boolean
  readonly reason?: string | null
  readonly readOnly?: string | null
  readonly stale?: string
  readonly nodeId?: number
  readonly clusterId?: string | null
  readonly runId?: string
  readonly isGateway?: true
  readonly warnings?: readonly string[]
}

export interface ReadyzRequest {
  readonly host: string
  readonly port: number
  readonly path: '/readyz' | '/readyz/in-sync'
  readonly timeoutMs: number
}

/** Resolves to `http` if an HTTP server responds with something else, and to `silence` if none responds in time. */
export function requestReadyz({
  timeoutMs,
  ...target
}: ReadyzRequest): Promise<ReadyzResponse | 'http' | 'silence'> {
  return new Promise((resolve) => {
    let text: string | null = null
    // A connection of its own bypasses a proxy from the environment, and does not stay open after the response.
    const request = nodeHttp().get({ ...target, agent: false }, (response) => {
      text = ''
      response.setEncoding('utf8')
      response.on('data', (part: string) => {
        text += part
        if (text!.length > RESPONSE_MAX_LENGTH) request.destroy()
      })
    })
    // Use one deadline for the whole response: a server that trickles bytes would keep resetting a socket timeout.
    const timer = setTimeout(() => request.destroy(), timeoutMs)
    request.on('error', () => {})
    request.on('close', () => {
      clearTimeout(timer)
      resolve(text === null ? 'silence' : (parseReadyz(text) ?? 'http'))
    })
  })
}

function parseReadyz(text: string): ReadyzResponse | null {
  try {
    const response = JSON.parse(text) as ReadyzResponse | null
    return typeof response?.ready === 'boolean' ? response : null
  } catch {
    return null
  }
}
