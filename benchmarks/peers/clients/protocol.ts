// A client process reads one request from each line of its input, and responds with one line. Both are JSON.

export interface ClientRequest {
  readonly verb: 'create' | 'remove' | 'produce' | 'consume' | 'latency'
  readonly topic: string
  readonly fsync: boolean
  readonly sizeBytes: number
  readonly durationMs: number
  /** The most to send; for `consume`, the number that was sent. */
  readonly records: number
  /** Records per second, for `latency`. */
  readonly rate: number
  /** For the Java client. */
  readonly lingerMs: number
}

export interface ClientResponse {
  readonly records: number
  /** Until the last record was acknowledged or read. */
  readonly elapsedMs: number
  readonly p50Ms?: number
  readonly p99Ms?: number
}
