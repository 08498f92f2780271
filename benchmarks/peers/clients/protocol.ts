// A client process reads one request from each line of its input, and responds with one line. Both are JSON.

/** How a consumer gets its records. Only Vltava has `records`, `handler`, `batch-handler`, `run` and `cursor`. */
export type ReadApi = 'batches' | 'records' | 'group' | 'handler' | 'batch-handler' | 'run' | 'cursor'

/** For servers with TLS and authentication. */
export interface Login {
  readonly user: string
  readonly password: string
  /** As PEM. */
  readonly ca: string
}

export interface ClientRequest {
  readonly verb:
    | 'create'
    | 'trim'
    | 'remove'
    | 'produce'
    | 'consume'
    | 'latency'
    | 'keyed'
    | 'awaited'
    | 'production'
  readonly topic: string
  /** Other than six only for `keyed`. */
  readonly partitions: number
  readonly fsync: boolean
  readonly sizeBytes: number
  /** For `keyed`, the time after which the client gives up. */
  readonly durationMs: number
  /** The most to send; for `consume`, the number that was sent. */
  readonly records: number
  /** For `keyed`: this many of the first records do not count toward the percentiles. */
  readonly leadInRecords: number
  /** Records per second, for `latency`, `keyed` and `production`. */
  readonly rate: number
  /** For `awaited`. */
  readonly producers: number
  readonly readApi: ReadApi
  /** For the Java client, as are the fields below. */
  readonly lingerMs: number
  readonly batchBytes: number
  readonly requestsInFlight: number
}

export interface ClientResponse {
  readonly records: number
  /** Until the last record was acknowledged or read, or the client gave up. */
  readonly elapsedMs: number
  readonly p50Ms?: number
  readonly p99Ms?: number
}
