// What a node's listeners have in common: their *capacity*, the limits on connections and memory that several of them can share, and the
// binding of a port.
import type { AddressInfo, Server } from 'node:net'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { VltavaError } from '../../../model/errors.ts'
import { CONNECTIONS_MAX } from '../../../model/limits.ts'
import type { HostPort } from '../server-address.ts'
import { ConnectionSlots } from './connection-slots.ts'
import { OutputBuffers } from './output-buffers.ts'
import { ReceiveBufferPool } from './receive-buffer-pool.ts'
import { RequestMemoryPool } from './request-memory-pool.ts'

export interface ListenerSettings {
  readonly clock: Clock
  readonly log: Log
  /** Maximum open sockets, including HTTP ones; further connections are dropped. Default CONNECTIONS_MAX. */
  readonly connectionsMax?: number
  /** Connection slots reserved for other nodes of the cluster. Default 0. */
  readonly peerConnectionsMin?: number
  /** Maximum request bytes in memory; beyond it clients are paused. Default: no limit. */
  readonly requestsMaxBytes?: number
  /** Maximum unsent response bytes, excluding record batches; beyond it connections are closed. Default: no limit. */
  readonly outputBuffersMaxBytes?: number
  /** Maximum bytes of spare receive buffers. Default 0: none is reused. */
  readonly receiveBuffersMaxBytes?: number
  /** How long a client has to send an HTTP request. Default HTTP_REQUEST_TIMEOUT_MS. Node times it, not `clock`. */
  readonly httpRequestTimeoutMs?: number
  /** Connection and memory limits shared by several listeners; overrides the individual limit settings. */
  readonly capacity?: ListenerCapacity
}

export interface ListenerCapacity {
  readonly connectionsMax: number
  readonly slots: ConnectionSlots
  readonly memoryPool: RequestMemoryPool
  readonly outputBuffers: OutputBuffers
  readonly receiveBuffers: ReceiveBufferPool
}

export function resolveCapacity(settings: ListenerSettings): ListenerCapacity {
  if (settings.capacity !== undefined) return settings.capacity
  const { clock, connectionsMax = CONNECTIONS_MAX, peerConnectionsMin = 0 } = settings
  return {
    connectionsMax,
    slots: new ConnectionSlots({ connectionsMax, reservedPeerSlots: peerConnectionsMin }),
    memoryPool: new RequestMemoryPool({
      clock,
      maxBytes: settings.requestsMaxBytes ?? Number.POSITIVE_INFINITY,
    }),
    receiveBuffers: new ReceiveBufferPool(settings.receiveBuffersMaxBytes ?? 0),
    outputBuffers: new OutputBuffers(
      settings.outputBuffersMaxBytes ?? Number.POSITIVE_INFINITY,
      new RateLimitedLog(settings),
    ),
  }
}

/** Resolves to the bound port; rejects with INVALID_ARGUMENT if listening fails. */
export function listenOn(
  server: Server,
  { host, port, backlog }: HostPort & { readonly backlog?: number },
  log: Log,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const onError = (error: Error): void => reject(listenError(error, { host, port }))
    server.once('error', onError)
    server.listen({ host, port, backlog }, () => {
      server.off('error', onError)
      server.on('error', (error) => log.error('listener-failed', { error }))
      resolve((server.address() as AddressInfo).port)
    })
  })
}

function listenError(error: Error, { host, port }: HostPort): VltavaError {
  const problem = LISTEN_ERROR_MESSAGES['code' in error ? String(error.code) : ''] ?? error.message
  return new VltavaError('INVALID_ARGUMENT', `port ${port} on ${host} ${problem}`, { cause: error })
}

const LISTEN_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use; choose another one, or stop what listens there.',
  EACCES: 'is reserved by the system, or needs more privileges; choose another port, from 1024 on.',
  EADDRNOTAVAIL: 'cannot be listened on: the address is none of this machine.',
  ENOTFOUND: 'cannot be listened on: the host name is not known.',
}
